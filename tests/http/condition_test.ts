/** Tests of `src/http/routes/condition.ts`. @module */
import { assertEquals } from "@std/assert";
import { StagedApi } from "./staged_api.ts";

Deno.test("A value that may be stale is sent although the client has it, so that the client learns this", async () => {
  const http = new StagedApi({ memberCount: 2 });
  const key = "/v1/keyspaces/items/keys/k?level=ONE";
  await http.ask("PUT", key, { body: { value: "old" } });
  const { headers: { ETag: tag = "" } } = await http.ask("GET", key);
  const known = { "If-None-Match": tag };
  assertEquals((await http.answer("GET", key, { headers: known })).status, 304);
  http.stage.lose("r2");
  // The session has seen a later write, which only r2 has.
  const session = { "X-Quartet-Session": "0000000000005000-r2.e2:3uw" };
  const stale = await http.ask("GET", key, { headers: { ...session, ...known } });
  assertEquals([stale.status, stale.json.value, stale.json.maybe_stale], [200, "old", true]);
});

Deno.test("A strong key's ETag is a condition after a proxy has weakened it, and an eventual key's never is", async () => {
  const http = new StagedApi({
    others: { items: { keys: "text" }, ledger: { mode: "strong", keys: "text" } },
  });
  http.stage.tick(1000);
  const [strong, eventual] = ["/v1/keyspaces/ledger/keys/k", "/v1/keyspaces/items/keys/k"];
  const statusOf = async (method: string, key: string, headers = {}): Promise<number> =>
    (await http.answer(method, key, { headers, body: method === "PUT" ? { value: "v" } : undefined })).status;
  const tagOf = async (key: string): Promise<string> => (await http.ask("GET", key)).headers.ETag!;
  for (const key of [strong, eventual]) await statusOf("PUT", key);
  const weakened = `W/${await tagOf(strong)}`;
  const withOrigin = (await tagOf(eventual)).replace(/\d+/, weakened.slice(3, -1));
  assertEquals(await statusOf("PUT", eventual, { "If-Match": await tagOf(eventual) }), 400);
  assertEquals(await statusOf("PUT", eventual, { "If-Match": weakened }), 400);
  assertEquals(await statusOf("PUT", strong, { "If-Match": withOrigin }), 400);
  assertEquals(await statusOf("GET", strong, { "If-None-Match": withOrigin }), 200);
  assertEquals(await statusOf("GET", strong, { "If-None-Match": `"1", ${weakened}` }), 304);
  assertEquals(await statusOf("PUT", strong, { "If-Match": weakened }), 200);
  assertEquals(await statusOf("PUT", strong, { "If-Match": weakened }), 412);
  assertEquals(await statusOf("DELETE", strong, { "If-Match": weakened }), 412);
  assertEquals(await statusOf("DELETE", strong, { "If-Match": `W/${await tagOf(strong)}` }), 200);
});
