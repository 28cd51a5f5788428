/**
 * The steps of `package_test.ts` that use the package beside others: Express, Keyv, TypeScript, jest and vitest. No other
 * test fetches those.
 * @module
 */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { cpSync } from "node:fs";
import { connect } from "../../src/client/library/exports.ts";
import { manualPage } from "../../src/manual/manual.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { RealCluster } from "../../src/testing/real_cluster.ts";
import { releasedEntries } from "../sim/adapters/released_entries.ts";
import { run } from "./package_folder.ts";

/** The official test suite of Keyv is for version 5. */
const PACKAGES = [
  ...["express@5.3.0", "express-session@1.19.0", "express-rate-limit@8.7.6"],
  ...["keyv@5.6.0", "keyv6@npm:keyv@6.3.0", "@keyv/test-suite@2.1.2", "vitest@5.1.2"],
  ...["keyv45@npm:keyv@4.5.4", "keyv50@npm:keyv@5.0.0", "rate-limit7@npm:express-rate-limit@7.5.1"],
  ...["jest@30.5.2", "jest-environment-jsdom@30.5.2", "typescript@7.1.2", "@types/express-session@1.19.0"],
];

const TYPED = `
import { rateLimit } from "express-rate-limit";
import session from "express-session";
import Keyv from "keyv";
import { Keyv as Keyv6 } from "keyv6";
import { type Change, connect, type Entry, type KeysOptions, type KvClient } from "quartet-kv";
import { RateLimitStore } from "quartet-kv/express-rate-limit";
import { createSessionStore } from "quartet-kv/express-session";
import { KeyvStore } from "quartet-kv/keyv";
import { SimCluster } from "quartet-kv/testing";

const client = await connect({ addresses: "a:1,b:2", lazy: true });
for await (const key of client.keys("user/", { limit: 1 })) key.slice(5);
for await (const { key } of client.scan({ prefix: "user/" })) key.slice(5);
for await (const { key } of client.watch("user/", { signal: AbortSignal.timeout(1) })) key.slice(5);
// @ts-expect-error Without a prefix, a key may be a number.
for await (const key of client.keys()) key.slice(5);
// @ts-expect-error A misspelt option is still found.
client.keys({ prefix: "user/", limt: 1 });
export const listings = (either: string | KeysOptions) => [client.keys(either), client.count(either)];
export const counts: Promise<number>[] = ["a", "b"].map(client.count.bind(client));
export const entries: AsyncIterable<Entry> = client.scan("a");
export const changes: AsyncIterable<Change> = client.watch("a");
export const wrapped: KvClient = Object.freeze(client);
session({ store: createSessionStore(session, { client }), secret: "s" });
rateLimit({ store: new RateLimitStore({ client }) });
new Keyv({ store: new KeyvStore({ client }) });
new Keyv6({ store: new KeyvStore({ client }) });
await SimCluster.start({ seed: 1 });
`;

/** The fake timers are on before the package loads. `copy` is a second installation. */
const JEST = `
/** @jest-environment jsdom */
jest.useFakeTimers({ now: 0 });
const { connect, QuartetError } = require("quartet-kv");
const { RealCluster, SimCluster } = require("quartet-kv/testing");

test("a simulated cluster runs, and its errors are those of any copy of the package", async () => {
  const cluster = await SimCluster.start({ replicas: 1 });
  const kv = await cluster.connect();
  await kv.put(7, "é");
  expect(await kv.get(7)).toBe("é");
  const other = require("./node_modules/copy").QuartetError;
  expect(other).not.toBe(QuartetError);
  await expect(kv.get("no byte")).rejects.toBeInstanceOf(other);
  expect(new Error("no") instanceof other).toBe(false);
  await cluster.stop();
});

test("a client reaches a real cluster, and its time limits pass", async () => {
  const cluster = await RealCluster.start({ replicas: 1 });
  const kv = await connect({ addresses: cluster.addresses, timeout_ms: 30000 });
  await kv.put(7, "é");
  expect(await kv.get(7)).toBe("é");
  await cluster.stop();
  kv.close();
  const lazy = await connect({ addresses: "localhost:" + cluster.addresses[0].split(":")[1], lazy: true });
  await expect(lazy.get(7, { timeout_ms: 300 })).rejects.toBeInstanceOf(QuartetError);
  lazy.close();
  expect(jest.getTimerCount()).toBe(0);
});
`;

const VITEST = `
import suite, { keyvIteratorTests } from "@keyv/test-suite";
import session from "express-session";
import Keyv from "keyv";
import Keyv45 from "keyv45";
import { Keyv as Keyv6, KeyvBridgeAdapter } from "keyv6";
import { rateLimit } from "express-rate-limit";
import { rateLimit as rateLimit7 } from "rate-limit7";
import { createRequire } from "node:module";
import { promisify } from "node:util";
import * as vitest from "vitest";
const { afterAll, describe, expect, it, vi } = vitest;
// vitest cannot import this version.
const Keyv50 = createRequire(import.meta.url)("keyv50");

vi.useFakeTimers();
const { connect } = await import("quartet-kv");
const { SimCluster } = await import("quartet-kv/testing");
const { RateLimitStore } = await import("quartet-kv/express-rate-limit");
const { createSessionStore } = await import("quartet-kv/express-session");
const { KeyvStore } = await import("quartet-kv/keyv");
const simulated = await SimCluster.start({ replicas: 1, keyspace: { ledger: { keys: "text", mode: "strong" } } });
vi.useRealTimers();
const real = await connect({ addresses: ADDRESSES, timeout_ms: 30000 });
afterAll(() => (real.close(), simulated.stop()));

describe.each(["ledger", "items"])("Keyv in %s", (name) => {
  const store = () => new KeyvStore({ client: real.keyspace(name) });
  suite(vitest, Keyv, store);
  // One of these tests gives the same store to two instances, which the store refuses. So give each its own.
  class WithOwnStore extends Keyv {
    constructor(options) {
      super({ ...options, store: store() });
    }
  }
  keyvIteratorTests(vitest, WithOwnStore, store);

  it.each([["4.5", Keyv45], ["5.0", Keyv50]])("Keyv %s stores, iterates and clears", async (namespace, Early) => {
    const cache = new Early({ store: store(), namespace });
    await cache.set("k", 1, 60000);
    const entries = [];
    for await (const entry of cache.iterator()) entries.push(entry);
    expect([entries, await cache.get(["k", "l"])]).toEqual([[["k", 1]], [1, undefined]]);
    await cache.clear();
    expect(await cache.has("k")).toBe(false);
  });

  it("Keyv 6 keeps namespaces apart, and knows what it has deleted", async () => {
    const [a, b] = ["a", "b"].map((namespace) => new Keyv6({ store: store(), namespace }));
    await Promise.all([a.set("k", 1, 60000), a.set("l", 2), b.set("k", 3)]);
    expect(await a.deleteMany(["l", "m"])).toEqual([true, false]);
    await a.clear();
    expect([await a.get("k"), await b.get("k")]).toEqual([undefined, 3]);
    b.namespace = "c";
    const plain = new Keyv6({ store: store() });
    await Promise.all([b.set("k", 4), plain.set("ip::1", 5)]);
    await plain.clear();
    expect([await b.get("k"), await plain.get("ip::1")]).toEqual([4, undefined]);
  });

  it.each([[4, Keyv45], [5, Keyv], [6, Keyv6]])("Keyv %i needs its own store, and drops an outdated value", async (_, Any) => {
    const own = store();
    const cache = new Any({ store: own, namespace: "large" });
    cache.on("error", () => {});
    expect(() => new Any({ store: own, namespace: "other" })).toThrow("its own KeyvStore");
    await cache.set("k", "old");
    await cache.set("k", "x".repeat(1100000)).catch(() => {});
    expect(await cache.get("k")).toBe(undefined);
  });

  it("Keyv 6 uses another separator through a bridge of its own", async () => {
    const bridge = new KeyvBridgeAdapter(store(), { namespaceSeparator: ":" });
    await new Keyv6({ store: bridge, namespace: "colon" }).set("k", 1);
    expect(await real.keyspace(name).getJson("keyv//colon:k")).toEqual({ value: 1 });
  });
});

it.each([[5, Keyv], [6, Keyv6]])("Keyv %i reads what 0.5.0 stored, and clears one namespace", async (major, Any) => {
  const client = real.keyspace("ledger");
  const prefix = \`released\${major}/\`;
  for (const { key, value, ttl_ms } of RELEASED) await client.put(prefix + key, value, { ttl_ms });
  const open = (options) => new Any({ store: new KeyvStore({ client, prefix: prefix + "keyv/" }), ...options });
  const [plain, users, odd] = [{}, { namespace: "users" }, { namespace: "a/b c" }].map(open);
  const values = [...await plain.get(["home", "ip::1"]), ...await users.get(["1", "2"]), await odd.get("k")];
  expect(values).toEqual(["home", "ip", "ann", "bob", "odd"].map((text) => \`\${text} \${major}\`));
  expect(await plain.setMany([{ key: "ip::1", value: 1 }, { key: "ip::2", value: 2 }])).toEqual([true, true]);
  const keys = [];
  for await (const [key] of plain.iterator()) keys.push(key);
  expect(keys).toEqual(["home", "ip::1", "ip::2"]);
  await plain.clear();
  expect([await plain.hasMany(keys), await users.has("1")]).toEqual([[false, false, false], true]);
  await users.clear();
  expect([await users.has("1"), await odd.has("k")]).toEqual([false, true]);
});

it("express-rate-limit 7 counts its hits in the store", async () => {
  const store = new RateLimitStore({ client: real.keyspace("ledger"), prefix: "seven/" });
  const limiter = rateLimit7({ store, keyGenerator: () => "ann", validate: false });
  await new Promise((resolve) => limiter({}, { setHeader() {} }, resolve));
  expect((await store.get("ann")).totalHits).toBe(1);
});

it.each([[7, rateLimit7], [8, rateLimit]])("express-rate-limit %i keeps the counters of different limiters apart", async (_, any) => {
  const client = await simulated.connect();
  const open = (terms) => any({ store: new RateLimitStore({ client }), keyGenerator: () => "eve", validate: false, ...terms });
  const limiters = [open({ windowMs: 1000 }), open({ windowMs: 900000 })];
  for (const limiter of limiters) await new Promise((resolve) => limiter({}, { setHeader() {} }, resolve));
  for (const limiter of limiters) expect((await limiter.getKey("eve")).totalHits).toBe(1);
  for (const limiter of limiters) await limiter.resetKey("eve");
});

it("a window of the limiter keeps its end, and a late decrement leaves nothing", async () => {
  const client = await simulated.connect();
  const store = new RateLimitStore({ client });
  store.init({ windowMs: 5000 });
  const { resetTime } = await store.increment("ann");
  await simulated.advance(1000);
  expect(await store.increment("ann")).toEqual({ totalHits: 2, resetTime: new Date(+resetTime) });
  for (let i = 0; i < 3; i++) await store.decrement("ann");
  expect(await store.get("ann")).toEqual({ totalHits: 0, resetTime });
  await simulated.advance(5000);
  await store.decrement("ann");
  expect(await client.count("rate/")).toBe(0);
});

it("a session lives on when it is touched, unless it was destroyed", async () => {
  const store = createSessionStore(session, { client: await simulated.connect(), ttl_ms: 5000 });
  const call = (name, ...args) => promisify(store[name])(...args);
  for (const id of ["idle", "used", "ended"]) await call("set", id, { cookie: {}, user: id });
  await call("destroy", "ended");
  await simulated.advance(3000);
  for (const id of ["used", "ended"]) await call("touch", id, { cookie: {} });
  await simulated.advance(3000);
  expect(await call("all")).toEqual([{ cookie: {}, user: "used", id: "used" }]);
  expect(await call("get", "idle")).toBe(null);
  const inRequest = await promisify(store.load).call(store, "used");
  await call("destroy", "used");
  await promisify(inRequest.save).call(inRequest);
  expect(await call("get", "used")).toBe(null);
});
`;

/** `folder` has the package as its only dependency. */
export async function useInApplication(t: Deno.TestContext, folder: string): Promise<void> {
  const save = (name: string, text: string): void => Deno.writeTextFileSync(join(folder, name), text);
  const flags = ["--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline"];
  await run(folder, "npm", "install", ...flags, ...PACKAGES);
  cpSync(join(folder, "made"), join(folder, "node_modules/copy"), { recursive: true });
  await using cluster = await RealCluster.start({
    replicas: 3,
    keyspace: { ledger: { keys: "text", mode: "strong" }, items: { keys: "text" } },
  });

  await t.step("a program with the adapters passes tsc --strict", async () => {
    save("typed.mts", TYPED);
    await run(folder, "npx", "tsc", "--strict", "--noEmit", "--module", "nodenext", "typed.mts");
  });
  await t.step("the package works under jest, with jsdom and fake timers", async () => {
    save("page.test.js", JEST);
    await run(folder, "npx", "jest", "--transform={}", "--testTimeout=120000", "page.test.js");
  });
  await t.step("the adapters pass their tests, and Keyv's own, under vitest", async () => {
    const program = VITEST.replace("ADDRESSES", JSON.stringify(cluster.addresses));
    save("stores.test.mjs", program.replace("RELEASED", JSON.stringify(releasedEntries())));
    // Some tests of Keyv's suite expect a write and a read within a second.
    await run(folder, "npx", "vitest", "run", "--testTimeout=60000", "--retry=3", "stores.test.mjs");
  });
  await t.step("the manual's service loses no session or count in a rolling restart", async () => {
    save("shop.mjs", /^\/\/ shop\.mjs[^]*?(?=^```$)/m.exec(manualPage("frameworks")!)![0]);
    await visitDuringRestarts(folder, cluster);
  });
  await t.step("the manual's service does not start with an eventual keyspace", async () => {
    save("eventual.mjs", Deno.readTextFileSync(join(folder, "shop.mjs")).replace('"ledger"', '"items"'));
    const env = { REPLICAS: cluster.addresses.join(), PORT: "0" };
    const signal = AbortSignal.timeout(60_000);
    const { stderr } = await new Deno.Command("node", { args: ["eventual.mjs"], cwd: folder, env, signal })
      .output();
    assertStringIncludes(new TextDecoder().decode(stderr), "needs a strong keyspace");
  });
  for (const signal of ["SIGTERM", "SIGINT"] as const) {
    await t.step(
      `the manual's service stops on ${signal} with busy connections, and answers what it began`,
      () => stopUnderLoad(folder, cluster, signal),
    );
  }
}

function startService(folder: string, cluster: RealCluster): { url: string; process: Deno.ChildProcess } {
  const listener = Deno.listen({ port: 0 });
  const url = `http://127.0.0.1:${listener.addr.port}/`;
  const env = { REPLICAS: cluster.addresses.join(), PORT: String(listener.addr.port) };
  listener.close();
  return { url, process: new Deno.Command("node", { args: ["shop.mjs"], cwd: folder, env }).spawn() };
}

/** Like a proxy, eight connections send one request after the other, and a spare one sends nothing. */
async function stopUnderLoad(folder: string, cluster: RealCluster, signal: Deno.Signal): Promise<void> {
  const { url, process } = startService(folder, cluster);
  await using service = process;
  const first = await eventually(() => fetch(url), { withinMs: 60_000, what: "the service answers" });
  const hitsBefore: number = (await first.json()).hits;
  using _spare = await Deno.connect({ hostname: "127.0.0.1", port: Number(new URL(url).port) });
  let answered = 0;
  const keepBusy = async (): Promise<void> => {
    while (answered < 1000) {
      const response = await fetch(url).catch(() => undefined);
      if (response === undefined) return;
      assertEquals(response.status, 200, await response.text());
      if (++answered === 100) service.kill(signal);
    }
  };
  await Promise.all(Array.from({ length: 8 }, keepBusy));
  assert(answered < 1000, `the service goes on after ${signal}`);
  const timer = setTimeout(() => service.kill("SIGKILL"), 60_000);
  assertEquals((await service.status.finally(() => clearTimeout(timer))).code, 0, "the service exits");
  // The rate limiter has counted every request that the service began.
  await using kv = await connect({ addresses: [...cluster.addresses], keyspace: "ledger" });
  const counters = await Array.fromAsync(kv.scan("rate/"), ({ value }) => Number(value));
  assertEquals(counters, [hitsBefore + answered]);
}

async function visitDuringRestarts(folder: string, cluster: RealCluster): Promise<void> {
  const { url, process } = startService(folder, cluster);
  await using service = process;
  const first = await eventually(() => fetch(url), { withinMs: 60_000, what: "the service answers" });
  const headers = { cookie: first.headers.getSetCookie()[0]!.split(";")[0]! };
  let count = (await first.json()).visits;
  const visit = async (): Promise<void> => {
    const { visits, hits } = await (await fetch(url, { headers })).json();
    assertEquals([visits, hits], [++count, count]);
  };
  for (const id of cluster.ids) {
    let isOver = false;
    const restart = killAndRestart(cluster, id).finally(() => isOver = true);
    while (!isOver) await Promise.all([visit(), new Promise((resolve) => setTimeout(resolve, 50))]);
    await restart;
  }
  await visit();
  service.kill("SIGTERM");
  assertEquals((await service.status).code, 0);
}

async function killAndRestart(cluster: RealCluster, id: string): Promise<void> {
  await cluster.kill(id);
  await cluster.restart(id);
  await cluster.assertConverged({ withinMs: 60_000 });
}
