import { assert, assertEquals, assertLess, assertLessOrEqual } from "@std/assert";
import type { ByteString } from "../../../../src/base/bytes.ts";
import { Random } from "../../../../src/base/random.ts";
import { dataKey, dataRange } from "../../../../src/placement/store_keys.ts";
import type { KeyRange } from "../../../../src/ports.ts";
import { hashedRecord, hashedValue } from "../../../../src/replica/strong/state/totals.ts";
import { encodeRecord } from "../../../../src/versions/record.ts";
import { StateValues } from "../../../../src/replica/strong/state/values.ts";
import { StageDisk } from "../../../harness/stage_disk.ts";
import { STRONG_KEYSPACE } from "../../../harness/strong_state.ts";

const ALL = dataRange("main");
const nameOf = (number: number): string => `k${String(number).padStart(5, "0")}`;
const storeKeyOf = (number: number): ByteString => dataKey("main", nameOf(number) as ByteString);
const rangeOf = (begin: number, end: number): KeyRange => ({
  begin: storeKeyOf(begin),
  end: storeKeyOf(end),
});

/** Values on a store that counts what they read. */
class Stage {
  readonly disk = new StageDisk();
  readonly #spanKeys: number;
  values: StateValues;
  readCount = 0;
  readBytes = 0;
  /** Keys that were deleted, and that a scan must still pass. */
  passed: readonly ByteString[] = [];

  constructor(spanKeys: number) {
    this.#spanKeys = spanKeys;
    this.values = this.#open();
  }

  #open(): StateValues {
    return new StateValues(STRONG_KEYSPACE, {
      ...this.disk.reader,
      scan: (range) => {
        const passed = this.passed.filter((key) => key >= range.begin && key < range.end);
        const next = passed[range.passedMax!];
        const page = this.disk.reader.scan({ ...range, end: next ?? range.end });
        this.readCount += page.entries.length;
        for (const { value } of page.entries) this.readBytes += value.length;
        return page.more || next === undefined ? page : { ...page, more: true, next };
      },
    }, this.#spanKeys);
  }

  restart({ keepsSpans = false } = {}): void {
    const { record } = this.values.totals!;
    const spans = keepsSpans
      ? JSON.parse(JSON.stringify({ spans: this.values.spans.toRecords() })).spans
      : undefined;
    this.values = this.#open();
    this.values.recover(record, spans);
  }

  put(number: number, value: string | undefined, expires?: number): void {
    const next = value === undefined ? undefined : { value, stamp: 1, origin: "r1.e1", expires };
    this.values.put(this.values.find(nameOf(number))!, next);
  }

  tick(): void {
    assert(!this.values.checkNext(), "the totals were wrong");
    this.values.spans.endTurn();
  }

  rest(): void {
    for (let ticks = 0; this.values.isChecking || this.values.spans.hasWork; ticks++) {
      assertLess(ticks, 1000, "the spans come to rest");
      this.tick();
    }
  }

  /** The store keys whose values expire by `untilMs`. */
  findDue({ begin, end }: KeyRange, untilMs: number): ByteString[] {
    const keys: ByteString[] = [];
    while (begin < end) {
      this.values.spans.endTurn();
      const found = this.values.spans.findDue({ begin, end }, untilMs);
      keys.push(...found.keys);
      begin = found.next;
    }
    return keys;
  }

  /** Counts turn by turn. Returns the count, and the most that a turn has read. */
  countInTurns(range: KeyRange): { count: number; keysMax: number; bytesMax: number } {
    let keysMax = 0;
    let bytesMax = 0;
    for (let turns = 0; turns < 1000; turns++) {
      this.readCount = this.readBytes = 0;
      const count = this.values.spans.tryCount(range);
      keysMax = Math.max(keysMax, this.readCount);
      bytesMax = Math.max(bytesMax, this.readBytes);
      this.tick();
      if (count !== undefined) return { count, keysMax, bytesMax };
    }
    throw new Error("the count never ends");
  }
}

function checkSpans(seed: number): void {
  const random = new Random(seed);
  const stage = new Stage(1 + random.below(4));
  const model = new Map<number, { value: string; expires: number | undefined }>();
  for (let step = 0; step < 150; step++) {
    const about = `seed ${seed}, step ${step}`;
    const begin = random.below(80);
    const end = begin + random.below(random.chance(200) ? 80 : 6);
    const inside = [...model].filter(([number]) => number >= begin && number < end);
    if (random.chance(100)) {
      assertEquals(stage.values.removeRange(rangeOf(begin, end)), inside.length, about);
      for (const [number] of inside) model.delete(number);
    } else if (random.chance(300)) {
      const range = rangeOf(begin, end);
      assertEquals(
        stage.values.spans.tryCount(range) ?? stage.values.spans.sum(range).count,
        inside.length,
        about,
      );
      const untilMs = random.below(10);
      const due = inside.filter(([, { expires = Infinity }]) => expires <= untilMs);
      assertEquals(stage.findDue(range, untilMs), due.map(([number]) => storeKeyOf(number)).sort(), about);
    } else {
      for (let number = begin; number < Math.min(end, begin + 10); number++) {
        const value = "v".repeat(random.below(random.chance(50) ? 3000 : 9));
        const expires = random.chance(100) ? random.below(10) : undefined;
        if (random.chance(200)) model.delete(number);
        else model.set(number, { value, expires });
        stage.put(number, model.get(number)?.value, expires);
      }
    }
    if (random.chance(150)) stage.tick();
    if (random.chance(40)) stage.restart({ keepsSpans: random.chance(500) });
    assertEquals(stage.values.get(stage.values.find(nameOf(begin))!)?.value, model.get(begin)?.value, about);
    assertEquals(stage.values.totals!.count, model.size, about);
  }
  stage.rest();
  assertEquals(stage.values.spans.sum(ALL).record, stage.values.totals!.record, `seed ${seed}`);
  // The check after a start compares the totals with all stored values.
  stage.restart();
  stage.rest();
}

Deno.test("Counts, due values, range deletes, the totals and the cache of keys agree with a map, also after starts", () => {
  for (let seed = 1; seed <= 25; seed++) checkSpans(seed);
});

Deno.test("Ascending keys fill spans without a read, and a count or a range delete reads only its edges", () => {
  const stage = new Stage(8);
  for (let number = 0; number < 400; number++) stage.put(number, "v");
  assertEquals([stage.values.spans.hasWork, stage.readCount], [false, 0]);
  assertEquals([stage.values.spans.tryCount(rangeOf(3, 395)), stage.readCount], [392, 5 + 3]);
  assertEquals([stage.values.removeRange(rangeOf(3, 395)), stage.readCount], [392, 2 * (5 + 3)]);
  assertEquals(stage.disk.keys("d").length, 8);
});

Deno.test("After a start or a load in any order, a count reads little in each turn, and later only its edges", () => {
  const stage = new Stage(4);
  for (let number = 2000; number > 0; number--) stage.put(number, "v");
  for (const isRestarted of [false, true]) {
    if (isRestarted) stage.restart();
    const { count, keysMax } = stage.countInTurns(rangeOf(1002, 1902));
    assertEquals(count, 900);
    assertLessOrEqual(keysMax, 12 * 4);
    stage.rest();
    assertLessOrEqual(stage.countInTurns(rangeOf(2, 1990)).keysMax, 2 * 4);
  }
});

Deno.test("An outgrown span keeps its totals while it is split, so a count of it reads nothing", () => {
  const stage = new Stage(4);
  for (let number = 3000; number > 0; number--) stage.put(number, "v");
  let ticks = 0;
  for (; stage.values.spans.hasWork; ticks++) {
    stage.readCount = 0;
    assertEquals([stage.values.spans.tryCount(ALL), stage.readCount], [3000, 0]);
    stage.tick();
  }
  assertLess(1, ticks);
  assertEquals(stage.values.spans.sum(ALL).record, stage.values.totals!.record);
  assert(stage.values.spans.list().every(({ totals }) => totals!.count <= 16));
});

Deno.test("A record has the hash of its value, whatever the text's length and characters", () => {
  for (const letter of ["v", "\x7f", "é", "語", "😀"]) {
    for (let length = 0; length < 80; length++) {
      for (const value of ["a".repeat(length), letter + "b".repeat(length), "c".repeat(length) + letter]) {
        const stored = {
          value,
          stamp: 2 ** 50 + length,
          origin: "r1.e1",
          expires: length % 5 ? undefined : 9,
        };
        assertEquals(hashedRecord(encodeRecord([stored])), hashedValue(stored));
      }
    }
  }
});

Deno.test("A count reads few large values in each turn", () => {
  const stage = new Stage(8);
  for (let number = 0; number < 40; number++) stage.put(number, "v".repeat(16_000));
  stage.restart();
  const { count, bytesMax } = stage.countInTurns(ALL);
  assertEquals(count, 40);
  assertLess(bytesMax, 4 * 16_000);
});

Deno.test("A count gets past more deleted keys than one turn may pass", () => {
  const stage = new Stage(2);
  for (const number of [0, 1000]) stage.put(number, "v");
  stage.passed = Array.from({ length: 999 }, (_, at) => storeKeyOf(at + 1));
  assertEquals(stage.countInTurns(rangeOf(1, 2000)).count, 1);
  stage.rest();
  assertLessOrEqual(stage.values.spans.list().length, 2);
});

Deno.test("Many small range deletes leave no growing list of spans", () => {
  const stage = new Stage(2);
  for (let first = 0; first < 1500; first += 5) {
    for (let number = first; number < first + 5; number++) stage.put(number, "v");
    assertEquals(stage.values.removeRange(rangeOf(first - 5, first)), first === 0 ? 0 : 5);
    stage.tick();
    assertLessOrEqual(stage.values.spans.list().length, 8);
  }
});

Deno.test("A search for due values reads only spans that may have some, and a renewed span only once", () => {
  const stage = new Stage(8);
  for (let number = 0; number < 400; number++) {
    stage.put(number, "v", number === 100 || number === 300 ? 5 : 900);
  }
  stage.put(300, "v", 900);
  assertEquals([stage.findDue(ALL, 5), stage.readCount], [[storeKeyOf(100)], 16]);
  assertEquals([stage.findDue(ALL, 5), stage.readCount], [[storeKeyOf(100)], 16 + 8]);
});

Deno.test("Many spans are stored as a few hundred, whose edges a start can read at once", () => {
  const stage = new Stage(1);
  for (let number = 0; number < 2000; number++) stage.put(number, "v", number);
  assertLessOrEqual(stage.values.spans.toRecords()!.length, 512);
  stage.restart({ keepsSpans: true });
  stage.readCount = 0;
  assertEquals(stage.values.spans.sum(rangeOf(3, 1990)).count, 1987);
  assertEquals(stage.findDue(ALL, 1), [storeKeyOf(0), storeKeyOf(1)]);
  assertLess(stage.readCount, 40);
  stage.rest();
});
