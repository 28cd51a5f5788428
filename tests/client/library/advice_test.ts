/** What the library says when a program would lose data. @module */
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const SETUP = { replicas: 1, keyspace: { ledger: { keys: "text", mode: "strong" } } };

Deno.test("updateJson refuses a change that its function does not return", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  const update = (change: (list: unknown[]) => unknown): Promise<unknown> =>
    kv.updateJson("list", (list) => change(list as unknown[]));
  assertEquals(await update(() => {}), undefined, "the key is missing");
  // Another writer may format a value differently.
  await kv.put("list", '[ 1.0, 1e999, {"b": "\\u0041", "1": -0} ]');
  await update(() => {});
  await update((list) => list.fill(0));
  await assertRejects(() => update((list) => void list.push(1)), TypeError, "nothing was written");
  await assertRejects(() => update((list) => void list.push(list, 1n)), TypeError, "nothing was written");
  await assertRejects(() => update((list) => list.push(1)), TypeError, "returned 4");
  assertEquals(await kv.get("list"), "[0,0,0]");
  assertEquals(await update((list) => list.pop() === 0 ? null : list), undefined);
});

Deno.test("updateJson refuses the value of an assignment, and takes a copy of the changed argument", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  type User = { tags: string[] | null; boss: null };
  const update = (change: (user: User) => unknown): Promise<unknown> =>
    kv.updateJson("user", (user) => change(user as User));
  await kv.putJson("user", { tags: ["a"], boss: null });
  await assertRejects(() => update((user) => user.tags = ["x"]), TypeError, "nothing was written");
  await assertRejects(() => update((user) => user.tags = null), TypeError, "nothing was written");
  await update((user) => {
    user.tags!.push("b");
    return { ...user };
  });
  assertEquals(await kv.getJson("user"), { tags: ["a", "b"], boss: null });
  assertEquals(await update((user) => user.tags!.pop() === "b" ? null : user), undefined);
});

Deno.test("The JSON methods refuse an object whose content they would store as {}", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  const empty = [{}, [], Object.create(null), new (class {})(), ...["", 1, true].map(Object)];
  const converted = [new Date(0), new URL("file:///a"), { [Symbol.toStringTag]: "Money", cents: 1 }];
  await kv.putJson("kept", { empty, converted });
  const cents = new WeakMap<object, number>();
  const hidden = new (class {
    constructor() {
      cents.set(this, 1);
    }
    get cents(): number | undefined {
      return cents.get(this);
    }
  })();
  const cart = new (class {
    readonly #items = ["tea"];
    has(item: string): boolean {
      return this.#items.includes(item);
    }
  })();
  // A compiler for an older target turns a private field into a WeakMap.
  const compiled = new (class {
    add(amount: number): void {
      cents.set(this, amount);
    }
  })();
  const accented = new (class {
    #état = 1;
    next(): number {
      return this.#état++;
    }
  })();
  const builtIn = [new URLSearchParams("a=b"), new FormData(), new Response(), [1].values()];
  for (const value of [...builtIn, hidden, cart, compiled, accented]) {
    await assertRejects(() => kv.putJson("k", [{ value }]), TypeError, '"value"');
  }
  const withHeaders = (): object => ({ sent: new Headers({ a: "b" }) });
  await assertRejects(() => kv.updateJson("k", withHeaders), TypeError, "Object.fromEntries");
  assertEquals(await kv.get("k"), undefined);
});

Deno.test("putJson stores an ordinary instance that has no fields yet as {}", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  class Settings {
    declare tags?: string[];
    get isEmpty(): boolean {
      return this.tags === undefined;
    }
    get count(): number {
      return this.tags!.length;
    }
    add(tag: string): void {
      this.tags = this.#with(tag);
    }
    #with(tag: string): string[] {
      return [...this.tags ?? [], tag];
    }
  }
  await kv.putJson("k", [new Settings(), new (class extends Settings {})()]);
  assertEquals(await kv.get("k"), "[{},{}]");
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
