/** Tests of `src/versions/expiry.ts`, and of records with expiry times. @module */
import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import type { ByteString } from "../../src/base/bytes.ts";
import { asDelete, hasLiveValue, withFinalDeadline, withoutExpired } from "../../src/versions/expiry.ts";
import { mergeRecords, mergeSiblings } from "../../src/versions/merge_records.ts";
import {
  decodeRecord,
  encodeRecord,
  hasOtherTwin,
  soonestExpiry,
  ttlField,
} from "../../src/versions/record.ts";
import { resolve } from "../../src/versions/resolve.ts";
import { stampOf } from "../../src/versions/stamp.ts";
import { oldestTombstone, withoutTombstones } from "../../src/versions/tombstones.ts";
import { parseVersion, type Version } from "../../src/versions/version.ts";
import { someOf, writtenVersions } from "./written_versions.ts";

const VALUE: Version = { stamp: 5, origin: "r1.a", value: "x", expires: 100 };

Deno.test("From its expiry time on a version has no value, and keeps everything else", () => {
  assertEquals(withoutExpired([VALUE], () => 99), [VALUE]);
  assertEquals(withoutExpired([VALUE], () => 100), [{ stamp: 5, origin: "r1.a", expires: 100 }]);
  const record = encodeRecord([VALUE]);
  assertEquals([hasLiveValue(record, () => 99), hasLiveValue(record, () => 100)], [true, false]);
  assert(!hasLiveValue(undefined, () => 0));
});

/** Copies of one key on several replicas, each with its clock. */
const copies: fc.Arbitrary<readonly (readonly [held: Version[], nowMs: number])[]> = writtenVersions
  .filter((versions) => versions.length > 0)
  .chain((versions) => {
    const held = someOf(versions).filter((some) => some.length > 0);
    return fc.array(fc.tuple(held, fc.integer({ min: 0, max: 10 })), { minLength: 1, maxLength: 5 });
  });

Deno.test("Where replicas removed expired values at different times, all merge to the same record", () => {
  fc.assert(fc.property(copies, (all) => {
    for (const [siblings, merge] of [[false, mergeRecords], [true, mergeSiblings]] as const) {
      const records: Uint8Array[] = all.map(([held, nowMs]) =>
        encodeRecord(withoutExpired(resolve(held, [], { siblings }), () => nowMs))
      );
      assertEquals(records.reduce(merge), records.toReversed().reduce(merge));
    }
  }));
});

Deno.test("The record without the expired value wins, and is no sign of a lost disk (H6)", () => {
  const [value, expired] = [encodeRecord([VALUE]), encodeRecord([asDelete(VALUE)])];
  for (const merge of [mergeRecords, mergeSiblings]) {
    assertEquals(decodeRecord(merge(value, expired)), [asDelete(VALUE)]);
    assertEquals(decodeRecord(merge(expired, value)), [asDelete(VALUE)]);
  }
  assertEquals([hasOtherTwin(value, expired), hasOtherTwin(expired, value)], [false, false]);
  assert(hasOtherTwin(value, encodeRecord([{ ...VALUE, value: "y" }])));
  // An older version of quartet drops the expiry time.
  const { expires: _, ...permanent } = VALUE;
  assertEquals(decodeRecord(mergeRecords(encodeRecord([permanent]), value)), [VALUE]);
});

Deno.test("H34: a provisional deadline expires nothing, and loses to a final one, a later one and a removal", () => {
  const provisional = { ...VALUE, extra: ttlField(50) };
  assertEquals(withoutExpired([provisional], () => 1000), [provisional]);
  const [final, later] = [withFinalDeadline(provisional, 100), withFinalDeadline(provisional, 300)];
  assertEquals([149, 150].map((ms) => hasLiveValue(encodeRecord([final]), () => ms)), [true, false]);
  const records = [provisional, final, later, asDelete(final)].map((version) => encodeRecord([version]));
  for (const [index, winner] of records.entries()) {
    for (const loser of records.slice(0, index)) {
      for (const merge of [mergeRecords, mergeSiblings]) {
        assertEquals([merge(winner, loser), merge(loser, winner)], [winner, winner]);
      }
      assert(!hasOtherTwin(winner, loser));
    }
  }
  assert(hasOtherTwin(records[0]!, encodeRecord([{ ...final, value: "y" }])));
});

Deno.test("The tombstone of an expired value stays until all clocks have passed its expiry time", () => {
  const record = encodeRecord([asDelete(VALUE)]);
  assertEquals(oldestTombstone(record), stampOf(100));
  assert(withoutTombstones(record, stampOf(100) - 1) === record);
  assertEquals(withoutTombstones(record, stampOf(100)), undefined);
  assertEquals(oldestTombstone(encodeRecord([VALUE])), undefined);
});

Deno.test("A record names its earliest expiry, without those that have lost their value", () => {
  const other = { stamp: 4, origin: "r2.a", value: "y", expires: 50 };
  assertEquals(soonestExpiry(encodeRecord([VALUE, other])), 50);
  assertEquals(soonestExpiry(encodeRecord([VALUE, asDelete(other)])), 100);
  assertEquals(soonestExpiry(encodeRecord([{ stamp: 4, origin: "r2.a", value: "y" }])), undefined);
});

Deno.test("A version from a peer keeps its expiry time and the fields of later versions of the program", () => {
  const sent: Version = { ...VALUE, extra: "\x07\x01\xff" as ByteString };
  assertEquals(parseVersion(JSON.parse(JSON.stringify(sent))), sent);
  for (const wrong of [{ expires: -1 }, { expires: "5" }, { extra: "\u0100" }, { extra: 5 }]) {
    assertEquals(parseVersion({ ...VALUE, ...wrong }), undefined);
  }
});
