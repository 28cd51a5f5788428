/** Tests of `src/replica/merge.ts` on a real store. @module */
import { assert, assertEquals } from "@std/assert";
import { utf8ByteString } from "../../src/base/bytes.ts";
import { type ClusterConfig, parseClusterConfig } from "../../src/config/cluster.ts";
import { keysWrite } from "../../src/placement/key_kinds.ts";
import { dataKey } from "../../src/placement/store_keys.ts";
import type { Merge } from "../../src/ports.ts";
import { mergeOf } from "../../src/replica/merge.ts";
import { SimCluster } from "../../src/sim/sim_cluster.ts";
import { decodeRecord, encodeRecord } from "../../src/versions/record.ts";
import type { Version } from "../../src/versions/version.ts";
import { StoreUnderTest } from "../storage/tested_store.ts";

const MAIN = { main: { keys: "text" } };
const CARTS = dataKey("carts", utf8ByteString("k"));
const ONE: Version = { stamp: 1, origin: "r1.e1", value: "one" };
const TWO: Version = { stamp: 2, origin: "r2.e2", value: "two" };

function configOf(keyspace: Readonly<Record<string, unknown>>): ClusterConfig {
  const replica = [{ id: "r1", address: "127.0.0.1:7411" }];
  const parsed = parseClusterConfig({ cluster: "lab", default_keyspace: "main", replica, keyspace });
  assert(parsed.ok);
  return parsed.value;
}

/**
 * The versions of a key of the keyspace `carts` after these writes and a power failure, if the next start
 * declares the keyspaces `next`.
 */
async function afterRestart(
  carts: Readonly<Record<string, unknown>>,
  values: readonly Uint8Array[],
  next: Readonly<Record<string, unknown>>,
): Promise<readonly Version[]> {
  const before = configOf({ ...MAIN, carts });
  let merge: Merge = mergeOf(before);
  const store = await StoreUnderTest.opened({ merge: (...given) => merge(...given) });
  store.submit(keysWrite(undefined, before)!);
  for (const value of values) store.submit({ key: CARTS, value });
  await store.time.run();
  merge = mergeOf(configOf(next));
  await store.powerCut();
  const held = store.engine.reader.get(CARTS);
  return held === undefined ? [] : decodeRecord(held);
}

Deno.test("A start without a keyspace that has siblings keeps the siblings in the log", async () => {
  const carts = { keys: "text", siblings: true };
  const values = [encodeRecord([ONE]), encodeRecord([TWO])];
  assertEquals(await afterRestart(carts, values, MAIN), [TWO, ONE]);
});

Deno.test("A start that is refused because siblings were turned off keeps the siblings in the log", async () => {
  const carts = { keys: "text", siblings: true };
  const values = [encodeRecord([ONE]), encodeRecord([TWO])];
  const next = { ...MAIN, carts: { keys: "text" } };
  assertEquals(await afterRestart(carts, values, next), [TWO, ONE]);
});

Deno.test("A start without a strong keyspace reads the deletes in its log", async () => {
  const carts = { keys: "text", mode: "strong" };
  const values = [encodeRecord([ONE]), new Uint8Array()];
  assertEquals(await afterRestart(carts, values, MAIN), []);
});

Deno.test("Siblings in the log stay if their keyspace was recorded after other data", async () => {
  const before = configOf({ ...MAIN, carts: { keys: "text", siblings: true } });
  let merge: Merge = mergeOf(before);
  const store = await StoreUnderTest.opened({ merge: (...given) => merge(...given) });
  store.submit(keysWrite(undefined, configOf(MAIN))!);
  store.submit({ key: dataKey("main", utf8ByteString("k")), value: encodeRecord([ONE]) });
  store.submit(keysWrite(undefined, before)!);
  for (const version of [ONE, TWO]) store.submit({ key: CARTS, value: encodeRecord([version]) });
  await store.time.run();
  merge = mergeOf(configOf(MAIN));
  await store.powerCut();
  assertEquals(decodeRecord(store.engine.reader.get(CARTS)!), [TWO, ONE]);
});

Deno.test("H16: a tombstone in the log survives a restart, and still wins over an older copy", async () => {
  const main = { keys: "text", anti_entropy: false, hinted_handoff: false };
  await using cluster = await SimCluster.start({ replicas: 2, keyspace: { main } });
  await cluster.put("k", "old", { level: "ALL" });
  cluster.partition(["r2"]);
  await cluster.request({ op: "delete", key: "k", level: "ONE" }, { through: "r1" });
  cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 10 });
  await cluster.advance(100);
  cluster.heal();
  await cluster.advance(2000);
  assertEquals(await cluster.get("k", { level: "ALL" }), undefined);
});
