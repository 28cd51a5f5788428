/** Tests of `src/storage/recovery/mending.ts`. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { type ByteString, decodeText, encodeText } from "../../src/base/bytes.ts";
import { Random } from "../../src/base/random.ts";
import { type Derivation, DiskFullError, type KeyRange, type StoreReader } from "../../src/ports.ts";
import { CorruptionError } from "../../src/storage/corruption.ts";
import { writeTables } from "../../src/storage/levels/write_tables.ts";
import { writeManifest } from "../../src/storage/manifest.ts";
import { Table } from "../../src/storage/table/table.ts";
import { key, type SetUp, StoreUnderTest, write } from "./tested_store.ts";

const KEY_COUNT = 200;

/** A stopped store with tables in several levels, and all versions of each key, the last one last. */
async function written(
  seed: number,
  setUp: SetUp = {},
): Promise<{ store: StoreUnderTest; versions: Map<string, string[]> }> {
  const random = new Random(seed);
  const store = await StoreUnderTest.opened({ seed, memoryBytes: 16 * 1024, ...setUp });
  const versions = new Map<string, string[]>();
  for (let i = 0; i < 500; i++) {
    const name = `k${String(random.below(KEY_COUNT)).padStart(3, "0")}`;
    const value = random.chance(100) ? "" : `${i}.`.repeat(random.pick([1, 10, 60]));
    versions.set(name, [...versions.get(name) ?? [], value]);
    await store.put(name, value);
  }
  await store.close();
  return { store, versions };
}

/** The tables of each level. */
function tablesOf({ disk }: StoreUnderTest): string[][] {
  const { tables } = JSON.parse(new TextDecoder().decode(disk.peek("manifest")).split("\n")[1]!);
  return tables.map((level: number[]) => level.map((table) => `table-${table}`));
}

/** Counts all other entries. Only a save together with a table stores the count. */
function deriveCount(): Derivation & { count: number } {
  const own = key("count");
  let store: StoreReader;
  let isCounted = true;
  const derivation = {
    count: 0,
    isOwn: (name: ByteString) => name === own,
    onOpened: (opened: StoreReader, { isWhole }: { readonly isWhole: boolean }) => {
      store = opened;
      isCounted = isWhole;
      derivation.count = Number(decodeText(store.get(own) ?? new Uint8Array()));
    },
    onChanged: (_key: ByteString, old: Uint8Array | undefined, held: Uint8Array | undefined) => {
      derivation.count += Number(held !== undefined) - Number(old !== undefined);
    },
    rebuild: () => {
      const all = {
        begin: `${own}\0` as ByteString,
        end: key("\x7f"),
        countMax: Infinity,
        bytesMax: Infinity,
      };
      if (!isCounted) derivation.count = store.scan(all).entries.length;
      return [];
    },
    saved: () => ({
      range: { begin: own, end: `${own}\0` as ByteString },
      entries: [write("count", String(derivation.count))],
    }),
  };
  return derivation;
}

/** A copy of the disk, for an engine with other options. */
async function copyOf(store: StoreUnderTest, setUp: SetUp): Promise<StoreUnderTest> {
  const copy = new StoreUnderTest(setUp);
  for (const name of store.disk.names()) (await copy.disk.open(name)).write(store.disk.peek(name), 0);
  return copy;
}

Deno.test("a damaged table loses only its damaged blocks, and no older value comes back", async () => {
  let lostCount = 0;
  let wholeCount = 0;
  for (let seed = 0; seed < 40; seed++) {
    const { store, versions } = await written(seed);
    const { random } = store;
    const file = random.pick(store.disk.names().filter((name) => name.startsWith("table-")));
    const offset = random.below(store.disk.peek(file).length);
    if (random.chance(800)) store.disk.flipBit(file, offset, random.below(8));
    else store.disk.truncate(file, offset);
    const lost: KeyRange[] = [];
    const copy = await copyOf(store, {
      seed,
      damaged: [file],
      onLost: (ranges) => {
        lost.push(...ranges);
        return [];
      },
    });
    await copy.open();
    const held = new Map(copy.all());
    for (const [name, all] of versions) {
      const isLost = lost.some(({ begin, end }) => name >= begin && name < end);
      const value = held.get(name) ?? "";
      assert(
        value === all.at(-1) || isLost && value === "",
        `seed ${seed}: ${name} is "${value}", of ${all}`,
      );
      if (value !== all.at(-1)) lostCount++;
    }
    if (lost.length === 0) wholeCount++;
    assert(copy.disk.names().includes(file.replace("table", "damaged")) && !copy.disk.names().includes(file));
    await copy.powerCut();
    assertEquals(new Map(copy.all()), held, `seed ${seed}, after a power cut`);
    assertEquals(copy.halts, []);
  }
  assert(lostCount > 40 && wholeCount > 0, `${lostCount} keys lost, ${wholeCount} tables without a loss`);
});

/** A stopped store with one table of several blocks. Each key is the direct successor of the one before. */
async function withAdjacentKeys(): Promise<{ store: StoreUnderTest; file: string; names: string[] }> {
  const store = await StoreUnderTest.opened({ segmentBytes: 64 * 1024, memoryBytes: 1024 * 1024 });
  const names = Array.from({ length: 30 }, (_, i) => "k" + "\0".repeat(i));
  await store.apply(...names.map((name) => write(name, "x".repeat(1000))));
  await store.powerCut();
  await store.close();
  return { store, file: tablesOf(store)[0]![0]!, names };
}

Deno.test("the lost range of a damaged block has no key of another block", async () => {
  const { store, file, names } = await withAdjacentKeys();
  store.disk.flipBit(file, Math.floor(store.disk.peek(file).length / 2), 1);
  const lost: KeyRange[] = [];
  const copy = await copyOf(store, { damaged: [file], onLost: (all) => (lost.push(...all), []) });
  await copy.open();
  assertEquals(lost.length, 1);
  assertEquals(
    names.filter((name) => name >= lost[0]!.begin && name < lost[0]!.end),
    names.filter((name) => copy.get(name) === undefined),
  );
});

Deno.test("a table without its footer keeps all blocks, even if their keys are adjacent", async () => {
  const { store, file, names } = await withAdjacentKeys();
  store.disk.truncate(file, store.disk.peek(file).length - 1);
  const copy = await copyOf(store, { damaged: [file], onLost: () => [] });
  await copy.open();
  assertEquals(copy.all().map(([name]) => name), names);
});

/** The keys of tables 1 to 7, from the newest table to the oldest, and the tables of each level. */
const TABLE_KEYS = ["bm", "bcl", "abcd", "efg", "hij", "klm", "abcdefghijklmn"];
const LEVELS = [[1, 2], [3, 4, 5, 6], [7]];

/** A stopped store in which each value is the number of its table. Each key has a block of its own. */
async function withLevels(): Promise<StoreUnderTest> {
  const store = new StoreUnderTest();
  for (const [index, letters] of TABLE_KEYS.entries()) {
    const keys = [...letters].map(key);
    const cursor = {
      key: keys.shift(),
      value: encodeText(`${index + 1}`),
      next: () => void (cursor.key = keys.shift()),
    };
    const options = {
      bitsPerKey: 10,
      sequence: 0,
      tableBytes: Infinity,
      isOldest: false,
      nextNumber: () => index + 1,
    };
    await store.time.finish(writeTables(store.disk, cursor, options, () => Promise.resolve(Infinity)));
  }
  await store.time.finish(
    writeManifest(store.disk, { tables: LEVELS, segment: 1, sequence: 1, applied: 0, started: false }),
  );
  return store;
}

Deno.test("an empty table file hides older values between its neighbours, or all of them in level 0", async () => {
  const store = await withLevels();
  const cases: [number[], string][] = [
    [[], "31234445556217"],
    [[1], ".............."],
    [[2], ".1..........1."],
    [[3], ".12.4445556217"],
    [[4], "3123...5556217"],
    [[6], "3123444555.21."],
    [[7], "3123444555621."],
    [[4, 5], "3123......6217"],
    [[3, 5, 7], ".12.444...621."],
  ];
  for (const [tables, expected] of cases) {
    const lost: KeyRange[] = [];
    const copy = await copyOf(store, { onLost: (all) => (lost.push(...all), []) });
    for (const table of tables) copy.disk.truncate(`table-${table}`, 0);
    await copy.open();
    const found = [...TABLE_KEYS.at(-1)!].map((name) =>
      copy.get(name) ?? (lost.some(({ begin, end }) => name >= begin && name < end) ? "." : "?")
    );
    assertEquals(found.join(""), expected, `without ${tables}`);
  }
});

Deno.test("two damaged tables of level 0 lose one block each, and the older one shows no outdated value", async () => {
  const copy = await copyOf(await withLevels(), { damaged: ["table-1", "table-2"], onLost: () => [] });
  copy.disk.flipBit("table-1", 10, 1);
  const [, second] = (await Table.open(copy.disk, 2, new Map())).handles();
  copy.disk.flipBit("table-2", second!.handle.offset, 1);
  await copy.open();
  assertEquals([..."abcdlm"].map((name) => copy.get(name) ?? ".").join(""), "3..321");
});

Deno.test("a read error that is not damage ends the start, whichever read of a table meets it", async () => {
  const store = await withLevels();
  for (const damaged of [[], ["table-1"]]) {
    const failingAt = async (failing: number): Promise<number> => {
      const copy = await copyOf(store, { damaged, onLost: () => [] });
      const open = copy.disk.open.bind(copy.disk);
      let count = 0;
      copy.disk.open = async (name) => {
        const file = await open(name);
        const read = file.read.bind(file);
        file.read = (buffer, offset) => {
          if (name === "table-1" && ++count === failing) throw new Error("ENOMEM");
          return read(buffer, offset);
        };
        return file;
      };
      await copy.open();
      return count;
    };
    const readCount = await failingAt(Infinity);
    for (let at = 1; at <= readCount; at++) await assertRejects(() => failingAt(at), Error, "ENOMEM");
  }
});

Deno.test("a part of a table that the disk cannot read is damage, and only its keys are lost", async () => {
  const { store, versions } = await written(7);
  const file = tablesOf(store).flat().find((table) => store.disk.peek(table).length > 5000)!;
  const { length } = store.disk.peek(file);
  for (let lost = 0; lost < length; lost += Math.floor(length / 12)) {
    const running = await copyOf(store, { scrubTicks: 1 });
    running.loseByte(file, lost);
    const refusal = await running.open().catch((cause: unknown) => cause);
    for (let tick = 0; refusal === undefined && tick < 4; tick++) running.engine.tick();
    const cause = refusal ?? running.halts[0];
    // A start replaces a table at once if its beginning or its end is damaged.
    const isReplaced = cause === undefined && !running.disk.names().includes(file);
    assert(isReplaced || cause instanceof CorruptionError && cause.file === file, `byte ${lost}: ${cause}`);
    const ranges: KeyRange[] = [];
    const mended = await copyOf(store, { damaged: [file], onLost: (all) => (ranges.push(...all), []) });
    mended.loseByte(file, lost);
    await mended.open();
    const held = new Map(mended.all());
    for (const [name, all] of versions) {
      const isLost = ranges.some(({ begin, end }) => name >= begin && name < end);
      const value = held.get(name) ?? "";
      assert(
        value === all.at(-1) || isLost && value === "",
        `byte ${lost}: ${name} is "${value}", of ${all}`,
      );
    }
  }
});

Deno.test("a disk that fails for a moment loses no part of a table", async () => {
  const { store, versions } = await written(7);
  const file = tablesOf(store).flat().find((table) => store.disk.peek(table).length > 5000)!;
  const ranges: KeyRange[] = [];
  const mended = await copyOf(store, { damaged: [file], onLost: (all) => (ranges.push(...all), []) });
  mended.loseByte(file, 4000, { untilSync: true });
  await mended.open();
  assertEquals(ranges, []);
  const held = new Map(mended.all());
  for (const [name, all] of versions) assertEquals(held.get(name) ?? "", all.at(-1));
});

Deno.test("a store that may not lose keys is refused, with file and offset, and not changed", async () => {
  const { store } = await written(1);
  const file = store.disk.names().find((name) => name.startsWith("table-"))!;
  store.disk.flipBit(file, 40, 1);
  for (const onLost of [undefined, () => undefined]) {
    const copy = await copyOf(store, { damaged: [file], ...(onLost && { onLost }) });
    const names = copy.disk.names();
    const error = await copy.time.finish(copy.beginOpen()).catch((cause: unknown) => cause);
    assert(error instanceof CorruptionError, String(error));
    assertEquals([error.file, error.offset], [file, 8]);
    assertEquals(copy.disk.names(), names);
  }
});

Deno.test("entries that are replaced because of lost keys stay replaced, although the log has newer ones", async () => {
  const { store } = await written(6);
  const file = tablesOf(store).flat().map((table) => store.disk.peek(table).length > 100 ? table : "")[0]!;
  await store.open();
  await store.put("filled", "yes");
  store.disk.powerCut();
  store.disk.flipBit(file, 40, 1);
  const seen: (string | undefined)[] = [];
  const copy = await copyOf(store, {
    damaged: [file],
    onLost: (_, reader) => {
      seen.push(decodeText(reader.get(key("filled"))!));
      return [write("filled", "no")];
    },
  });
  await copy.open();
  assertEquals([seen, copy.get("filled")], [["yes"], "no"]);
  await copy.powerCut();
  assertEquals(copy.get("filled"), "no");
});

Deno.test("a power cut at any moment of mending loses nothing more", async () => {
  const { store, versions } = await written(2);
  const file = store.disk.names().filter((name) => name.startsWith("table-")).at(-1)!;
  store.disk.flipBit(file, 40, 1);
  const setUp: SetUp = { damaged: [file], onLost: () => [] };
  const whole = await copyOf(store, setUp);
  await whole.open();
  let isOpen = false;
  for (let moment = 0; !isOpen; moment += 3) {
    const copy = await copyOf(store, { ...setUp, seed: moment });
    for (const name of copy.disk.names()) {
      const handle = await copy.disk.open(name);
      await copy.time.finish(handle.sync());
    }
    await copy.time.finish(copy.disk.syncDirectory());
    const opening = copy.beginOpen().then(() => isOpen = true);
    await copy.time.run(moment);
    await copy.powerCut();
    assertEquals(copy.all(), whole.all(), `moment ${moment}`);
    void opening;
  }
  assert(whole.all().length > 20 && whole.all().length < versions.size);
});

Deno.test("a scrub finds damage within one period, and reads a little at each tick", async () => {
  const { store } = await written(3);
  const scrubTicks = 100;
  const intact = await copyOf(store, { scrubTicks });
  await intact.open();
  for (let tick = 0; tick < 3 * scrubTicks; tick++) intact.engine.tick();
  assertEquals(intact.halts, []);
  for (const file of store.disk.names().filter((name) => name.startsWith("table-"))) {
    const copy = await copyOf(store, { scrubTicks });
    await copy.open();
    if (!copy.disk.names().includes(file)) continue;
    copy.disk.flipBit(file, 30, 1);
    let ticks = 0;
    while (copy.halts.length === 0 && ticks < 3 * scrubTicks) {
      copy.engine.tick();
      ticks++;
    }
    const [cause] = copy.halts;
    assert(cause instanceof CorruptionError && cause.file === file, `${file}: ${cause}`);
    assert(ticks <= scrubTicks + 2, `found after ${ticks} ticks`);
  }
});

Deno.test("damaged tables that are neighbours leave sorted tables", async () => {
  for (let seed = 0; seed < 10; seed++) {
    const { store, versions } = await written(seed, { memoryBytes: 8 * 1024 });
    const level = tablesOf(store).findIndex((tables, each) => each > 0 && tables.length > 1);
    const [first, second] = tablesOf(store)[level]!.slice(-2) as [string, string];
    // Neither table has its footer, and only the first one begins with an intact block.
    for (const file of [first, second]) store.disk.truncate(file, store.disk.peek(file).length - 1);
    store.disk.flipBit(second, 40, 1);
    const setUp = { seed, memoryBytes: 8 * 1024, damaged: [first, second], onLost: () => [] };
    const copy = await copyOf(store, setUp);
    await copy.open();
    for (const [name, value] of copy.all()) assertEquals(value, versions.get(name)?.at(-1), `seed ${seed}`);
    for (const tables of tablesOf(copy).slice(1)) {
      let last = "";
      for (const name of tables) {
        const table = await Table.open(copy.disk, Number(name.slice(6)), new Map());
        assert(table.first > last, `seed ${seed}: ${name} begins with ${table.first}, after ${last}`);
        last = table.last;
      }
    }
  }
});

Deno.test("derived data that was lost is stored again, also without another write", async () => {
  const { store } = await written(4, { derive: deriveCount });
  const file = tablesOf(store)[0]![0]!;
  store.disk.flipBit(file, 25, 1);
  const mended = await copyOf(store, { damaged: [file], onLost: () => [], derive: deriveCount });
  await mended.open();
  const count = mended.all().length - 1;
  await mended.powerCut();
  assertEquals(mended.get("count"), String(count));
});

/** A store with a damaged table, and the names of its free segments. */
async function damaged(): Promise<{ copy: StoreUnderTest; free: readonly string[] }> {
  const { store } = await written(5);
  const [file] = tablesOf(store).flat();
  store.disk.flipBit(file!, 40, 1);
  const copy = await copyOf(store, { damaged: [file!], onLost: () => [] });
  const { segment } = JSON.parse(new TextDecoder().decode(copy.disk.peek("manifest")).split("\n")[1]!);
  const free = copy.disk.names().filter((name) => name.startsWith("log-") && Number(name.slice(4)) < segment);
  return { copy, free };
}

Deno.test("mending on a full disk changes nothing, says what it needs, and succeeds when there is room", async () => {
  const { copy, free } = await damaged();
  for (const name of free) await copy.disk.mount().remove(name);
  const names = copy.disk.names();
  for (const room of [0, 500, 1000]) {
    copy.disk.bytesMax = copy.disk.usedBytes() + room;
    const error = await copy.time.finish(copy.beginOpen()).catch((cause: unknown) => cause);
    assert(
      error instanceof DiskFullError && error.message.includes("room for copies if tables are damaged"),
      String(error),
    );
    assertEquals(copy.disk.names(), names);
  }
  copy.disk.bytesMax = Infinity;
  await copy.open();
  assert(copy.all().length > 0);
});

Deno.test("mending on a full disk removes free segments to make room", async () => {
  const { copy, free } = await damaged();
  copy.disk.bytesMax = copy.disk.usedBytes() + 1000;
  await copy.open();
  assert(copy.all().length > 0);
  assert(!copy.disk.names().includes(free[0]!));
});

Deno.test("no key is given up while the disk cannot write", async () => {
  // The oldest table hides nothing, so its loss needs no new table.
  const lost: KeyRange[] = [];
  const copy = await copyOf(await withLevels(), { onLost: (all) => (lost.push(...all), []) });
  copy.disk.truncate("table-7", 0);
  copy.disk.writableBytes = 0;
  await assertRejects(() => copy.open(), DiskFullError);
  assertEquals(lost, []);
});

Deno.test("a damaged table and its replacement both stay if the new manifest may not be durable", async () => {
  const copy = await copyOf(await withLevels(), { damaged: ["table-1"] });
  const rename = copy.disk.rename.bind(copy.disk);
  copy.disk.rename = (from, to) => {
    if (to === "manifest") copy.disk.failingSyncs = 1;
    return rename(from, to);
  };
  await assertRejects(() => copy.open(), Error, "EIO");
  for (const name of ["table-1", "table-8"]) assert(copy.disk.names().includes(name), name);
});
