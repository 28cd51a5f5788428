/** Tests of `src/sim/world/sim_store.ts`, over the real engine on a simulated disk. @module */
import { assertEquals } from "@std/assert";
import type { ByteString } from "../../../src/base/bytes.ts";
import type { StoreWrite } from "../../../src/ports.ts";
import { mergeStored } from "../../../src/replica/merge.ts";
import { encodeCollect } from "../../../src/replica/tombstones/collect_record.ts";
import { EventQueue } from "../../../src/sim/world/event_queue.ts";
import { type Shown, SimStore } from "../../../src/sim/world/sim_store.ts";
import { encodeRecord } from "../../../src/versions/record.ts";
import { replaceMerge, StoreUnderTest } from "../../storage/tested_store.ts";

const KEY = "dmain/7" as ByteString;

/** A write of one version by r1, without a value for a delete. */
function version(stamp: number, value?: string): StoreWrite {
  return { key: KEY, value: encodeRecord([{ stamp, origin: "r1.e1", ...(value && { value }) }]) };
}

/** A store, and what it has reported. */
interface Opened {
  readonly store: SimStore;
  readonly reports: readonly string[];
  apply(write: StoreWrite): Promise<void>;
}

/** Opens a store. `shown`: the versions that earlier processes with its directory have reported. */
async function opened(merge = mergeStored, shown: Shown = new Map()): Promise<Opened> {
  const under = await StoreUnderTest.opened({ merge });
  const reports: string[] = [];
  const store = new SimStore({
    store: under.engine,
    queue: new EventQueue(),
    isAlive: () => true,
    shown,
    onRegression: (sentence) => reports.push(sentence),
    isLogged: (key) => key.startsWith("dstrong/"),
  });
  const apply = async (write: StoreWrite): Promise<void> => {
    store.apply([write], () => {});
    store.flush();
    await under.time.run();
  };
  return { store, reports, apply };
}

Deno.test("A copy that returns to an older version is reported, except in a strong keyspace", async () => {
  const { reports, apply } = await opened(replaceMerge);
  for (const stamp of [10, 20, 30]) await apply(version(stamp, "v"));
  assertEquals(reports, []);
  await apply(version(20, "v"));
  assertEquals(reports, ["a copy lost its latest version: it held r1.e1@30, and now r1.e1@20"]);
  const strong = "dstrong/7" as ByteString;
  for (const stamp of [30, 20]) await apply({ ...version(stamp, "v"), key: strong });
  assertEquals(reports.length, 1);
});

Deno.test("A version that a restart has lost is reported (H2)", async () => {
  const shown: Shown = new Map();
  const before = await opened(mergeStored, shown);
  await before.apply(version(10, "v"));
  before.store.judgeAll();
  assertEquals(before.reports, []);
  const after = await opened(mergeStored, shown);
  after.store.judgeAll();
  assertEquals(after.reports, ["a copy lost its latest version: it held r1.e1@10, and now nothing"]);
});

Deno.test("A tombstone may be gone after its collection (H14)", async () => {
  const { store, reports, apply } = await opened();
  await apply(version(10));
  await apply({ key: KEY, value: encodeCollect(10) });
  assertEquals([store.reader.get(KEY), reports], [undefined, []]);
});

Deno.test("The bytes that peek and replace return are spoiled by the next read, and the stored value is not", async () => {
  const { store, apply } = await opened();
  const { reader } = store;
  const { value } = version(10, "v");
  await apply(version(10, "v"));
  const other = "other" as ByteString;
  const range = { begin: other, end: `${other}!` as ByteString, countMax: 1, bytesMax: 1 };
  const snapshot = reader.snapshot();
  const nextUses = {
    get: () => reader.get(other),
    peek: () => reader.peek(other),
    scan: () => reader.scan(range),
    replace: () => reader.replace(other, undefined),
    removeRange: () => reader.removeRange(range),
    "get of a snapshot": () => snapshot.get(other),
    "scan of a snapshot": () => snapshot.scan(range),
    "end of the turn": () => store.flush(),
  };
  for (const lend of [() => reader.peek(KEY), () => reader.replace(KEY, value)]) {
    for (const [name, use] of Object.entries(nextUses)) {
      const lent = lend();
      assertEquals(lent, value, name);
      use();
      assertEquals(lent, new Uint8Array(value.length).fill(0xff), name);
    }
  }
});
