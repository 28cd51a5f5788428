/**
 * A selection or a condition that a call cannot use never counts as not given. Each row has a call, how the library
 * takes it, and the keys that it reaches. A listing reaches the keys that a cleanup loop would delete.
 * @module
 */
import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { Buffer } from "node:buffer";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import type { BatchResult } from "../../../src/client/library/kv_types.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { forgetWarnings } from "../../../src/client/warning.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { warningsOf } from "../../harness/warnings.ts";

type Verdict = "refused" | "warned" | "accepted";
type Row = readonly [verdict: Verdict, args: readonly unknown[], reached: string, keyspace?: "bytes"];

const KEYSPACE = { ledger: { keys: "text", mode: "strong" }, bytes: { keys: "byte" } };
const KEYS = { ledger: ["a/1", "a/2", "b/1"], bytes: [0, 7, 255] };
const [ALL, BOTH, NONE] = ["a/1 a/2 b/1", "a/1 a/2", ""];

const no = (): boolean => false;
const inherited = (fields: object): object => Object.create(fields);
const refused = (...args: unknown[]): Row => ["refused", args, NONE];

/** In the place of a prefix or of options, these would look like an object without fields. */
const BARE = [/1$/, Promise.resolve("a/"), new Date(1), new Set(["a/1"]), new URLSearchParams("prefix=a/1")];

const UNUSABLE_FIRST: Row[] = [
  ...[...BARE, no, 7, ["a/"], Buffer.from("a/"), new URL("file:///a/")].map((first) => refused(first)),
  ...[no, Symbol(), 0, 7, /a/].map((prefix) => refused({ prefix })),
  refused({ prefix: "a/", before: no }),
  refused({ prefix: "a/", match: "*1" }),
];

/** Second arguments that every method refuses for the prefix `a/`. */
const EXCLUDING = [
  ...[...BARE, no, "a/2", "*1", ["a/1"], Date.UTC(2026, 0), new Map([["a/1", 1]])],
  ...[{ match: "*1" }, { MATCH: "*1" }, { pattern: /1$/ }, { match: ["a/*", "!a/2"] }],
  ...[{ prefix: "a/1" }, { keyspace: "bytes" }],
];

/** Bounds within the prefix `a/` that a listing cannot use. A watch has no bounds, and only warns. */
const BOUNDS = [
  ...[7, 0, new Date(1), Buffer.from("a/2"), no, "\ud800"].map((before) => ({ before })),
  inherited({ before: 7 }),
  ...["gt", "gte", "lt", "lte", "start", "end"].map((name) => ({ [name]: "a/1" })),
  { gt: Buffer.from("a/1") },
];

/** Names that no method has. A listing or a watch warns of them, and a delete refuses them. */
const FOREIGN = [
  ...[{ range: ["a/", "a/1"] }, { exclude: "a/*" }, { suffix: "a" }, { start_after: "a/1" }, {
    befor: "a/2",
  }],
  ...[{ regex: /1$/ }, { filter: no }, { delimiter: "/" }, { from: "web" }, { since: "2026" }, {
    maxAge: 60,
  }],
  ...[{ keepLast: 1 }, { dry: true }, { min: 2, max: 10 }, { offset: 1 }, { page: 2 }, { requestId: 7 }],
  ...[new URL("file:///list?page=1"), new URLSearchParams("from=web")],
  // The eight names pass unless they select keys within the prefix.
  ...[{ start: 0 }, { start: Date.UTC(2026, 0) }, { start: "today" }, { gte: "a/" }, { lt: "a/\xff" }, {
    end: "b",
  }],
  ...[{ gte: Buffer.from("a/"), lt: Buffer.from("a0") }, { match: "*" }, { match: ["a/*", "b/*"] }],
];

/** Second arguments of which every method only warns, because they exclude no key of the prefix `a/`. */
const HARMLESS = [
  ...[
    "a/",
    "utf8",
    new URL("file:///list"),
    0,
    3,
    "ONE",
    "*",
    [],
    true,
    /^a\//,
    new AbortController().signal,
  ],
  ...[null, "", false, NaN].map((blank) => ({ before: blank, start: blank, match: blank })),
  ...[new Map(), { where: {} }, { prefix: true }, { prefix: "a" }, { keyspace: "ledger" }],
  ...[{ before: Infinity }, { limit: -1 }],
];

const SELECTING: Row[] = [
  ...UNUSABLE_FIRST,
  ...EXCLUDING.map((second) => refused("a/", second)),
  ...[...FOREIGN, ...HARMLESS].map((second): Row => ["warned", ["a/", second], BOTH]),
  ["accepted", ["a/", "key of a map", new Map([["key of a map", "a/"]])], BOTH],
  ["accepted", ["a/", "p", new URLSearchParams("p=a/")], BOTH],
  refused("a/", "a/2", { timeout_ms: 5000 }),
  ["accepted", ["a/", new Request("http://localhost/")], BOTH],
  ["accepted", [inherited({ prefix: "a/", after: null })], BOTH],
  ["accepted", [{ prefix: undefined }], ALL],
  refused("", { prefix: "a/" }),
];

const LISTING: Row[] = [
  ...SELECTING,
  ...BOUNDS.map((second) => refused("a/", second)),
  refused({ key: "a/1" }),
  ["warned", ["a/", { key: "a/1" }], BOTH],
  refused("", { start: "b" }),
  ["warned", ["", { start: "0" }], ALL],
  ["warned", [{ before: "a/2" }, { end: "b" }], "a/1"],
  refused({ after: no }),
  ["warned", [{ prefix: "a/", after: NaN }], BOTH],
  refused({ prefix: "a/", after: new Date(1) }),
  refused("a/", { after: 7 }),
  refused({ after: "a/" }, { after: "a/1" }),
  ["warned", [{ after: "a/1" }, { after: "a/" }], "a/2 b/1"],
  ["accepted", ["a/", inherited({ before: "a/2" })], "a/1"],
  ["warned", ["a/", { after: NaN, cursor: "0" }], BOTH],
  ["warned", ["a/", { level: "QUORUM", after: "a/1" }], "a/2"],
  // Only the keyspace knows whether these exclude a key.
  refused("", { after: 7 }),
  refused("", { end: "1000" }),
  ["warned", ["", { after: 0, before: "a/2" }], "a/1"],
  ["warned", ["", { end: "1000" }], "0 7 255", "bytes"],
  ["warned", ["", { before: "\uffff" }], "0 7 255", "bytes"],
  ["accepted", ["", { after: 0 }], "7 255", "bytes"],
  ["refused", ["", { before: "seven" }], NONE, "bytes"],
  ["refused", [{}, { prefix: "7" }], NONE, "bytes"],
];

const PAGING: Row[] = [
  ...[{ limit: 1.5 }, { limit: "1 " }, { limit: 1, reverse: 1 }].map((second) => refused("a/", second)),
  ...[{ limt: 1 }, { take: 1 }, { cursor: "a/1" }].map((second): Row => ["warned", ["a/", second], BOTH]),
  ["warned", ["a/", { limit: 1, order: "desc" }], "a/1"],
  ["accepted", ["a/", { limit: "1" }], "a/1"],
  ["warned", [{ prefix: "a/", key: null }], BOTH],
];

const DELETE = { op: "delete", key: "a/1" };
const GUARDED = [{ ...DELETE, if: no }, { ...DELETE, expect: no }, { op: "increment", key: "a/1", by: no }];

/** These methods name one key, and take no condition. The compiler asks for the rows of all others. */
type ForOneKey =
  | `${"get" | "put"}${"" | "Json" | "Bytes"}`
  | "entry"
  | "read"
  | "expire"
  | "increment"
  | "lock"
  | "tryLock"
  | "withLock"
  | "keepAlive"
  | "register";
type WithoutKeys = "session" | "sessionToken" | "drain" | "close" | typeof Symbol.asyncDispose;

const ROWS: Record<Exclude<keyof KvClient, ForOneKey | WithoutKeys>, readonly Row[]> = {
  keys: [...LISTING, ...PAGING, ["warned", ["", { separator: "/" }], "0 7 255", "bytes"]],
  scan: [...LISTING, ...PAGING, refused("a/", { separator: "/" })],
  count: [...LISTING, ["warned", ["a/", { limit: 1, offset: 1 }], BOTH]],
  watch: [
    ...SELECTING,
    ...[{ key: no }, inherited({ before: "a/2" })].map((first) => refused(first)),
    ...[{ key: "a/1" }, { separator: "/" }, { after: "a/5 10:00:00" }].map((second) => refused("a/", second)),
    ...[...BOUNDS, { since: "now", from: "now", limit: 1 }].map((
      second,
    ): Row => ["warned", ["a/", second], BOTH]),
  ],
  deletePrefix: [
    ...[...BARE, no, undefined, ""].map((prefix) => refused(prefix)),
    ...[...EXCLUDING, ...BOUNDS, ...FOREIGN].map((second) => refused("a/", second)),
    ["warned", ["a/", new AbortController().signal], BOTH],
    ["accepted", ["a/", { timeout_ms: 5000 }], BOTH],
  ],
  deleteRange: [
    ...UNUSABLE_FIRST,
    ...[...EXCLUDING, ...BOUNDS, ...FOREIGN, { key: "a/1" }, { before: "a/2" }, { after: "a/1" }, {
      limit: 1,
    }, { dryRun: true }]
      .map((second) => refused({ prefix: "a/" }, second)),
    ...[...HARMLESS, { timeout_ms: 5000 }].map((second): Row => ["warned", [{ prefix: "a/" }, second], BOTH]),
    ["accepted", [{ prefix: "a/" }, 0, [{ prefix: "a/" }]], BOTH],
    ["refused", [{ after: 0 }, 10], NONE, "bytes"],
    refused({ prefix: "a/1" }, { after: "a/1" }),
    ["accepted", [{ prefix: "a/", before: "a/2" }], "a/1"],
    ["warned", [{ prefix: "a/", after: "1" }], BOTH],
    ["warned", [{ prefix: "a/", before: "2" }], NONE],
    ["accepted", [{ all: true }], ALL],
  ],
  // The rows empty the keyspace that the call returns.
  keyspace: [refused(no), refused(null), ["warned", [undefined], ALL], ["accepted", ["ledger"], ALL]],
  delete: [refused(/a/), refused(no), refused("a/1", { if: no }), refused("a/1", { context: no })],
  cas: [
    ...[no, Symbol(), { value: no }, { value: "0", version: no }, ...BARE].map((test) =>
      refused("a/1", test, null)
    ),
    ["accepted", ["a/1", { value: "0", describe: no }, null], "a/1"],
  ],
  transaction: [
    ...[no, [no], [{ key: "a/1", exists: true, value: no }], Promise.resolve([]), null]
      .map((conditions) => refused({ if: conditions, then: [DELETE] })),
    ...GUARDED.map((operation) => refused({ then: [operation] })),
    refused({ then: [{ toJSON: () => GUARDED[0] }] }),
    refused({ if: [{ key: "a/1", absent: true }], then: [DELETE], else: no }),
    ["accepted", [{ then: [{ ...DELETE, describe: no }] }], "a/1"],
  ],
  batch: [
    ...GUARDED.map((operation) => refused([operation])),
    refused([{ ...GUARDED[0], toJSON: () => DELETE }]),
    refused([DELETE], { if: no }),
  ],
  update: [refused("a/1", () => null, { if: no })],
  updateJson: [refused("a/1", () => null, { if: no })],
  resolve: [refused("a/1", () => null, { if: no })],
};

/** Makes the call. Resolves to the keys that it has listed, or to their number, and for a write to undefined. */
async function listedBy(
  cluster: SimCluster,
  kv: KvClient,
  method: string,
  args: readonly unknown[],
): Promise<unknown> {
  const call = (): unknown => Reflect.apply(Reflect.get(kv, method), kv, args);
  if (method === "count") return await call();
  if (method === "keys" || method === "scan") return await keysIn(call() as AsyncIterable<string>);
  if (method === "watch") return await keysSeenBy(cluster, kv, call() as ReturnType<KvClient["watch"]>);
  const result = await call();
  if (method === "keyspace") await (result as KvClient).deleteRange({ all: true });
  const error = method === "batch" && (result as BatchResult[])[0]!.error;
  if (error) throw error;
}

async function keysIn(listing: AsyncIterable<string | { key: string }>): Promise<string> {
  return (await Array.fromAsync(listing, (each) => typeof each === "object" ? each.key : each)).join(" ");
}

async function keysSeenBy(
  cluster: SimCluster,
  kv: KvClient,
  watch: ReturnType<KvClient["watch"]>,
): Promise<string> {
  const seen = keysIn(watch as AsyncIterable<{ key: string }>);
  seen.catch(() => {});
  await cluster.advance(20);
  for (const key of KEYS.ledger) await kv.put(key, "0");
  await cluster.advance(20);
  await watch.return();
  return await seen;
}

/** Includes the warnings that this process has given before, and lets later tests see them again. */
function allWarningsOf(body: () => unknown): Promise<string[]> {
  forgetWarnings();
  return warningsOf(body).finally(forgetWarnings);
}

function start(): Promise<SimCluster> {
  return SimCluster.start({ replicas: 1, keyspace: KEYSPACE });
}

for (const [method, rows] of Object.entries(ROWS)) {
  Deno.test(`${method} reaches no key beyond what was asked`, async () => {
    await using cluster = await start();
    const client = await cluster.connect();
    for (const [verdict, args, reached, keyspace = "ledger"] of rows) {
      const kv = client.keyspace(keyspace);
      await Promise.all(KEYS[keyspace].map((key) => kv.put(key, "0")));
      let [listed, isRefused]: [unknown, boolean] = [undefined, false];
      const warnings = await allWarningsOf(async () => {
        listed = await listedBy(cluster, kv, method, args).catch((error) => {
          assertEquals(error.code, "malformed_request", error.stack);
          isRefused = true;
        });
      });
      const values = await Promise.all(KEYS[keyspace].map((key) => kv.get(key)));
      const written = KEYS[keyspace].filter((_, at) => values[at] !== "0").join(" ");
      assertEquals(
        [isRefused ? "refused" : warnings.length > 0 ? "warned" : "accepted", listed ?? written],
        [verdict, typeof listed === "number" ? reached.split(" ").length : reached],
        `${method} with ${Deno.inspect(args)}`,
      );
    }
  });
}

Deno.test("The option keyspace of a listing must name the keyspace that a client without one uses", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  await kv.put("a/1", "0");
  await allWarningsOf(async () => {
    assertEquals(await kv.count("a/", { keyspace: "ledger" } as object), 1);
    await assertRejects(() => kv.count("a/", { keyspace: "bytes" } as object), QuartetError, "keyspace");
  });
});

Deno.test("A condition that is a function is refused with a pointer to update", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  await assertRejects(() => kv.cas("k", no as never, "v"), QuartetError, "use update");
  await assertRejects(() => kv.transaction({ if: no } as never), QuartetError, "use update");
});

Deno.test("A watch that cannot use its cursor warns, and begins with the current values", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  await kv.put("a/1", "0");
  const { cursor } = (await firstOf({ after: "0" }))!;
  async function firstOf(second: unknown): Promise<{ key: string; cursor?: string } | undefined> {
    const watch = kv.watch("a/", second as object);
    const first = watch.next();
    await cluster.advance(50);
    await watch.return();
    return (await first).value ?? undefined;
  }
  const likeNumber = "12.1234567890123e45\n";
  const unusable = [0, `${cursor}\n`, likeNumber, Buffer.from(cursor!), Promise.resolve(cursor), no]
    .map((after) => ({ after }));
  for (const second of [...unusable, { cursor }, cursor]) {
    const warnings = await allWarningsOf(async () => assertEquals((await firstOf(second))?.key, "a/1"));
    assertStringIncludes(warnings.join(), "begins with the current values");
  }
  const date = new Date(Date.UTC(2026, 0));
  const times = [date, date.getTime(), date.toISOString(), date.toUTCString(), "2026-01-01", "5m", "-30s"];
  for (const after of [null, "", false, NaN, "now", ...times]) {
    await allWarningsOf(async () => assertEquals(await firstOf({ after }), undefined));
  }
  for (const second of [{ since: "2026-01-01T00:00:00Z" }, { since: "5m" }, { since: 42 }, { cursor: 0 }]) {
    await allWarningsOf(async () => assertEquals(await firstOf(second), undefined));
  }
});

Deno.test("A watch refuses NaN in its first argument, instead of watching more keys or skipping changes", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  for (const first of [{ key: NaN }, { prefix: NaN, after: "0" }, { prefix: "a/", after: NaN }]) {
    const watch = kv.watch(first as object);
    const code = watch.next().then(() => "none", (error: QuartetError) => error.code);
    await cluster.advance(50);
    await watch.return();
    assertEquals(await code, "malformed_request");
  }
});

Deno.test("The advice for an unknown option names only options of that method", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const warnings = await allWarningsOf(async () => {
    await kv.count("a/", { from: "web", limt: 1, ex: 1 } as object);
  });
  const advice = "has no effect; count takes timeout_ms, signal, level, prefix, after, before, separator";
  assertEquals(warnings, ["from", "limt", "ex"].map((name) => `count: ${name} ${advice}`));
});
