/**
 * Tests of the limits on memory and connections during floods of clients, over real loopback sockets.
 * @module
 */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { CONNECTIONS_BEYOND_MAX } from "../../../src/protocol/limits.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { configOf, FakeReplica, freePorts, RawClient, valueReply } from "../../transport/fake_replica.ts";

const MIB = 1024 * 1024;

Deno.test("The memory for incomplete lines of many clients is limited, and other clients are served", async () => {
  const config = configOf({ ports: { r1: 0 } });
  await using replica = new FakeReplica(config, "r1", { heldBytesMax: 4 * MIB });
  const flood: RawClient[] = [];
  for (let i = 0; i < 12; i++) {
    const client = await RawClient.open(replica.transport.port);
    flood.push(client);
    // Writes to a closed connection fail, as expected here.
    await client.send(`{"id":1,"op":"put","key":1,"value":"${"x".repeat(MIB)}`).catch(() => {});
  }
  await eventually(() => replica.transport.counters.evicted >= 8, {
    what: "most are closed",
    withinMs: 10_000,
  });
  using polite = await RawClient.open(replica.transport.port);
  await polite.line();
  await polite.send(`{"id":1,"op":"put","key":1,"value":"${"x".repeat(MIB / 2)}"}\n`);
  assertEquals((await polite.line()).id, 1);
  assertEquals(replica.logged.filter((line) => line.startsWith("connection closed")).length, 1);
  for (const client of flood) client[Symbol.dispose]();
});

Deno.test("The memory for unread replies is limited: the client with the most is disconnected", async () => {
  const config = configOf({ ports: { r1: 0 } });
  await using replica = new FakeReplica(config, "r1", { heldBytesMax: 16 * MIB });
  replica.isAnswering = false;
  const slow = await Promise.all(Array.from({ length: 6 }, () => RawClient.open(replica.transport.port)));
  using polite = await RawClient.open(replica.transport.port);
  await polite.line();
  const answer = valueReply("v".repeat(MIB));
  for (const [index, client] of slow.entries()) {
    // The first requests more than all others.
    const count = index === 0 ? 14 : 8;
    const lines = Array.from({ length: count }, (_, id) => `{"id":${id},"op":"get","key":1}\n`);
    await client.send(lines.join(""));
    await replica.until(() => replica.requests.length === count);
    for (const { id } of replica.requests.splice(0)) replica.transport.reply(id, answer);
    replica.transport.flush();
  }
  assert(replica.transport.counters.evicted > 0);
  await polite.send('{"id":1,"op":"get","key":1}\n');
  await replica.until(() => replica.requests.length === 1);
  replica.transport.reply(replica.requests[0]!.id, answer);
  replica.transport.flush();
  assertEquals((await polite.line()).value.length, MIB);
  for (const client of slow) client[Symbol.dispose]();
  await eventually(() => replica.transport.connectionCount === 1, {
    what: "only the polite client is connected",
    withinMs: 10_000,
  });
});

Deno.test("Connections that only the client keeps open leave room for other clients", async () => {
  const config = configOf({ ports: { r1: 0 }, secret: "a secret of the lab" });
  await using replica = new FakeReplica(config, "r1", { connectionsMax: 4 });
  const flood: RawClient[] = [];
  // Each is closed after its malformed first line, and the client never reads or closes.
  for (let i = 0; i < 2 * (4 + CONNECTIONS_BEYOND_MAX); i++) {
    const client = await RawClient.open(replica.transport.port);
    flood.push(client);
    await client.send("GET / HTTP/1.1\n").catch(() => {});
  }
  await eventually(() => replica.transport.connectionCount === 0, { what: "all are cut", withinMs: 20_000 });
  using polite = await RawClient.open(replica.transport.port);
  assertEquals((await polite.line()).hello.id, "r1");
  for (const client of flood) client[Symbol.dispose]();
});

Deno.test("At the limit, silent new connections are closed for a peer", async () => {
  const config = configOf({ ports: freePorts("r1", "r2") });
  await using r2 = new FakeReplica(config, "r2", { connectionsMax: 8 });
  const flood: Deno.TcpConn[] = [];
  try {
    // More than both limits together, so the oldest silent connections are closed.
    while (flood.length < 8 + CONNECTIONS_BEYOND_MAX + 6) {
      flood.push(await Deno.connect({ hostname: "127.0.0.1", port: r2.transport.port }));
    }
    await using r1 = new FakeReplica(config, "r1");
    await r1.until(() => r1.links.includes("r2 up"));
    assert(
      r2.transport.connectionCount <= 8 + CONNECTIONS_BEYOND_MAX + 1,
      `${r2.transport.connectionCount} connections`,
    );
  } finally {
    for (const conn of flood) conn.close();
  }
});

Deno.test("At the limit, the oldest connection without a request is closed first, and one with a request stays", async () => {
  await using replica = new FakeReplica(configOf({ ports: { r1: 0 } }), "r1", { connectionsMax: 3 });
  const { port } = replica.transport;
  const ask = async (client: RawClient): Promise<unknown> => {
    await client.send('{"id":1,"op":"get","key":7}\n');
    const answer = await client.line();
    return answer.value ?? answer.error;
  };
  const open = async (): Promise<RawClient> => {
    const client = await RawClient.open(port);
    assertEquals((await client.line()).hello.id, "r1");
    return client;
  };
  using pooled = await open();
  assertEquals(await ask(pooled), "7");
  using oldest = await open();
  using greeting = await open();
  await greeting.send(`{"hello":{"protocol":1,"role":"client","nonce":"${"1".repeat(32)}"}}\n`);
  assertEquals(typeof (await greeting.line()).welcome, "object");
  using first = await open();
  assertEquals(await ask(first), "7");
  const { error, message } = await oldest.line();
  assertEquals(error, "overloaded");
  assertStringIncludes(message, "sent no request");
  using second = await open();
  assertEquals(await ask(second), "7");
  assertEquals((await greeting.line()).error, "overloaded");
  // Now all have sent a request, so a new client is refused.
  using third = await open();
  assertEquals(await ask(third), "overloaded");
  assertEquals([await ask(pooled), replica.transport.counters.displaced], ["7", 2]);
});
