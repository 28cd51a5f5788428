/** Tests of `src/client/delete.ts` on simulated clusters. @module */
import { assert, assertEquals } from "@std/assert";
import { fail, ok, type Result } from "../../../src/base/failure.ts";
import { deleteShown } from "../../../src/client/delete.ts";
import { type Failure, isDefinite } from "../../../src/protocol/failure.ts";
import type { Reply } from "../../../src/protocol/reply.ts";
import type { KeyRequest } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

type Answer = Result<Reply, Failure>;
type Ask = (request: KeyRequest) => Promise<Answer>;

const DELETE = { op: "delete", key: "k" } as const;

function start(settings: object = {}): Promise<SimCluster> {
  return SimCluster.start({ seed: 1, replicas: 3, keyspace: { main: { keys: "text", ...settings } } });
}

/** A transport that adds a session to each request. */
function inSession(cluster: SimCluster): Ask {
  return (request) => cluster.request({ ...request, session: request.session ?? "" }, { through: "r1" });
}

Deno.test("Without siblings, the receipt of a delete has a context only if the request had one", async () => {
  await using cluster = await start();
  for (const context of [undefined, ""]) {
    const answer = await cluster.request({ ...DELETE, session: "", context });
    assert(answer.ok && answer.value.kind === "written");
    assertEquals(answer.value.receipt.context !== undefined, context !== undefined);
    assert(answer.value.receipt.session !== undefined);
  }
});

Deno.test("Without siblings, a delete in a session is sent once, and keeps a later put", async () => {
  await using cluster = await start();
  await cluster.put("k", "stale");
  const sent: string[] = [];
  const answer = await deleteShown(async (request) => {
    const answer = await inSession(cluster)(request);
    if (sent.push(request.op) === 1) await cluster.put("k", "fresh", { level: "ALL" });
    return answer;
  }, DELETE);
  assertEquals([answer.ok, sent, await cluster.get("k")], [true, ["delete"], "fresh"]);
});

Deno.test("With siblings, a delete removes what a get shows, also if the key has no room", async () => {
  await using cluster = await start({ siblings: true, siblings_max: 3 });
  for (const session of [undefined, ""]) {
    for (const count of [0, 1, 3]) {
      const key = `${session}${count}`;
      for (let i = 0; i < count; i++) await cluster.put(key, `v${i}`, { level: "ALL" });
      assert((await deleteShown((request) => cluster.request(request), { op: "delete", key, session })).ok);
      assertEquals(await cluster.get(key), undefined, key);
    }
  }
});

Deno.test("With siblings, a delete in a session removes a value that its coordinator lacks", async () => {
  await using cluster = await start({ siblings: true, hinted_handoff: false, anti_entropy: false });
  cluster.partition(["r1"]);
  await cluster.advance(2000);
  await cluster.put("k", "v", { through: "r2" });
  cluster.heal();
  await cluster.advance(3000);
  assertEquals(cluster.held("r1").size, 0);
  assert((await deleteShown(inSession(cluster), DELETE)).ok);
  assertEquals(await cluster.get("k", { level: "ALL" }), undefined);
});

Deno.test("If the get after a stored delete fails or may be stale, the outcome is unknown", async () => {
  await using cluster = await start({ siblings: true });
  await cluster.put("other", "v");
  const before = await cluster.request({ op: "get", key: "other", session: "" });
  assert(before.ok && before.value.kind === "value");
  const stale: Answer = ok({ ...before.value, receipt: { ...before.value.receipt, maybe_stale: true } });
  const ask = inSession(cluster);
  for (const shown of [fail<Failure>({ code: "unavailable", message: "too few replicas" }), stale]) {
    const answer = await deleteShown(
      async (request) => request.op === "get" ? shown : await ask(request),
      DELETE,
    );
    assert(!answer.ok && !isDefinite(answer.failure));
  }
});
