/** Tests of two processes with the same id, and of wrong addresses, over real loopback sockets. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Message } from "../../../src/messages/envelope.ts";
import { peerHello, type Self } from "../../../src/transport/handshake.ts";
import { digestOf } from "../../../src/config/digest.ts";
import { encodeHello, parseServerHello } from "../../../src/transport/hello.ts";
import { configOf, FakeReplica, freePorts, RawClient } from "../fake_replica.ts";

const SECRET = "a secret of the lab";

const write: Message = {
  type: "write",
  round: 4,
  cause: "put",
  entries: [{ keyspace: "main", key: 7, versions: [{ stamp: 9, origin: "r1.9f3a", value: "x" }] }],
};

function isUp(replica: FakeReplica, ...peers: string[]): boolean {
  return peers.every((peer) =>
    replica.links.findLast((entry) => entry === `${peer} up` || entry === `${peer} down`) === `${peer} up`
  );
}

Deno.test("Of two processes with the same id, peers accept the one at the configured address and tell the other why", async () => {
  const { second, ...ports } = freePorts("r1", "r2", "r3", "second");
  const config = configOf({ ports, secret: SECRET });
  await using r1 = new FakeReplica(config, "r1");
  await using r2 = new FakeReplica(config, "r2");
  await using r3 = new FakeReplica(config, "r3");
  await r1.until(() => isUp(r1, "r2", "r3"));
  await r2.until(() => isUp(r2, "r1"));
  await r3.until(() => isUp(r3, "r1"));
  for (const epoch of ["51bd", "9f3a"]) {
    const others = configOf({ ports: { ...ports, r1: second }, secret: SECRET });
    await using rival = new FakeReplica(others, "r1", { epoch });
    await rival.until(() => rival.rejections.length > 0);
    rival.transport.send({ to: ["r2", "r3"], message: write });
    rival.transport.flush();
    assertEquals(rival.transport.counters.dropped, 2);
    assertEquals(rival.links, []);
    const [reason] = rival.rejections;
    assertMatch(
      reason!,
      new RegExp(
        `^two replicas run as r1\\b.*: r[23] uses the one at 127.0.0.1:${ports.r1} and rejects the one at 127.0.0.1:${second}; `,
      ),
    );
    assertEquals(reason!.includes("both have the epoch 9f3a"), epoch === "9f3a");
  }
  // Other replicas are not affected.
  r1.transport.send({ to: ["r2", "r3"], message: write });
  r1.transport.flush();
  await r1.until(() => r1.messages.length === 2);
  assertEquals([...r1.links, ...r2.links, ...r3.links].filter((entry) => entry.endsWith("down")), []);
  assertEquals([r1.rejections, r2.messages.length, r3.messages.length], [[], 1, 1]);
});

Deno.test("A connection that outlives its process does not block the restarted replica", async () => {
  const config = configOf({ ports: freePorts("r1", "r2") });
  await using r2 = new FakeReplica(config, "r2");
  // A replica that died without closing its connection. Its address refuses connections.
  using dead = await RawClient.open(r2.transport.port);
  const server = parseServerHello(await dead.line());
  assert(server.ok);
  const self: Self = {
    id: "r1",
    cluster: config.cluster,
    epoch: "9f3a",
    digest: digestOf(config),
    memberIds: new Set(["r1", "r2"]),
    claim: () => ({ run_id: "0".repeat(32), address: "127.0.0.1:1" }),
  };
  await dead.send(`${encodeHello(peerHello(self, server.value, "a".repeat(32)))}\n`);
  assertEquals(typeof (await dead.line()).welcome, "object");
  await using r1 = new FakeReplica(config, "r1");
  await r1.until(() => isUp(r1, "r2"));
  await r2.until(() => isUp(r2, "r1"));
  assertEquals(await dead.line(), undefined);
  assertEquals(r1.rejections, []);
});

Deno.test("A running replica stays accepted if another one starts at a wrong address", async () => {
  const { second, ...ports } = freePorts("r1", "r2", "r3", "second");
  const config = configOf({ ports });
  const wrong = configOf({ ports: { ...ports, r1: second } });
  await using r1 = new FakeReplica(config, "r1");
  await using _r2 = new FakeReplica(config, "r2");
  await using _r3 = new FakeReplica(wrong, "r3");
  await r1.until(() => isUp(r1, "r2", "r3"));
  await using rival = new FakeReplica(wrong, "r1");
  await rival.until(() => rival.rejections.length > 0);
  await r1.until(() => isUp(r1, "r2", "r3"));
  assertEquals(r1.rejections, []);
});

Deno.test("A connected peer that cannot be reached causes a warning with both addresses until it disconnects", async () => {
  const { elsewhere, ...ports } = freePorts("r1", "r2", "elsewhere");
  const settings = { failure_timeout_ms: 60, heartbeat_interval_ms: 20 };
  await using r1 = new FakeReplica(configOf({ ports, settings }), "r1");
  const r2 = new FakeReplica(configOf({ ports: { ...ports, r2: elsewhere }, settings }), "r2");
  const talk = setInterval(() => {
    r2.transport.send({ to: ["r1"], message: write });
    r2.transport.flush();
  }, 20);
  try {
    await r1.until(() => r1.warnings.list().length > 0);
    assertEquals(r1.warnings.list(), [{
      name: "unreachable:r2",
      kind: "unreachable",
      replicas: ["r2"],
      text:
        `r1 cannot reach r2 at 127.0.0.1:${ports.r2}, the address in the configuration of r1, although r2 is ` +
        `connected to r1; the configuration of r2 says 127.0.0.1:${elsewhere}; correct the address, and restart ` +
        "the replica whose file was wrong",
    }]);
  } finally {
    clearInterval(talk);
    await r2.transport.stop({ drainMs: 0 });
  }
  await r1.until(() => r1.warnings.list().length === 0);
});

Deno.test("The time for which a peer was down does not count towards the warning about its address", async () => {
  const { elsewhere, ...ports } = freePorts("r1", "r2", "elsewhere");
  const settings = { failure_timeout_ms: 60, heartbeat_interval_ms: 20, redial_cap_ms: 20 };
  using silent = Deno.listen({ hostname: "127.0.0.1", port: ports.r2 });
  await using r1 = new FakeReplica(configOf({ ports, settings }), "r1");
  const failDials = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) {
      (await silent.accept()).close();
      assertEquals(r1.warnings.list(), []);
    }
  };
  await failDials(10);
  await using r2 = new FakeReplica(configOf({ ports: { ...ports, r2: elsewhere }, settings }), "r2");
  while (!isUp(r2, "r1")) await failDials(1);
  await failDials(3);
});
