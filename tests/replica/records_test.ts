/** Tests of hints, owed records and keys in the store, and of the merge function. @module */
import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { type ByteString, byteString, encodeText } from "../../src/base/bytes.ts";
import { parseClusterConfig } from "../../src/config/cluster.ts";
import {
  dataKey,
  dataRange,
  decodeStamp,
  encodeStamp,
  FEED_LOG_RANGE,
  feedLogKey,
  keyOfDataKey,
  keyspaceOfDataKey,
  partsOfHintKey,
  PROBE_KEY,
} from "../../src/placement/store_keys.ts";
import { decodeHint, encodeDelivered, encodeHint, mergeHints } from "../../src/replica/feed/old_hint.ts";
import { decodeLogged, encodeLogged } from "../../src/replica/feed/log_record.ts";
import { mergeOf, mergeStored } from "../../src/replica/merge.ts";
import { decodeRecord, encodeRecord } from "../../src/versions/record.ts";
import { hintKey } from "../harness/hint_key.ts";

function record(stamp: number, value = "x"): Uint8Array {
  return encodeRecord([{ stamp, origin: "r1.a", value }]);
}

const anyKey = fc.uint8Array({ maxLength: 5 }).map(byteString);
const anyName = fc.constantFrom("main", "a", "ab", "a-b");

Deno.test("A hint keeps the time and the stamp of the last missed write, in any order", () => {
  fc.assert(fc.property(fc.array(fc.tuple(fc.nat(9), fc.nat(99)), { minLength: 1 }), (hints) => {
    let held: Uint8Array | undefined;
    for (const [stamp, sinceMs] of hints) held = mergeHints(held, encodeHint({ stamp, sinceMs }));
    const greatest = (index: 0 | 1): number => Math.max(...hints.map((hint) => hint[index]));
    assertEquals(decodeHint(held!), { stamp: greatest(0), sinceMs: greatest(1) });
  }));
});

Deno.test("A delivery removes its hint, but not one for a later write", () => {
  const hint = encodeHint({ stamp: 5, sinceMs: 100 });
  assertEquals(mergeHints(hint, encodeDelivered(5)), undefined);
  assertEquals(mergeHints(hint, encodeDelivered(4)), hint);
  assertEquals(mergeHints(undefined, encodeDelivered(4)), undefined, "nothing is left of a second one");
});

Deno.test("Hints and deliveries of earlier versions, which contain versions, are still merged", () => {
  const old = (kind: number, of: Uint8Array): Uint8Array => {
    const bytes = new Uint8Array(9 + of.length);
    bytes[0] = kind;
    new DataView(bytes.buffer).setFloat64(1, kind === 1 ? 100 : 0);
    bytes.set(of, 9);
    return bytes;
  };
  const hint = old(1, record(5));
  assertEquals(mergeHints(undefined, hint), hint);
  assertEquals(decodeHint(hint), { sinceMs: 100, stamp: 5, record: record(5) });
  assertEquals(mergeHints(hint, old(2, record(5))), undefined);
  assertEquals(mergeHints(hint, old(2, record(4))), hint);
  assertEquals(mergeHints(hint, encodeDelivered(5)), undefined);
  assertEquals(decodeHint(mergeHints(hint, old(1, record(7)))!).record, record(7));
  const later = mergeHints(hint, encodeHint({ stamp: 9, sinceMs: 200 }))!;
  assertEquals(
    decodeHint(later),
    { sinceMs: 200, stamp: 9, record: record(5) },
    "the versions may exist nowhere else",
  );
});

Deno.test("Owed records can contain any key and record", () => {
  const write = fc.record({ keyspace: anyName, key: anyKey });
  fc.assert(
    fc.property(fc.array(write, { minLength: 1, maxLength: 4 }), fc.boolean(), (writes, hasRecord) => {
      const owed = { writes, targets: ["r2", "r3"], ...(hasRecord ? { record: record(7, "é😀") } : {}) };
      assertEquals(decodeLogged(encodeLogged(owed)), owed);
    }),
  );
});

Deno.test("An owed record is hardly larger than its key and record, whatever their bytes are", () => {
  const key = "\0".repeat(9) as ByteString;
  const writes = [{ keyspace: "main", key }];
  const owed = { writes, targets: ["r2"], record: record(7, "\0\n\u0080".repeat(9999)) };
  const bytes = encodeLogged(owed);
  assert(bytes.length < owed.record.length + 200, `${bytes.length} bytes for ${owed.record.length}`);
  assertEquals(decodeLogged(bytes), owed);
});

Deno.test("Store keys can be split into their parts, and ranges include exactly their own keys", () => {
  fc.assert(fc.property(anyName, anyName, anyKey, (target, keyspace, key) => {
    assertEquals(keyOfDataKey(dataKey(keyspace, key)), key);
    assertEquals(keyspaceOfDataKey(dataKey(keyspace, key)), keyspace);
    assertEquals(partsOfHintKey(hintKey(target, keyspace, key)), { target, keyspace, key });
    for (const other of ["main", "a", "ab", "a-b"]) {
      const inRange = (at: ByteString, range: { begin: ByteString; end: ByteString }): boolean =>
        at >= range.begin && at < range.end;
      assertEquals(inRange(dataKey(keyspace, key), dataRange(other)), keyspace === other);
    }
  }));
  fc.assert(fc.property(fc.maxSafeNat(), fc.maxSafeNat(), (a, b) => {
    assertEquals(feedLogKey(a) < feedLogKey(b), a < b);
    assert(feedLogKey(a) >= FEED_LOG_RANGE.begin && feedLogKey(a) < FEED_LOG_RANGE.end);
    assertEquals(decodeStamp(encodeStamp(a)), a);
  }));
});

Deno.test("Stored versions are resolved, empty bytes delete other records, and the probe is never stored", () => {
  const data = dataKey("main", "k" as ByteString);
  assertEquals(mergeStored(data, record(5), record(4)), record(5));
  assertEquals(mergeStored(data, undefined, record(4)), record(4));
  const fact = "cfact" as ByteString;
  assertEquals(mergeStored(fact, encodeText("old"), encodeText("new")), encodeText("new"));
  assertEquals(mergeStored(fact, encodeText("old"), new Uint8Array(0)), undefined);
  assertEquals(mergeStored(PROBE_KEY, undefined, encodeText("any")), undefined);
});

Deno.test("The keyspace decides whether siblings are kept, in data and in hints, and a prefix of its name does not match", () => {
  const document = { cluster: "c", default_keyspace: "a", replica: [{ id: "r1", address: "a:1" }] };
  const parsed = parseClusterConfig({
    ...document,
    keyspace: { a: {}, ab: { siblings: true }, main: {}, "a-b": { siblings: true }, abc: {} },
  });
  assert(parsed.ok);
  const merge = mergeOf(parsed.value);
  const [x, y] = [record(4, "x"), record(5, "y")];
  for (
    const [name, stamps] of [
      ["a", [5]],
      ["ab", [5, 4]],
      ["main", [5]],
      ["a-b", [5, 4]],
      ["abc", [
        5,
      ]],
    ] as const
  ) {
    const stampsOf = (bytes: Uint8Array): number[] => decodeRecord(bytes).map(({ stamp }) => stamp);
    for (const [first, second] of [[x, y], [y, x]] as const) {
      assertEquals(stampsOf(merge(dataKey(name, "b\0b" as ByteString), first, second)!), [...stamps], name);
      const at = hintKey("ab", name, "b\0b" as ByteString);
      const [one, other] = [first, second].map((record) => encodeHint({ stamp: 5, sinceMs: 9, record }));
      assertEquals(stampsOf(decodeHint(merge(at, one, other!)!).record!), [...stamps], name);
    }
  }
  assertEquals(merge(dataKey("ab", "k" as ByteString), undefined, x), x);
  assertEquals(merge("cfact" as ByteString, x, new Uint8Array(0)), undefined);
  assertEquals(merge(hintKey("ab", "ab", "k" as ByteString), undefined, encodeDelivered(5)), undefined);
});
