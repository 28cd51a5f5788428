/** What the library says when a program would lose data, or has the habits of another store. @module */
import { assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { Buffer } from "node:buffer";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { manualPage } from "../../../src/manual/manual.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { warningsOf } from "../../harness/warnings.ts";

const SETUP = { replicas: 1, keyspace: { ledger: { keys: "text", mode: "strong" } } };

Deno.test("updateJson warns once of a change that its function does not return", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  const update = (change: (list: unknown[]) => unknown[] | void): Promise<string[]> =>
    warningsOf(() => kv.updateJson<unknown[]>("list", (list) => change(list!)));
  assertEquals(await update(() => {}), [], "the key is missing");
  await kv.put("list", '[ 1.0, 1e999, {"b": "\\u0041", "1": -0} ]');
  assertEquals(await update(() => {}), [], "another writer has formatted the value");
  assertEquals(await update((list) => list.fill(0)), [], "the change is returned");
  assertMatch((await update((list) => void list.push(1))).join(), /nothing was written; return the/);
  assertEquals(await update((list) => void list.push(list, 1n)), [], "once, and a cycle does not throw");
  assertEquals(await kv.get("list"), "[0,0,0]");
});

Deno.test("The JSON methods warn once of each built-in type that they store as {}", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  const empty = [{}, [], Object.create(null), new (class {})(), ...["", 1, true].map(Object)];
  const converted = [new Date(0), new URL("file:///a"), { [Symbol.toStringTag]: "Money", cents: 1 }];
  assertEquals(await warningsOf(() => kv.putJson("k", { empty, converted })), []);
  for (const value of [new URLSearchParams("a=b"), new FormData(), new Response(), [1].values()]) {
    assertEquals((await warningsOf(() => kv.putJson("k", [value, { value }]))).length, 1, String(value));
    assertEquals(await kv.get("k"), '[{},{"value":{}}]');
  }
  const warnings = await warningsOf(() => kv.updateJson("k", () => ({ sent: new Headers({ a: "b" }) })));
  assertMatch(warnings.join(), /the Headers in "sent" as \{\}.*Object.fromEntries/);
});

Deno.test("The error for a value that is not text names the method that takes it", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  const put = (value: unknown): Promise<unknown> => kv.put("k", value as string);
  for (const value of [{ a: 1 }, [1], 1, true]) {
    await assertRejects(() => put(value), QuartetError, "putJson");
  }
  for (const value of [new Uint8Array(1), Buffer.from("a"), new ArrayBuffer(1)]) {
    await assertRejects(() => put(value), QuartetError, "putBytes");
  }
  await assertRejects(() => kv.update("k", () => ({}) as string), QuartetError, "updateJson");
  for (const value of [undefined, "\ud800"]) {
    assertMatch((await assertRejects(() => put(value), QuartetError)).message, /well-formed string$/);
  }
  await put(new Date(0));
  assertEquals(await kv.get("k"), "1970-01-01T00:00:00.000Z");
});

Deno.test("A listing with an option of another store points to a recipe", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  const cases: [object, string][] = [
    [{ descending: true }, "reverse: true"],
    [{ offset: 10 }, "Paging"],
    [{ MATCH: "a*z" }, "Keys by pattern"],
  ];
  for (const [options, advice] of cases) {
    const { message } = await assertRejects(
      () => kv.scan({ prefix: "a", ...options, limit: 1 }).next(),
      QuartetError,
    );
    assertStringIncludes(message, advice);
    assertStringIncludes(manualPage("recipes")!, `# ${/see "(.*?)"/.exec(message)![1]}\n`);
    await assertRejects(() => kv.keys(options).next(), QuartetError, advice);
  }
});

Deno.test("The bounds of LevelDB point to after and before", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  for (const [name, meant] of Object.entries({ lt: "before", lte: "before", gt: "after", gte: "after" })) {
    await assertRejects(() => kv.count({ [name]: "a" }), QuartetError, `did you mean ${meant}?`);
  }
  for (const name of ["lte", "gte"]) {
    await assertRejects(() => kv.count({ [name]: "a" }), QuartetError, "excludes the bound itself");
  }
});
