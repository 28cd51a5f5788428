/** Tests of `src/membership/failure_detector.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { FailureDetector } from "../../src/membership/failure_detector.ts";
import { type Change, Detectors, TIMEOUT_MS } from "../harness/failure_detectors.ts";
import { sized } from "../harness/sized.ts";

function detector(): FailureDetector {
  return new FailureDetector({
    selfId: "r1",
    peerIds: ["r2", "r3"],
    intervalMs: 250,
    timeoutMs: 1000,
    draw: () => 0,
  });
}

Deno.test("A peer is not alive before its link is up", () => {
  const peers = detector();
  assert(!peers.isAlive("r2", 0), "nothing is known of r2");
  assert(!peers.isLinked("r2"));
  assertEquals(peers.heardMsAgo("r2", 0), undefined, "r2 was never heard");

  peers.onHeard("r2", 10);
  assertEquals(peers.heardMsAgo("r2", 15), 5, "bytes from r2 are noted without a link");
  assert(!peers.isAlive("r2", 10), "r2 is heard, but cannot be asked");

  peers.onLink("r2", { isUp: true }, 20);
  assert(peers.isAlive("r2", 20), "the link to r2 is up");
  assert(!peers.isAlive("r3", 20), "the link to r2 says nothing about r3");
});

Deno.test("A silent peer is dead exactly at the timeout, and alive again when bytes arrive", () => {
  const peers = detector();
  peers.onLink("r2", { isUp: true }, 0);
  assert(peers.isAlive("r2", 999), "1 ms before the timeout");
  assert(!peers.isAlive("r2", 1000), "at the timeout");
  // The timeout counts anew from these bytes.
  peers.onHeard("r2", 1500);
  assert(peers.isAlive("r2", 2499), "1 ms before the second timeout");
  assert(!peers.isAlive("r2", 2500), "at the second timeout");
});

Deno.test("A peer is dead as soon as its link breaks, even if bytes still arrive", () => {
  const peers = detector();
  peers.onLink("r2", { isUp: true }, 0);
  peers.onLink("r2", { isUp: false }, 10);
  peers.onHeard("r2", 11);
  assert(!peers.isAlive("r2", 11), "r2 is heard, but cannot be asked");
  assert(!peers.isLinked("r2"), "bytes on another connection do not restore the link");
});

Deno.test("An unknown peer is never alive", () => {
  const peers = detector();
  peers.onLink("r9", { isUp: true }, 0);
  peers.onHeard("r9", 0);
  assert(!peers.isAlive("r9", 0), "a link does not make r9 a peer");
  assertEquals(peers.heardMsAgo("r9", 0), undefined, "bytes from r9 are not noted");
});

/** The members that did not notice the death of `dead` within the time, or changed their mind afterwards. */
function lateOf(changes: readonly Change[], ids: readonly string[], dead: string, byMs: number): string[] {
  const noticed = new Set(
    changes.filter(({ peer, isAlive, atMs }) => peer === dead && !isAlive && atMs <= byMs)
      .map(({ observer }) => observer),
  );
  const wavered = changes.filter(({ peer, isAlive }) => peer === dead && isAlive);
  return [
    ...ids.filter((id) => id !== dead && !noticed.has(id)),
    ...wavered.map(({ observer }) => observer),
  ];
}

for (const count of sized([5, 16], [5, 16, 64])) {
  Deno.test(`${count} members send at most 20 messages a second each, and notice each death within 1.1 s`, () => {
    const cluster = new Detectors({ seed: count, count, lossPerMille: 50 });
    const sentBefore = cluster.sentCount;
    cluster.advance(10_000);
    const perSecond = (cluster.sentCount - sentBefore) / count / 10;
    assert(perSecond <= 20, `${perSecond} messages per second and member`);
    assertEquals(cluster.changes, [], "false alarms");
    for (let death = 0; death < 5; death++) {
      const dead = cluster.ids[(death * 7) % count]!;
      cluster.stop(dead);
      cluster.changes.length = 0;
      const diedMs = cluster.nowMs;
      cluster.advance(2 * TIMEOUT_MS);
      assertEquals(lateOf(cluster.changes, cluster.ids, dead, diedMs + 1100), [], `death of ${dead}`);
      assertEquals(cluster.changes.filter(({ peer }) => peer !== dead), [], "false alarms");
      cluster.resume(dead);
      cluster.advance(4 * TIMEOUT_MS);
      assert(cluster.ids.every((id) => id === dead || cluster.sees(id, dead)), `${dead} is back`);
      assert(cluster.ids.every((id) => id === dead || cluster.sees(dead, id)), `${dead} sees the others`);
    }
  });
}

Deno.test("A peer that owes an answer is dead after the timeout, even if others reach it", () => {
  const cluster = new Detectors({ seed: 1, count: 16 });
  cluster.cut("r1", "r3");
  cluster.await("r1", "r3");
  cluster.advance(TIMEOUT_MS - 50);
  assert(cluster.sees("r1", "r3"), "50 ms before the timeout");
  cluster.advance(100);
  assert(
    !cluster.sees("r1", "r3"),
    "50 ms after the timeout, gossip does not make up for the missing answer",
  );
  assert(cluster.sees("r2", "r3"), "r2 still reaches r3");
  cluster.mend();
  cluster.advance(1500);
  assert(cluster.sees("r1", "r3"), "the path works again");
});

Deno.test("A broken path is found without requests too", () => {
  const cluster = new Detectors({ seed: 2, count: 16 });
  cluster.cut("r1", "r3");
  cluster.advance(6000);
  assertEquals(
    cluster.changes.map(({ observer, peer }) => `${observer} ${peer}`).sort(),
    ["r1 r3", "r3 r1"],
  );
});

Deno.test("Members of an older version, which send no news, cause no false alarm", () => {
  const cluster = new Detectors({ seed: 3, count: 9, old: ["r2", "r5", "r6"] });
  cluster.advance(20_000);
  assertEquals(cluster.changes, []);
  cluster.stop("r5");
  const diedMs = cluster.nowMs;
  cluster.advance(2 * TIMEOUT_MS);
  assertEquals(lateOf(cluster.changes, cluster.ids, "r5", diedMs + 1100), []);
});
