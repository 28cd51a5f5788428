/** When the library opens a new connection to the same address, and what it sends there. @module */
import { assertEquals } from "@std/assert";
import { connect } from "../../../src/client/library/connect.ts";
import { parseSession } from "../../../src/protocol/tokens.ts";
import { errorOf, RECEIPT, ScriptedReplica } from "./scripted_replica.ts";

Deno.test("The first put after a freeze of the client is not sent into a connection that has ended", async () => {
  await using replica = new ScriptedReplica(() => RECEIPT);
  await using kv = await connect({ addresses: replica.address, discover: false });
  await kv.put("k", "1");
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 350);
  replica.dropsNext = true;
  await kv.put("k", "2");
  assertEquals(replica.received.map(({ value }) => value), ["1", "2"]);
});

Deno.test("Behind a load balancer, a call that is refused goes on over a new connection", async () => {
  const replica: ScriptedReplica = new ScriptedReplica(() =>
    replica.connectionCount === 1 ? errorOf("unavailable") : RECEIPT
  );
  await using _ = replica;
  await using kv = await connect({ addresses: replica.address, discover: false });
  await kv.put("k", "v");
  assertEquals(replica.connectionCount, 2);
});

Deno.test("While a load balancer takes no new connection, calls go on over the old one", async () => {
  const replica: ScriptedReplica = new ScriptedReplica(() =>
    replica.connectionCount === 1 ? errorOf("unavailable") : RECEIPT
  );
  await using _ = replica;
  await using kv = await connect({ addresses: replica.address, discover: false });
  replica.dropsNew = true;
  await kv.put("k", "v");
  assertEquals(replica.connectionCount, 2);
});

Deno.test("After a switch, a replica of 0.4.0 gets the stamp of the earlier writes in a session, once", async () => {
  await using replica = new ScriptedReplica(({ op }) => op === "get" ? errorOf("not_found") : RECEIPT);
  replica.version = 8;
  await using kv = await connect({ addresses: replica.address });
  await kv.put("k", "1");
  replica.dropsNext = true;
  await kv.get("k");
  await kv.put("k", "2");
  await kv.put("k", "3");
  const stamps = replica.received.filter(({ op }) => op === "put")
    .map(({ session }) => session && parseSession(String(session))?.stamp);
  assertEquals(stamps, [undefined, RECEIPT.version.stamp, undefined]);
});

Deno.test("timeout_ms of connect may be text", async () => {
  await using replica = new ScriptedReplica(() => RECEIPT);
  await using kv = await connect({
    addresses: replica.address,
    discover: false,
    timeout_ms: "20000" as never,
  });
  await kv.put("k", "v");
  assertEquals(replica.received.length, 1);
});
