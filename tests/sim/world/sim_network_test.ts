/** Tests of `src/sim/world/sim_network.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import type { ClusterConfig } from "../../../src/config/cluster.ts";
import type { Message } from "../../../src/messages/envelope.ts";
import type { NetworkProfile } from "../../../src/sim/scenario/scenario.ts";
import type { EventQueue } from "../../../src/sim/world/event_queue.ts";
import { type SimEndpoint, SimNetwork } from "../../../src/sim/world/sim_network.ts";
import { SimWorld } from "../../../src/sim/world/sim_world.ts";
import { encodeMessage } from "../../../src/transport/codec/message.ts";
import { configOf } from "../../harness/replica_stage.ts";

const GOOD: NetworkProfile = {
  sites: [],
  nearMs: 2,
  farMs: 100,
  lossPerMille: 0,
  duplicatePerMille: 0,
  stragglerPerMille: 0,
};

/** A process that records its messages and connections. */
class Listener implements SimEndpoint {
  isUp = true;
  incarnation = 1;
  config?: ClusterConfig;
  readonly rounds: number[] = [];
  readonly messages: Message[] = [];
  readonly links: string[] = [];

  onMessages(_from: string, messages: readonly Message[]): void {
    for (const message of messages) {
      this.messages.push(message);
      if ("round" in message) this.rounds.push(message.round);
    }
  }

  onLink(peer: string, state: "up" | "down"): void {
    this.links.push(`${peer} ${state}`);
  }
}

/** Two connected processes, and their network. */
function pair(profile: Partial<NetworkProfile> = {}): {
  queue: EventQueue;
  network: SimNetwork;
  a: Listener;
  b: Listener;
  send(round: number): void;
  pass(ms: number): void;
} {
  const world = new SimWorld({ seed: 5 });
  const { queue } = world;
  const network = new SimNetwork(world, { ...GOOD, ...profile }, { lineBytesMax: 100_000 });
  const [a, b] = [new Listener(), new Listener()];
  network.join("a", a);
  network.join("b", b);
  const pass = (ms: number): void => {
    const endMs = queue.nowMs + ms;
    while (queue.runNext(endMs));
  };
  const send = (round: number): void =>
    network.send("a", "b", [encodeMessage({ type: "read", round, keyspace: "main", key: 7 })], {
      needsLink: true,
    });
  pass(2000);
  return { queue, network, a, b, send, pass };
}

Deno.test("A good network opens connections, and delivers each message once, through the codec", () => {
  const { a, b, send, pass, network } = pair();
  assertEquals([a.links, b.links], [["b up"], ["a up"]]);
  const message: Message = { type: "answer", round: 1, versions: [{ stamp: 5, origin: "r1.a", value: "é" }] };
  network.send("a", "b", [encodeMessage(message)], { needsLink: false });
  send(2);
  pass(10);
  assertEquals(b.rounds.toSorted(), [1, 2]);
  const carried = b.messages.find(({ type }) => type === "answer");
  assertEquals(carried, message);
  assert(carried !== message, "the message is a copy");
});

Deno.test("An old connection does not reach a restarted process with which no handshake would succeed", () => {
  const { a, b, send, pass } = pair();
  a.config = configOf({ memberCount: 3 });
  b.config = configOf({ memberCount: 4 });
  b.incarnation++;
  send(1);
  pass(10);
  assertEquals(b.rounds, []);
});

Deno.test("Messages are lost or repeated at the given rates, and `calm` ends both", () => {
  const lossy = pair({ lossPerMille: 500 });
  for (let round = 1; round <= 200; round++) lossy.send(round);
  lossy.pass(10);
  assert(lossy.b.rounds.length > 60 && lossy.b.rounds.length < 140, `${lossy.b.rounds.length} of 200`);
  const repetitive = pair({ duplicatePerMille: 1000, lossPerMille: 0 });
  repetitive.send(1);
  repetitive.pass(10);
  assertEquals(repetitive.b.rounds, [1, 1]);
  repetitive.network.calm();
  repetitive.send(2);
  repetitive.pass(10);
  assertEquals(repetitive.b.rounds, [1, 1, 2]);
});

Deno.test("Messages overtake each other", () => {
  const { b, send, pass } = pair({ nearMs: 40 });
  for (let round = 1; round <= 50; round++) send(round);
  pass(100);
  assertEquals(b.rounds.toSorted((x, y) => x - y), Array.from({ length: 50 }, (_, index) => index + 1));
  assert(b.rounds.some((round, index) => index > 0 && round < b.rounds[index - 1]!));
});

Deno.test("A cut blocks one direction only, connections stay open, and `heal` ends it", () => {
  const { network, a, b, send, pass } = pair();
  network.block("a", "b");
  send(1);
  network.send("b", "a", [encodeMessage({ type: "written", round: 2 })], { needsLink: true });
  pass(2000);
  assertEquals([a.rounds, b.rounds], [[2], []]);
  assertEquals([a.links, b.links], [["b up"], ["a up"]]);
  network.heal();
  send(3);
  pass(10);
  assertEquals(b.rounds, [3]);
});

Deno.test("A death breaks connections and loses messages in flight; the next life is connected again", () => {
  const { network, a, b, send, pass } = pair();
  send(1);
  b.isUp = false;
  b.incarnation++;
  network.onDeath("b");
  pass(100);
  assertEquals([a.links, b.rounds], [["b up", "b down"], []]);
  send(2);
  b.isUp = true;
  b.incarnation++;
  pass(2000);
  assertEquals(a.links, ["b up", "b down", "b up"]);
  assertEquals(b.rounds, [], "questions need an open connection");
});

Deno.test("A reset loses the messages in flight, notifies the dialling process, and ends with the next dial", () => {
  const { network, a, b, send, pass } = pair();
  send(1);
  network.send("b", "a", [encodeMessage({ type: "written", round: 2 })], { needsLink: false });
  network.send("b", "a", [encodeMessage({ type: "read", round: 3, keyspace: "main", key: 7 })], {
    needsLink: true,
  });
  network.reset("a", "b");
  send(4);
  assertEquals([a.links.at(-1), b.links.at(-1)], ["b down", "a up"]);
  pass(2000);
  assertEquals([a.links.at(-1), a.rounds, b.rounds], ["b up", [3], []]);
  send(5);
  pass(100);
  assertEquals(b.rounds, [5]);
});

Deno.test("After a death some of the messages it had sent still arrive", () => {
  const { network, a, b, send, pass } = pair();
  for (let round = 1; round <= 200; round++) send(round);
  a.isUp = false;
  a.incarnation++;
  network.onDeath("a");
  pass(10);
  assert(b.rounds.length > 60 && b.rounds.length < 140, `${b.rounds.length} of 200`);
});

Deno.test("Two cuts of one direction end separately", () => {
  const { network, b, send, pass } = pair();
  network.block("a", "b");
  network.block("a", "b");
  network.unblock("a", "b");
  send(1);
  pass(10);
  assertEquals(b.rounds, []);
  network.unblock("a", "b");
  send(2);
  pass(10);
  assertEquals(b.rounds, [2]);
});

Deno.test("Messages between sites take longer, and a slow connection adds to that", () => {
  const far = pair({ sites: ["here", "there"], farMs: 1000 });
  for (let round = 1; round <= 50; round++) far.send(round);
  far.pass(100);
  assert(far.b.rounds.length < 20, `${far.b.rounds.length} of 50`);
  far.pass(1000);
  assertEquals(far.b.rounds.length, 50);
  const slow = pair();
  slow.network.slow("a", "b", 500);
  slow.send(1);
  slow.pass(499);
  assertEquals(slow.b.rounds, []);
  slow.network.slow("a", "b", -500);
  slow.send(2);
  slow.pass(100);
  assertEquals(slow.b.rounds.toSorted(), [1, 2]);
});

Deno.test("With a bandwidth, a small message waits behind a large one, but not behind the other direction", () => {
  const { a, b, send, pass, network, queue } = pair({ bytesPerSecond: 100_000, nearMs: 0 });
  const beganMs = queue.nowMs;
  const versions = [{ stamp: 5, origin: "r1.a", value: "é".repeat(25_000) }];
  network.send("a", "b", [encodeMessage({ type: "answer", round: 1, versions })], { needsLink: false });
  send(2);
  network.send("b", "a", [encodeMessage({ type: "answer", round: 3, versions: [] })], { needsLink: false });
  pass(495);
  assertEquals([a.rounds, b.rounds], [[3], []]);
  pass(beganMs + 505 - queue.nowMs);
  assertEquals(b.rounds, [1, 2]);
  pass(1000);
  send(4);
  pass(2);
  assertEquals(b.rounds, [1, 2, 4]);
});

Deno.test("A distance delays every message between sites, and none within a site", () => {
  const arrived = [["here", "there"], ["here", "here"]].map((sites) => {
    const { b, send, pass, queue } = pair({ sites, nearMs: 2, farMs: 2, distanceMs: 75 });
    const beganMs = queue.nowMs;
    for (let round = 0; round < 20; round++) send(round);
    return [75, 78].map((ms) => {
      pass(beganMs + ms - queue.nowMs);
      return b.rounds.length;
    });
  });
  assertEquals(arrived, [[0, 20], [20, 20]]);
});

Deno.test("Lines overtake each other, unless the network keeps their order", () => {
  const { b, send, pass, network } = pair({ nearMs: 10 });
  const rounds = Array.from({ length: 50 }, (_, index) => index + 1);
  const arrived =
    (): string => (rounds.forEach((round) => send(round)), pass(100), b.rounds.splice(0).join());
  assert(arrived() !== rounds.join());
  network.keepOrder();
  assertEquals(arrived(), rounds.join());
});
