/** Bugs in the storage engine, its WAL and recovery, and the identity of a data directory. @module */
import type { Bug } from "./bug.ts";

const ENGINE = "storage/engine.ts";
const RECOVERY = "storage/recovery/recovery.ts";
const ENTRIES = "storage/entries.ts";
const MEMTABLE = "storage/memtable.ts";
const TABLE = "storage/table/table.ts";
const TABLE_TEST = "tests/storage/table/table_test.ts";
const VALUE_CACHE_TEST = "tests/storage/value_cache_test.ts";
const RANGE_TEST = "tests/storage/hidden_ranges_test.ts";
const FRAME = "storage/log/frame.ts";
const APPLY = "    await synced;\n    this.#answer(batch, this.#merge(batch));\n";

/** The bugs, by name. */
export const STORAGE_BUGS = {
  ack_before_sync: {
    changes: [{
      file: ENGINE,
      find: APPLY,
      put: "    this.#answer(batch, this.#merge(batch));\n    await synced;\n",
    }],
    draw: { faults: ["blackout"] },
    judge: "simulator",
    test: "tests/manual/exercises_test.ts",
    testName: "survives a power cut",
  },
  merge_unserialised: {
    changes: [
      {
        file: ENGINE,
        find: "this.#queue.push({ writes, done, bytes });",
        put:
          "this.#queue.push({ writes, done, bytes, held: writes.map(({ key }) => this.#entries.get(key) ?? null) });",
      },
      {
        file: ENGINE,
        find: "changes.push(this.#entries.apply(writes[j]!));",
        put: "changes.push(this.#entries.apply(writes[j]!, batch[i].held[j]));",
      },
      {
        file: ENTRIES,
        find: "apply({ key, value }: StoreWrite): StoreChange {",
        put: "apply({ key, value }, seen = this.get(key)) {",
      },
      {
        file: ENTRIES,
        find: "const merged = this.#merge(key, old, value, this);",
        put: "const merged = this.#merge(key, seen ?? undefined, value, this);",
      },
    ],
    draw: { faults: [] },
    judge: "simulator",
    test: "tests/storage/hazards_test.ts",
    testName: "two concurrent merges",
  },
  read_before_sync: {
    changes: [{
      file: ENGINE,
      find: APPLY,
      put: "const results = this.#merge(batch);\nawait synced;\nthis.#answer(batch, results);\n",
    }],
    draw: { faults: ["power", "slow_disk"] },
    judge: "simulator",
    test: "tests/storage/hazards_test.ts",
    testName: "a read shows only durable data",
  },
  reuse_dots: {
    changes: [{
      file: "storage/identity.ts",
      find: "const number = entropy.uint32();",
      put: "const number = 1;",
    }],
    draw: { faults: ["wipe"] },
    judge: "simulator",
    test: "tests/storage/identity_test.ts",
    testName: "a new one draws another",
  },
  replay_out_of_order: {
    changes: [
      {
        file: RECOVERY,
        find: "segment.reader.eachWrite(offset, frame, apply);",
        put:
          "segment.reader.eachWrite(offset, frame, (key, value) => void late.unshift(() => apply(key, value)));",
      },
      {
        file: RECOVERY,
        find: "    let offset = FILE_HEADER_BYTES;\n",
        put: "    let offset = FILE_HEADER_BYTES;\n    const late = [];\n",
      },
      {
        file: RECOVERY,
        find: "    return offset;\n",
        put: "    for (const write of late) write();\n    return offset;\n",
      },
    ],
    draw: { faults: ["blackout", "power"] },
    test: "tests/storage/hazards_test.ts",
    testName: "in the order of the log",
  },
  cut_too_far: {
    changes: [{
      file: RECOVERY,
      find: "const next = offset + frame.length;",
      put: "const next = offset + frame.length;\nif (!segment.reader.at(next)) break;",
    }],
    draw: { faults: ["power", "blackout"] },
    judge: "kept_writes",
    test: "tests/storage/hazards_test.ts",
    testName: "truncated anywhere in its last frame",
  },
  replay_recycled: {
    changes: [
      {
        file: FRAME,
        find: "  at(offset: number): Frame | undefined {",
        put: "  at(offset, ofAny = false) {",
      },
      {
        file: FRAME,
        find: "!== this.#marks.segment) return undefined;",
        put: "!== this.#marks.segment && !ofAny) return undefined;",
      },
      { file: FRAME, find: "  *places(offset: number)", put: "  *places(offset, ofAny = false)" },
      { file: FRAME, find: "const frame = this.at(at);", put: "const frame = this.at(at, ofAny);" },
      {
        file: RECOVERY,
        find: "    return offset;\n",
        put:
          `    for (const { at, frame } of segment.reader.places(offset, true)) segment.reader.eachWrite(at, frame, apply);
    return offset;
`,
      },
    ],
    draw: { faults: ["blackout", "power"] },
    test: "tests/storage/engine_test.ts",
    testName: "none is applied twice",
  },
  trust_torn_frames: {
    changes: [
      {
        file: FRAME,
        find: "  at(offset: number): Frame | undefined {",
        put: "  at(offset, isTrusted = false) {",
      },
      {
        file: FRAME,
        find: "if (checksum !== view.getUint32(offset)) return undefined;",
        put: "if (checksum !== view.getUint32(offset) && !isTrusted) return undefined;",
      },
      { file: RECOVERY, find: "segment.reader.at(offset)", put: "segment.reader.at(offset, true)" },
    ],
    draw: { faults: ["tear"] },
    // In simulated runs the torn frame nearly always fails to decode, which only crashes the start.
    test: "tests/storage/hazards_test.ts",
    testName: "an unsealed last frame with a flipped bit",
  },
  refuse_torn_tail: {
    changes: [{
      file: RECOVERY,
      find: "if (this.sequence <= syncedUntil) {",
      put: "if (isCut || this.sequence <= syncedUntil) {",
    }],
    draw: { faults: ["tear"] },
    test: "tests/storage/hazards_test.ts",
    testName: "truncated anywhere in its last frame",
  },
  cut_damage: {
    changes: [{ file: RECOVERY, find: "if (this.sequence <= syncedUntil) {", put: "if (false) {" }],
    draw: { faults: ["rot"] },
    test: "tests/storage/hazards_test.ts",
    testName: "after the log was sealed",
  },
  retry_failed_sync: {
    changes: [{
      file: ENGINE,
      find: "await this.#wal.sync();",
      put: "await this.#wal.sync().catch(() => this.#wal.sync());",
    }],
    draw: { faults: ["failed_sync", "blackout"] },
    test: "tests/storage/hazards_test.ts",
    testName: "a failed sync halts",
  },
  /** The disk skips the syncs that would run on the replica's own thread. */
  small_commits_unsynced: {
    changes: [{ file: "storage/sync_pace.ts", find: "file.syncDataSync();", put: "" }],
    test: "tests/host/deno_disk_test.ts",
    testName: "each sync waits for the operating system",
  },
  /** A compaction drops tombstones if the next level is empty, although a later level has their keys. */
  tombstones_dropped_above_empty_level: {
    changes: [{
      file: "storage/maintenance.ts",
      find: "levels.slice(job.level + 1)",
      put: "levels.slice(job.level + 1, job.level + 2)",
    }],
    test: "tests/storage/maintenance_test.ts",
    testName: "an empty level lies between",
  },
  replay_without_leaves: {
    changes: [{
      file: RECOVERY,
      find: "void entries.apply({ key, value });",
      put: "void entries.applyWithoutLeaves({ key, value });",
    }, {
      file: ENTRIES,
      find: "  apply({ key, value }: StoreWrite): StoreChange {",
      put: "applyWithoutLeaves({ key, value }) { this.put(key, this.#merge(key, this.get(key), value)); }\n" +
        "  apply({ key, value }: StoreWrite): StoreChange {",
    }],
    draw: { faults: ["kill"], antiEntropy: true },
    judge: "simulator",
    test: "tests/replica/merkle/leaves_property_test.ts",
    testName: "no restart rebuilds them",
  },
  /** A key that is written again after its removal still counts as removed. */
  rewritten_key_stays_deleted: {
    changes: [{ file: MEMTABLE, find: " & ~IS_DELETED | IS_REWRITTEN", put: " | IS_REWRITTEN" }],
    test: "tests/storage/memtable_property_test.ts",
    testName: "while it repacks",
  },
  /** A new value is written over the old one, which a reader may still have. */
  value_overwritten_in_place: {
    changes: [{
      file: MEMTABLE,
      find: "    if (isAdded || packedLength > 0) {",
      put: `if (!isAdded && packedLength > 0 && length === this.#rows[row + VALUE_LENGTH]) {
  this.#chunkOf(row).bytes.set(value, this.#valueOffset(row));
} else if (isAdded || packedLength > 0) {`,
    }],
    test: "tests/storage/memtable_property_test.ts",
    testName: "while it repacks",
  },
  /** The hash table loses the newest row when it grows. */
  rehash_loses_row: {
    changes: [{
      file: MEMTABLE,
      find: "row < this.#rowsEnd; row += FIELD_COUNT",
      put: "row < this.#rowsEnd - FIELD_COUNT; row += FIELD_COUNT",
    }],
    test: "tests/storage/memtable_property_test.ts",
    testName: "while it repacks",
  },
  /** A key is sorted right after the previous one whenever it is greater. */
  ascending_key_misplaced: {
    changes: [{
      file: "storage/sorted_rows.ts",
      find: " && (next === undefined || !isBelow(next))",
      put: "",
    }],
    test: "tests/storage/memtable_property_test.ts",
    testName: "sorted on every scan",
  },
  /** A filter is asked with the signed hash of the memtable, and rules out keys that its table has. */
  filter_hash_signed: {
    changes: [{ file: "storage/table/bloom.ts", find: "let hash = first >>> 0;", put: "let hash = first;" }],
    test: TABLE_TEST,
    testName: "finds each key",
  },
  /** The cache keeps the old value of a key whose new value a flush has moved to a table. */
  cache_keeps_replaced_value: {
    changes: [{ file: "storage/value_cache.ts", find: "this.#entries.has(seek(key).first)", put: "false" }],
    test: VALUE_CACHE_TEST,
    testName: "with the same hash",
  },
  /** A get returns and caches a view of the buffer that the next read overwrites. */
  get_keeps_peeked_bytes: {
    changes: [{ file: TABLE, find: "mayStayView ? value : value.slice()", put: "value" }],
    test: VALUE_CACHE_TEST,
    testName: "after reads of other blocks",
  },
  /** A table uses its last block again although another table has overwritten it. */
  overwritten_block_reused: {
    changes: [{ file: TABLE, find: "last === inScratch && ", put: "" }],
    test: TABLE_TEST,
    testName: "neighbouring large values",
  },
  /** A key that has left the memtable is still found there. */
  dropped_key_found: {
    changes: [{ file: MEMTABLE, find: "this.#hasFlag(row, IS_DROPPED) ? NONE : row", put: "row" }],
    test: "tests/storage/memtable_property_test.ts",
    testName: "while it repacks",
  },
  /** A range that is hidden during a compaction comes back in the output of that compaction. */
  compaction_revives_range: {
    changes: [{ file: "storage/maintenance.ts", find: "isFlush ? [] : written", put: "[]" }],
    test: RANGE_TEST,
    testName: "equals a map",
  },
  /** The cache of values still has the keys of a range after the flush that hides it. */
  cache_revives_range: {
    changes: [{ file: ENTRIES, find: "if (hidden.length > 0) this.#values", put: "if (false) this.#values" }],
    test: RANGE_TEST,
    testName: "equals a map",
  },
  /** A start forgets the hidden ranges. */
  restart_revives_range: {
    changes: [{
      file: "storage/recovery/opening.ts",
      find: "new Levels(mended.levels, hidden)",
      put: "new Levels(mended.levels)",
    }],
    test: RANGE_TEST,
    testName: "equals a map",
  },
  /** A range is hidden in the tables before its memtable is flushed, so a crash keeps half of a removal. */
  range_hidden_before_flush: {
    changes: [{
      file: ENTRIES,
      find: 'mark("entries: range hidden");',
      put: "this.levels = this.levels.hiding([range], this.levels.all);",
    }],
    test: RANGE_TEST,
    testName: "equals a map",
  },
  write_into_gap_missed: {
    changes: [{ file: ENTRIES, find: "if (value !== undefined) this.#gaps.onSet(key);", put: "" }],
    test: "tests/storage/gaps_test.ts",
    testName: "whenever keys are written into gaps",
  },
  /** A run of removed keys does not end at a key with a value. */
  gap_covers_value: {
    changes: [{
      file: "storage/gaps.ts",
      find: "if (foundCount !== this.#foundCount) {",
      put: "if (false) {",
    }],
    test: "tests/storage/gaps_test.ts",
    testName: "whenever keys are written into gaps",
  },
  /** The same in a reverse scan, whose gaps forward scans trust. */
  reverse_gap_covers_value: {
    changes: [{ file: "storage/backwards.ts", find: "gapScan.endAt(key);", put: "" }],
    test: "tests/storage/gaps_test.ts",
    testName: "whenever keys are written into gaps",
  },
  /** A reverse page leaves out its first key. */
  reverse_page_skips_key: {
    changes: [{
      file: "storage/backwards.ts",
      find: "let source = mergeDescending(open(start));",
      put: "let source = mergeDescending(open(start)); source.next();",
    }],
    draw: { scans: true, moves: true },
    judge: "simulator",
    test: "tests/storage/gaps_test.ts",
    testName: "whenever keys are written into gaps",
  },
  /** A backup with doubt makes an earlier one without doubt superfluous. */
  doubt_displaces_backup: {
    changes: [{
      file: "backup/files/replacement.ts",
      find: "hasDoubt(same) && !hasDoubt([saved])",
      put: "false",
    }],
    test: "tests/backup/replacement_test.ts",
    testName: "supersedes no file without doubt",
  },
  /** A directory that was put back from an older copy counts and votes. */
  old_copy_counts: {
    changes: [{
      file: "replica/directory/lineage.ts",
      find: "  return index >= 0 && point.ceiling",
      put: "  return true || point.ceiling",
    }],
    draw: { faults: [], restores: true },
    test: "tests/replica/directory/directory_test.ts",
    testName: "neither counts nor votes",
  },
} satisfies Readonly<Record<string, Bug>>;
