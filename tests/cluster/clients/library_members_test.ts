/** Tests of how the client library follows the members of its cluster. @module */
import { assertEquals, assertRejects } from "@std/assert";
import { connect } from "../../../src/client/library/connect.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { RECEIPT, ScriptedReplica } from "../../client/library/scripted_replica.ts";

function replica(id: string, cluster = "lab"): ScriptedReplica {
  const changes = { ok: true, replica: id, keyspace: "items", changes: [{ key: id }], next: "1.a" };
  return new ScriptedReplica(({ op }) => op === "watch" ? changes : { ...RECEIPT, value: id }, {
    id,
    cluster,
  });
}

Deno.test("An idle client and its watch follow to a member that has joined later, but not to another cluster", async () => {
  const first = replica("r1");
  await using stranger = replica("r2", "other");
  await using joined = replica("r3");
  await using kv = await connect({ addresses: first.address });
  const watch = kv.watch();
  first.peers = { r2: stranger.address, r3: joined.address };
  const count = first.statusCount;
  await eventually(() => first.statusCount > count, { withinMs: 20_000, what: "the client asks again" });
  assertEquals(await kv.get("k"), "r1");
  await first[Symbol.asyncDispose]();
  assertEquals(await kv.get("k"), "r3");
  for await (const { key } of watch) if (key === "r3") break;
  assertEquals(stranger.received, []);
});

Deno.test("A client learns an identity that its cluster gets later, and still uses a replica that tells none", async () => {
  const first = replica("r1");
  await using stranger = replica("r2");
  await using older = replica("r3");
  stranger.identity = "b.2";
  first.peers = { r2: stranger.address, r3: older.address };
  await using kv = await connect({ addresses: first.address });
  first.identity = "a.1";
  const count = first.statusCount;
  await eventually(() => first.statusCount > count, { withinMs: 20_000, what: "the client asks again" });
  assertEquals(await kv.get("k"), "r1");
  await first[Symbol.asyncDispose]();
  assertEquals(await kv.get("k"), "r3");
  assertEquals(stranger.received, []);
});

Deno.test("While one replica refuses and the other is down, a call keeps trying, and at last names the refusal", async () => {
  const first = replica("r1");
  await using odd = replica("r2");
  odd.needsSecret = true;
  first.peers = { r2: odd.address };
  await using kv = await connect({ addresses: first.address });
  await first[Symbol.asyncDispose]();
  const error = await assertRejects(() => kv.get("k", { timeout_ms: 1500 }), QuartetError);
  assertEquals(error.code, "unauthorized");
  const refused = odd.connectionCount;
  const getting = kv.get("k", { timeout_ms: 20_000 });
  await eventually(() => odd.connectionCount > refused, {
    withinMs: 10_000,
    what: "the call is refused once",
  });
  odd.needsSecret = false;
  assertEquals(await getting, "r2");
});
