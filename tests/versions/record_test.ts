/** Tests of `src/versions/record.ts`. @module */
import { assertEquals, assertThrows } from "@std/assert";
import type { Version } from "../../src/versions/version.ts";
import type { ByteString } from "../../src/base/bytes.ts";
import { mergeRecords, mergeSiblings } from "../../src/versions/merge_records.ts";
import { decodeOutline, decodeRecord, encodeRecord, firstDot, hasValue } from "../../src/versions/record.ts";

Deno.test("Origins are decoded correctly however many are in the cache", () => {
  const origins = Array.from({ length: 100 }, (_, index) => `r${index % 7}.${(index * 7919).toString(16)}`);
  const records = origins.map((origin, index) =>
    encodeRecord([
      { stamp: index + 1, origin, value: "x", seen: { [origins[99 - index]!]: 1 } },
      { stamp: index + 1, origin: origin.slice(0, -1) },
    ])
  );
  for (let round = 0; round < 2; round++) {
    records.forEach((record, index) => {
      const [first, second] = decodeRecord(record);
      assertEquals(firstDot(record), { stamp: index + 1, origin: origins[index]! });
      assertEquals([first!.origin, second!.origin], [origins[index]!, origins[index]!.slice(0, -1)]);
      assertEquals(first!.seen, { [origins[99 - index]!]: 1 });
    });
  }
});

Deno.test("A truncated record throws and does not affect later ones", () => {
  const whole = encodeRecord([
    { stamp: 1, origin: "r1.aaaa", value: "x" },
    { stamp: 2, origin: "r2.abcdef", value: "y" },
  ]);
  for (let length = 0; length < whole.length; length++) {
    assertThrows(() => decodeRecord(whole.subarray(0, length)));
  }
  for (const origin of ["r2.abcdef", "r3.fff"]) {
    assertEquals(decodeRecord(encodeRecord([{ stamp: 1, origin, value: "x" }]))[0]!.origin, origin);
  }
});

Deno.test("An outline is the record with empty values and without sessions", () => {
  const versions: readonly Version[] = [
    {
      stamp: 9,
      origin: "r1.aaaa",
      value: "né".repeat(100),
      seen: { "r2.b": 3, "r3.c": 4 },
      deps: { "r2.b": 8 },
    },
    { stamp: 8, origin: "r2.bbbbbb", deps: { "r1.aaaa": 1 } },
    { stamp: 7, origin: "r3.c", value: "" },
  ];
  const [first, second, third] = versions;
  const { deps: _first, ...firstRest } = first!;
  const { deps: _second, ...secondRest } = second!;
  const outline = [{ ...firstRest, value: "" }, secondRest, third!];
  assertEquals<unknown>(decodeOutline(encodeRecord(versions)), outline);
  for (const index of [0, 1, 2]) {
    assertEquals<unknown>(decodeOutline(encodeRecord([versions[index]!])), [outline[index]]);
  }
});

Deno.test("Fields of a later version of the program survive decoding, merging and encoding", () => {
  const extra = "\x01\x00\xff later" as ByteString;
  const held: readonly Version[] = [
    { stamp: 9, origin: "r1.aaaa", value: "né", extra },
    { stamp: 8, origin: "r2.b", extra, seen: { "r3.c": 4 } },
    { stamp: 7, origin: "r3.c", value: "plain" },
  ];
  assertEquals(decodeRecord(encodeRecord(held)), held);
  for (const version of held) {
    const record = encodeRecord([version]);
    assertEquals(decodeRecord(record), [version]);
    assertEquals(hasValue(record), version.value !== undefined);
    const older = encodeRecord([{ stamp: 1, origin: "r1.aaaa", value: "old" }]);
    assertEquals(decodeRecord(mergeRecords(older, record)), [version]);
    assertEquals(decodeRecord(mergeSiblings(record, record)), [version]);
  }
});
