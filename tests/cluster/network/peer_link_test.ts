/** Tests of links between replicas, over real loopback sockets. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { ok } from "../../../src/base/failure.ts";
import { REPLICA_PROTOCOL_VERSION } from "../../../src/protocol/protocol_version.ts";
import { LINE_BYTES_CEILING, VALUE_BYTES_CEILING } from "../../../src/protocol/limits.ts";
import { encodeMessage } from "../../../src/transport/codec/message.ts";
import type { Message } from "../../../src/messages/envelope.ts";
import type { ForwardedMessage } from "../../../src/messages/reads_and_writes.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { SlowLine } from "../../transport/connection/slow_line.ts";
import { configOf, FakeReplica, freePorts, RawClient } from "../../transport/fake_replica.ts";

const MIB = 1024 * 1024;

const write: Message = {
  type: "write",
  round: 4,
  cause: "put",
  entries: [{ keyspace: "main", key: 7, versions: [{ stamp: 9, origin: "r1.9f3a", value: "x" }] }],
};

function isUp(replica: FakeReplica, peer: string): boolean {
  return replica.links.findLast((entry) => !entry.endsWith("heard") && entry.startsWith(peer)) ===
    `${peer} up`;
}

Deno.test("Requests and their responses use the same link", async () => {
  const config = configOf({ ports: freePorts("r1", "r2", "r3"), secret: "a secret of the lab" });
  await using r1 = new FakeReplica(config, "r1");
  await using r2 = new FakeReplica(config, "r2");
  await using r3 = new FakeReplica(config, "r3");
  await r1.until(() => isUp(r1, "r2") && isUp(r1, "r3"));
  r1.transport.send({ to: ["r2", "r3"], message: write });
  r1.transport.flush();
  await r2.until(() => r2.messages.length === 1);
  await r3.until(() => r3.messages.length === 1);
  assertEquals(r2.messages, [{ from: "r1", message: write }]);
  await r1.until(() => r1.messages.length === 2);
  assertEquals(r1.messages.map(({ from }) => from).sort(), ["r2", "r3"]);
  assertEquals(r1.messages[0]!.message, { type: "written", round: 4 });
  assert(r1.links.includes("r2 heard"));
  await r1.transport.firstDialsEnded();
});

Deno.test("A message of several megabytes arrives unchanged", async () => {
  const config = configOf({ ports: freePorts("r1", "r2") });
  await using r1 = new FakeReplica(config, "r1");
  await using r2 = new FakeReplica(config, "r2");
  await r1.until(() => isUp(r1, "r2"));
  const value = "\u0001é".repeat(400_000);
  const big: Message = {
    ...write,
    entries: [{ keyspace: "main", key: 7, versions: [{ stamp: 9, origin: "r1.9f3a", value }] }],
  };
  r1.transport.send({ to: ["r2"], message: big });
  r1.transport.flush();
  await r2.until(() => r2.messages.length === 1);
  assertEquals(r2.messages[0]!.message, big);
});

Deno.test("The largest value that a configuration may allow fits an idle link, whatever its bytes", async () => {
  const settings = { value_bytes_max: VALUE_BYTES_CEILING, segment_bytes: 2 * VALUE_BYTES_CEILING };
  const config = configOf({ ports: freePorts("r1", "r2"), settings });
  await using r1 = new FakeReplica(config, "r1");
  await using r2 = new FakeReplica(config, "r2");
  await r1.until(() => isUp(r1, "r2"));
  const value = "\0".repeat(VALUE_BYTES_CEILING);
  r1.transport.send({
    to: ["r2"],
    message: {
      ...write,
      entries: [{ keyspace: "main", key: 7, versions: [{ stamp: 9, origin: "r1.9f3a", value }] }],
    },
  });
  r1.transport.flush();
  assertEquals(r1.transport.counters.dropped, 0);
  await r2.until(() => r2.messages.length === 1);
});

Deno.test("A message that takes longer than the failure timeout arrives, and its link stays up", async () => {
  const ports = freePorts("r1", "r2", "slow");
  const settings = { failure_timeout_ms: 400, heartbeat_interval_ms: 100 };
  const { members, ...config } = configOf({ ports: { r1: ports.r1, r2: ports.r2 }, settings });
  await using r2 = new FakeReplica({ ...config, members }, "r2");
  await using line = new SlowLine(ports.slow, ports.r2);
  const behindLine = members.map((member) => member.id === "r2" ? { ...member, port: ports.slow } : member);
  await using r1 = new FakeReplica({ ...config, members: behindLine }, "r1");
  await r1.until(() => isUp(r1, "r2"));
  const big: Message = {
    ...write,
    entries: [{
      keyspace: "main",
      key: 7,
      versions: [{ stamp: 9, origin: "r1.9f3a", value: "x".repeat(MIB) }],
    }],
  };
  line.bytesPerPiece = MIB / 40;
  const beganMs = performance.now();
  r1.transport.send({ to: ["r2"], message: big });
  r1.transport.flush();
  const isOver = (): boolean => r1.messages.length === 1 || r1.links.includes("r2 down");
  await eventually(isOver, { what: "the message is acknowledged", withinMs: 30_000 });
  assertEquals(r1.links.filter((entry) => entry === "r2 down"), []);
  assertEquals(r2.messages.length, 1);
  // Otherwise the test proves nothing.
  assert(performance.now() - beganMs > 2 * settings.failure_timeout_ms);
});

function writeOfLength(valueChars: number): Message {
  const versions = [{ stamp: 9, origin: "r1.9f3a", value: "x".repeat(valueChars) }];
  return { type: "write", round: 4, cause: "put", entries: [{ keyspace: "main", key: 7, versions }] };
}

Deno.test("line_bytes_max limits neither the requests nor the responses of peers", async () => {
  const config = configOf({ ports: freePorts("r1", "r2"), settings: { value_bytes_max: 100 } });
  await using r1 = new FakeReplica(config, "r1");
  await using r2 = new FakeReplica(config, "r2");
  await r1.until(() => isUp(r1, "r2"));
  await r2.until(() => isUp(r2, "r1"));
  r2.transport.send({ to: ["r1"], message: writeOfLength(100_000) });
  r2.transport.send({ to: ["r1"], message: forwardedValue(1, "x".repeat(100_000)) });
  r2.transport.flush();
  assertEquals(r2.transport.counters.dropped, 0);
  await r1.until(() => r1.messages.length === 2);
  assertEquals(told(r1), ["100000"]);
});

Deno.test("A message too long for a peer is dropped and counted, and the next one arrives", async () => {
  const config = configOf({ ports: freePorts("r1", "r2") });
  await using r1 = new FakeReplica(config, "r1");
  await using r2 = new FakeReplica(config, "r2");
  await r1.until(() => isUp(r1, "r2"));
  r1.transport.send({ to: ["r2"], message: writeOfLength(LINE_BYTES_CEILING) });
  r1.transport.send({ to: ["r2"], message: write });
  r1.transport.flush();
  await r2.until(() => r2.messages.length === 1);
  assertEquals(r2.messages[0]!.message, write);
  assertEquals(r1.transport.counters.dropped, 1);
  assertStringIncludes(r1.logged.join("\n"), "exceeds the line limit");
});

/** Answers the dial of r1 like a replica. */
async function welcomeAsR2(conn: Deno.Conn, beforeWelcome = async () => {}): Promise<void> {
  const hello = { protocol: 1, cluster: "lab", id: "r2", epoch: "ab", nonce: "0".repeat(32), auth: false };
  const versions = { replicas: REPLICA_PROTOCOL_VERSION, line_bytes_max: 70_000 };
  await conn.write(new TextEncoder().encode(`${JSON.stringify({ hello: { ...hello, ...versions } })}\n`));
  await conn.read(new Uint8Array(4096));
  await beforeWelcome();
  const digest = { members: "r1,r2", "keyspace.main": "keys=byte partitioner=all replication=2" };
  await conn.write(new TextEncoder().encode(`${JSON.stringify({ welcome: { digest } })}\n`));
}

/** The reply to a forwarded get. */
function forwardedValue(round: number, value: string): ForwardedMessage {
  const receipt = {
    coordinator: "r2",
    keyspace: "main",
    level: "ONE",
    required: 1,
    copies: 1,
    acked: ["r2"],
    owed: [],
    repaired: [],
  } as const;
  return { type: "forwarded", round, reply: ok({ kind: "value", value, receipt }), isGet: true };
}

/** The forwarded replies that a replica received: error codes, or lengths of values. */
function told({ messages }: FakeReplica): string[] {
  return messages.flatMap(({ message }) => {
    if (message.type !== "forwarded") return [];
    if (!message.reply.ok) return [message.reply.failure.code];
    return message.reply.value.kind === "value" ? [String(message.reply.value.value.length)] : [];
  });
}

Deno.test("A forwarded reply that cannot be sent is replaced with a short failure", async () => {
  const large = configOf({ ports: freePorts("r1", "r2") });
  await using r3 = new FakeReplica(large, "r1");
  await using r4 = new FakeReplica(large, "r2");
  await r3.until(() => isUp(r3, "r2"));
  for (let round = 0; round < 40; round++) {
    r4.transport.send({ to: ["r1"], message: forwardedValue(round, "x".repeat(MIB)) });
  }
  r4.transport.flush();
  await r3.until(() => told(r3).length === 40);
  assertEquals(new Set(told(r3)), new Set([String(MIB), "overloaded"]));
  assert(told(r3).filter((each) => each === String(MIB)).length >= 20);
});

Deno.test("A link is dialled again when its peer comes back", async () => {
  const config = configOf({ ports: freePorts("r1", "r2") });
  await using r1 = new FakeReplica(config, "r1");
  // The first dial has failed, because r2 is not running yet.
  await r1.transport.firstDialsEnded();
  for (let life = 0; life < 3; life++) {
    await using _r2 = new FakeReplica(config, "r2");
    await r1.until(() => isUp(r1, "r2"));
    await _r2.transport.stop({ drainMs: 0 });
    await r1.until(() => !isUp(r1, "r2"));
  }
  r1.transport.send({ to: ["r2"], message: write });
  assertEquals(r1.transport.counters.dropped, 1);
});

/** Waits for a link to a listener that treats each dial with `serve`. No dial may time out. Counts the dials. */
async function dialsUntilUp(serve: (conn: Deno.Conn, index: number) => Promise<void>): Promise<number> {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const conns: Deno.Conn[] = [];
  const served: Promise<void>[] = [];
  const accepting = (async () => {
    // The dialler may close a connection at any time.
    for await (const conn of listener) served.push(serve(conn, conns.push(conn) - 1).catch(() => {}));
  })();
  try {
    const settings = { redial_cap_ms: 2400, staleness_bound_ms: 60_000 };
    await using r1 = new FakeReplica(configOf({ ports: { r1: 0, r2: listener.addr.port }, settings }), "r1");
    await r1.transport.firstDialsEnded();
    assert(isUp(r1, "r2"), r1.logged.join("\n"));
    return conns.length;
  } finally {
    listener.close();
    await accepting;
    for (const conn of conns) conn.close();
    await Promise.all(served);
  }
}

Deno.test("A lost hello and a lost welcome do not wait for the timeout of their dials", async () => {
  await dialsUntilUp(async (conn, index) => {
    if (index === 1) await welcomeAsR2(conn, () => Promise.reject(new Error("lost")));
    if (index > 1) await welcomeAsR2(conn);
  });
});

Deno.test("A peer with a slow hello or a slow welcome gets its link after a few dials", async () => {
  const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, 500));
  const counts = await Promise.all([
    dialsUntilUp((conn) => pause().then(() => welcomeAsR2(conn))),
    dialsUntilUp((conn) => welcomeAsR2(conn, pause)),
  ]);
  assert(counts.every((count) => count <= 6), `${counts} dials`);
});

Deno.test("A link without responses is closed and dialled again", async () => {
  // A listener that shakes hands and then stays silent, as after a network failure.
  const silent = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const config = configOf({
    ports: { r1: 0, r2: silent.addr.port },
    settings: {
      failure_timeout_ms: 30,
      heartbeat_interval_ms: 10,
      // This is also the timeout of a handshake. Why: the listener does not serve a dial that is repeated.
      redial_cap_ms: 20_000,
      staleness_bound_ms: 60_000,
    },
  });
  await using r1 = new FakeReplica(config, "r1");
  const served: Deno.Conn[] = [];
  for (let life = 0; life < 2; life++) {
    const conn = await silent.accept();
    served.push(conn);
    await welcomeAsR2(conn);
    await r1.until(() => isUp(r1, "r2"));
    r1.transport.send({ to: ["r2"], message: write });
    r1.transport.flush();
    await r1.until(() => !isUp(r1, "r2"));
  }
  assertStringIncludes(r1.logged.join("\n"), "no answer in time");
  for (const conn of served) conn.close();
  silent.close();
});

Deno.test("H23: replicas of other clusters, keyspaces and secrets get no link, and both sides log the reason", async () => {
  const ports = freePorts("r1", "r2");
  const wrong = [
    { options: { cluster: "prod" }, expected: 'belongs to cluster "prod", not to cluster "lab"' },
    { options: { keys: "text" as const }, expected: 'the configurations differ in "keyspace.main"' },
    { options: { secret: "another secret of it" }, expected: "the proof of the cluster's secret is wrong" },
  ];
  for (const { options, expected } of wrong) {
    const secret = "a secret of the lab";
    await using r1 = new FakeReplica(configOf({ ports, secret }), "r1");
    await using r2 = new FakeReplica(configOf({ ports, secret, ...options }), "r2");
    for (const replica of [r1, r2]) {
      const words = (): string => replica.logged.join("\n").replaceAll("\\", "");
      const swapped = expected.replace(/"prod"(.*)"lab"/, '"lab"$1"prod"');
      await replica.until(() => words().includes(expected) || words().includes(swapped));
      assertEquals(replica.links.filter((entry) => !entry.endsWith("down")), []);
      assert(!words().includes(secret));
    }
  }
});

/** The hello of r2 to r1. */
const HELLO = {
  protocol: 1,
  replicas: REPLICA_PROTOCOL_VERSION,
  role: "peer",
  cluster: "lab",
  id: "r2",
  epoch: "ab",
  nonce: "1".repeat(32),
  digest: { members: "r1,r2", "keyspace.main": "keys=byte partitioner=all replication=2" },
};

Deno.test("A newer connection of a peer replaces its older one", async () => {
  const config = configOf({ ports: { r1: 0, ...freePorts("r2") } });
  await using r1 = new FakeReplica(config, "r1");
  using older = await RawClient.open(r1.transport.port);
  await older.line();
  await older.send(`${JSON.stringify({ hello: HELLO })}\n`);
  assertEquals((await older.line()).welcome.digest, HELLO.digest);
  using newer = await RawClient.open(r1.transport.port);
  await newer.line();
  await newer.send(`${JSON.stringify({ hello: HELLO })}\n`);
  assertEquals((await newer.line()).welcome.digest, HELLO.digest);
  assertEquals(await older.line(), undefined);
  await newer.send(`[${encodeMessage(write)}]\n`);
  assertEquals(await newer.line(), [{ type: "written", round: 4 }]);
});

Deno.test("A peer that sends a request is disconnected with a reason, and a message of an unknown type is skipped", async () => {
  const config = configOf({ ports: { r1: 0, ...freePorts("r2") } });
  await using r1 = new FakeReplica(config, "r1");
  using peer = await RawClient.open(r1.transport.port);
  await peer.line();
  await peer.send(`${JSON.stringify({ hello: HELLO })}\n[{"type":"sing"},${encodeMessage(write)}]\n`);
  await peer.line();
  assertEquals(await peer.line(), [{ type: "written", round: 4 }]);
  await peer.send('{"id":1,"op":"status"}\n');
  assertEquals((await peer.line()).error, "malformed_request");
  assertEquals(await peer.line(), undefined);
  assertEquals([r1.transport.counters.skipped, r1.requests.length], [1, 0]);
});
