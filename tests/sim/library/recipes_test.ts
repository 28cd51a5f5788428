/** The manual's recipes for lists and indexes, as they are printed. @module */
import { assert, assertEquals } from "@std/assert";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { manualPage } from "../../../src/manual/manual.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { warningsOf } from "../../harness/warnings.ts";

const SETUP = { seed: 1, replicas: 1, keyspace: { ledger: { keys: "text", mode: "strong" } } };
const [SECTION] = /^## Lists and indexes[^]*?^## /m.exec(manualPage("recipes")!)!;
const CODE = [...SECTION.matchAll(/^```js\n([^]*?)^```$/gm)].map(([, code]) => code).join("");

interface Recipes {
  addPost(post: { id: string; at: number }): Promise<void>;
  pageOf(
    prefix: string,
    size: number,
    last?: string | null,
  ): Promise<{ items: { id: string }[]; next?: string }>;
  saveUser(id: number, user: { email: string; city: string } | null): Promise<boolean>;
}

/** Runs the examples, which must print what their comments say, and returns their functions. */
async function runExamples(kv: KvClient): Promise<Recipes> {
  const printed: string[] = [];
  const program = `return (async () => { ${CODE} return { addPost, pageOf, saveUser }; })()`;
  const log = (...values: unknown[]): number => printed.push(values.map(String).join(" "));
  const recipes = new Function("kv", "console", program)(kv, { log });
  assertEquals(await warningsOf(() => recipes), []);
  assertEquals(printed, [...CODE.matchAll(/console\.log.* \/\/ (.*)/g)].map(([, comment]) => comment));
  return await recipes;
}

Deno.test("The manual's pages show each post once, newest first, while posts come and go", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  const { addPost, pageOf } = await runExamples(kv);
  await kv.deletePrefix("post/");
  const posts = [{ id: "d", at: 0 }, { id: "b", at: 10 }, { id: "c", at: 10 }, { id: "a", at: 2e12 }];
  await Promise.all([...posts, ...posts].map(addPost));
  const first = await pageOf("post/", 2);
  await addPost({ id: "newer", at: 3e12 });
  await kv.delete(first.next!);
  const second = await pageOf("post/", 2, first.next);
  assertEquals([...first.items, ...second.items].map(({ id }) => id), ["a", "c", "b", "d"]);
  assertEquals(second.next, undefined);
  for (const last of [null, "", "z"]) {
    assertEquals(await pageOf("post/", 2, last), await pageOf("post/", 2), `the first page for ${last}`);
  }
  assertEquals((await pageOf("post/", 2, "f")).items, [], "a cursor cannot leave the prefix");
});

Deno.test("The manual's indexes match their records after concurrent and repeated calls", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  const { saveUser } = await runExamples(kv);
  const before = await Array.fromAsync(kv.keys());
  const claims = await Promise.all([7, 7, 8, 8].map((id) => saveUser(id, { email: "x", city: "a/b" })));
  assertEquals(claims, [true, true, false, false]);
  await Promise.all(["p", "q", "r"].map((name) => saveUser(7, { email: name, city: name })));
  const { email, city } = JSON.parse((await kv.get("user/7"))!);
  const added = (await Array.fromAsync(kv.keys())).filter((key) => !before.includes(key));
  assertEquals(added, [`city/${city}/7`, `email/${email}`, "user/7"]);
  await saveUser(7, { email, city: "elsewhere" });
  assertEquals(await kv.get(`email/${email}`), "user/7");
  await Promise.all([saveUser(7, null), saveUser(7, null)]);
  assertEquals(await Array.fromAsync(kv.keys()), before);
});

Deno.test("The manual's saveUser copes with keys that were changed by other means", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  const { saveUser } = await runExamples(kv);
  const user = { email: "x", city: "Oslo" };
  await saveUser(7, user);
  const keys = await Array.fromAsync(kv.keys());
  const edits = {
    "a deleted record": () => kv.delete("user/7"),
    "a deleted index key": () => kv.delete("email/x"),
    "another city": () => kv.putJson("user/7", { ...user, city: "Rome" }),
    "the address of another user": () => kv.putJson("user/7", { ...user, email: "ann@example.com" }),
  };
  for (const [name, edit] of Object.entries(edits)) {
    await edit();
    assert(await Promise.race([saveUser(7, user), cluster.advance(1000)]), name);
    assertEquals(await Array.fromAsync(kv.keys()), keys, name);
  }
});
