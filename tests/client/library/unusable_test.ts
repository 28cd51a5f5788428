/**
 * A selection or a condition that a call cannot use never counts as not given. Each row has a call, how the library
 * takes it, and the keys that it reaches. A listing reaches the keys that a cleanup loop would delete.
 * @module
 */
import { assertEquals, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

type Verdict = "refused" | "accepted";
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
  ...[{ key: NaN }, { prefix: NaN }, { prefix: null }, { prefix: "a/", after: NaN }].map((first) =>
    refused(first)
  ),
];

/** Second arguments that every method refuses for the prefix `a/`. */
const UNUSABLE_SECOND = [
  ...[...BARE, no, "a/2", ["a/1"], 0, true, null, new Map([["a/1", 1]]), new AbortController().signal],
  ...[{ prefix: "a/1" }, { keyspace: "bytes" }, { match: "*" }, { filter: no }, { limt: 1 }, { ttl: "1h" }],
  ...[7, NaN, null, new Date(1), Buffer.from("a/2"), no, "\ud800"].map((before) => ({ before })),
];

const SELECTING: Row[] = [
  ...UNUSABLE_FIRST,
  ...UNUSABLE_SECOND.map((second) => refused("a/", second)),
  ["accepted", ["a/", { prefix: "a/", after: undefined }], BOTH],
  ["accepted", ["a/", { prefix: undefined }], BOTH],
  ["accepted", ["", { prefix: "a/" }], BOTH],
  ["accepted", [inherited({ prefix: "a/" })], BOTH],
  ["accepted", [{ prefix: undefined }], ALL],
];

const LISTING: Row[] = [
  ...SELECTING,
  ...[{ key: "a/1" }, { after: no }, { prefix: "a/", after: 7 }].map((first) => refused(first)),
  refused({ after: "a/" }, { after: "a/1" }),
  refused("a/", { level: "QUORUM" }),
  ...[1.5, -1, "1"].map((limit) => refused("a/", { limit })),
  ["accepted", ["a/", inherited({ before: "a/2" })], "a/1"],
  ["accepted", ["", { after: 0 }], "7 255", "bytes"],
  ["refused", ["", { before: "seven" }], NONE, "bytes"],
  ["refused", [{}, { prefix: "7" }], NONE, "bytes"],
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
  | "register"
  | "queue";
type WithoutKeys = "session" | "sessionToken" | "drain" | "close" | typeof Symbol.asyncDispose;

const ROWS: Record<Exclude<keyof KvClient, ForOneKey | WithoutKeys>, readonly Row[]> = {
  keys: LISTING,
  scan: [...LISTING, refused("a/", { separator: "/" })],
  count: [...LISTING, refused("a/", { limit: 1 })],
  watch: [
    ...SELECTING,
    ...[{ key: no }, inherited({ before: "a/2" })].map((first) => refused(first)),
    ...[{ key: "a/1" }, { separator: "/" }, { onReset: true }].map((second) => refused("a/", second)),
    ...["now", 0, null, new Date(1)].map((after) => refused("a/", { after })),
  ],
  cache: [
    ...[...BARE, no, null, 7, { prefix: "a/" }].map((prefix) => refused(prefix)),
    ...UNUSABLE_SECOND.map((second) => refused("a/", second)),
    ["accepted", ["a/", { timeout_ms: 5000 }], BOTH],
  ],
  deletePrefix: [
    ...[...BARE, no, undefined, ""].map((prefix) => refused(prefix)),
    ...[...UNUSABLE_SECOND, { before: undefined }].map((second) => refused("a/", second)),
    ["accepted", ["a/", { timeout_ms: 5000 }], BOTH],
  ],
  deleteRange: [
    ...UNUSABLE_FIRST,
    ...[...UNUSABLE_SECOND, { timeout_ms: 5000 }].map((second) => refused({ prefix: "a/" }, second)),
    ["accepted", [{ prefix: "a/", before: "a/2" }], "a/1"],
    ["accepted", [inherited({ prefix: "a/", before: "a/2" })], "a/1"],
    refused({ prefix: "a/", after: "1" }),
    refused({ prefix: "a/", before: "b" }),
    ["accepted", [{ all: true }], ALL],
  ],
  // The rows empty the keyspace that the call returns.
  keyspace: [refused(no), refused(null), refused(undefined), ["accepted", ["ledger"], ALL]],
  delete: [refused(/a/), refused(no), refused("a/1", { if: no }), refused("a/1", { context: no })],
  cas: [
    ...[no, Symbol(), { value: no }, { value: "0", version: no }, ...BARE].map((test) =>
      refused("a/1", test, null)
    ),
    refused("a/1", { value: "0", unless: no }, null),
    refused("a/1", { key: "a/1", vaule: "0" }, null),
  ],
  transaction: [
    ...[no, [no], [{ key: "a/1", exists: true, value: no }], Promise.resolve([]), null]
      .map((conditions) => refused({ if: conditions, then: [DELETE] })),
    ...GUARDED.map((operation) => refused({ then: [operation] })),
    refused({ then: [{ toJSON: () => GUARDED[0] }] }),
    refused({ if: [{ key: "a/1", absent: true }], then: [DELETE], else: no }),
    refused({ then: [{ ...DELETE, provided: no }] }),
  ],
  batch: [
    ...GUARDED.map((operation) => refused([operation])),
    refused([{ ...GUARDED[0], toJSON: () => DELETE }]),
    refused([{ toJSON: () => DELETE }]),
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
  if (method === "cache") return [...(result as ReadonlyMap<string, string>).keys()].join(" ");
  if (method === "keyspace") await (result as KvClient).deleteRange({ all: true });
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
      let isRefused = false;
      const listed = await listedBy(cluster, kv, method, args).catch((error) => {
        assertEquals(error.code, "malformed_request", error.stack);
        isRefused = true;
      });
      const values = await Promise.all(KEYS[keyspace].map((key) => kv.get(key)));
      const written = KEYS[keyspace].filter((_, at) => values[at] !== "0").join(" ");
      assertEquals(
        [isRefused ? "refused" : "accepted", listed ?? written],
        [verdict, typeof listed === "number" ? reached.split(" ").length : reached],
        `${method} with ${Deno.inspect(args)}`,
      );
    }
  });
}

Deno.test("A condition that is a function is refused with a pointer to update", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  await assertRejects(() => kv.cas("k", no as never, "v"), QuartetError, "use update");
  await assertRejects(() => kv.transaction({ if: no } as never), QuartetError, "use update");
});
