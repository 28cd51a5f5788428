/** Reads the entries of a stopped replica in the order of their keys. @module */
import { type ByteString, decodeText } from "../../../base/bytes.ts";
import { parseKeyspace } from "../../../config/keyspace.ts";
import { Table } from "../../../config/table.ts";
import { Keyspace } from "../../../placement/keyspace.ts";
import {
  dataRange,
  FEED_LOG_RANGE,
  groupRange,
  HINT_RANGE,
  KEYS_KEY,
} from "../../../placement/store_keys.ts";
import type { KeyRange, StoreView } from "../../../ports.ts";
import { mergeOf } from "../../../replica/merge.ts";
import { applyCommitted } from "../../../replica/strong/state/applied_state.ts";
import { CorruptionError } from "../../../storage/corruption.ts";
import { type Cursor, skipDeleted } from "../../../storage/cursor.ts";
import { openTable, readStore } from "../../../storage/recovery/inspection.ts";
import { tableName, tableNumbers } from "../../../storage/table/table_writer.ts";
import { UsageError } from "../../text/arguments.ts";
import { type EntryView, entryView, type Kinds } from "./entry_view.ts";
import type { StoppedDirectory } from "./stopped_directory.ts";

/** Selects the entries of one table, or the current entries of the store, in one keyspace or in all. */
export interface EntryChoice {
  readonly keyspace: string | undefined;
  readonly table: number | undefined;
}

const EVERYTHING: KeyRange = { begin: "" as ByteString, end: "\u0100" as ByteString };

/**
 * The kind of each keyspace (its mode, key type and `siblings` setting); empty if no kinds are stored. Throws
 * `CorruptionError`.
 */
export async function readKinds({ disk }: StoppedDirectory): Promise<Kinds> {
  // Only `KEYS_KEY` is needed here, so use a trivial merge function: it keeps the newest value of that key, and
  // ignores later writes of all other keys.
  const store = await readStore(disk, (key, held, incoming) => key === KEYS_KEY ? incoming : held);
  try {
    const stored = store.get(KEYS_KEY);
    return stored === undefined ? {} : JSON.parse(decodeText(stored)) as Kinds;
  } finally {
    for (const table of store.levels.all) table.close();
  }
}

/**
 * Reads entries one by one. Throws `CorruptionError`. Throws `UsageError` if the table does not exist, or if
 * no table is given and the keyspace is not among the stored keyspaces.
 */
export async function* readEntries(
  directory: StoppedDirectory,
  { keyspace, table }: EntryChoice,
): AsyncGenerator<EntryView> {
  const nowMs = Date.now();
  if (table !== undefined) {
    const tables = tableNumbers(directory.names);
    if (!tables.includes(table)) {
      const known = tables.map(tableName).join(", ") || "none";
      throw new UsageError(`--table ${table}: no ${tableName(table)}; known: ${known}`);
    }
    const kinds = await kindsIfIntact(directory);
    const open = await openTable(directory.disk, table, directory.names);
    try {
      const cursor = open.from(EVERYTHING.begin, { isOnce: true });
      yield* viewsOf(cursor, EVERYTHING, { kinds, keyspace, nowMs });
    } finally {
      open.close();
    }
    return;
  }
  const kinds = await readKinds(directory);
  const known = Object.keys(kinds);
  if (keyspace !== undefined && known.length > 0 && !known.includes(keyspace)) {
    throw new UsageError(`--keyspace ${keyspace}: no keyspace "${keyspace}"; known: ${known.join(", ")}`);
  }
  const store = await readStore(directory.disk, mergeOf({ keyspaces: new Map() }));
  // If a single keyspace is selected, skip its Merkle leaves and indexes. They add no information, because they are
  // derived from the keyspace's data, which is listed.
  const ranges = keyspace === undefined
    ? [EVERYTHING]
    : [dataRange(keyspace), HINT_RANGE, FEED_LOG_RANGE, groupRange(keyspace, "")];
  try {
    for (const each of strongKeyspacesIn(kinds)) applyLog(store, each);
    for (const range of ranges) {
      yield* viewsOf(new CurrentCursor(store.from(range.begin)), range, { kinds, keyspace, nowMs });
    }
  } finally {
    for (const each of store.levels.all) each.close();
  }
}

/** Adds the newest writes of a strong keyspace, which after a crash are only in its Raft log. */
function applyLog(store: StoreView, keyspace: Keyspace): void {
  try {
    applyCommitted(store, keyspace);
  } catch (cause) {
    // Go on after a record that this version cannot decode. The listing shows that record as unknown.
    if (cause instanceof CorruptionError) throw cause;
  }
}

/** The strong keyspaces, with default settings apart from the type of their keys. */
function strongKeyspacesIn(kinds: Kinds): Keyspace[] {
  return Object.entries(kinds).flatMap(([name, kind]) => {
    const [mode, keys] = kind.split(" ");
    if (mode !== "strong") return [];
    return new Keyspace(parseKeyspace(name, new Table({ mode, keys }, name, []), 1), [{ id: "r1" }]);
  });
}

/** A cursor that skips removed keys. */
class CurrentCursor implements Cursor {
  readonly #cursor: Cursor;

  constructor(cursor: Cursor) {
    this.#cursor = cursor;
    skipDeleted(cursor);
  }

  get key(): ByteString | undefined {
    return this.#cursor.key;
  }

  get value(): Uint8Array {
    return this.#cursor.value;
  }

  next(): void {
    this.#cursor.next();
    skipDeleted(this.#cursor);
  }
}

/** Yields the entries in a range. If `keyspace` is set, skips entries outside that keyspace. */
function* viewsOf(
  cursor: Cursor,
  { end }: KeyRange,
  { kinds, keyspace, nowMs }: {
    readonly kinds: Kinds;
    readonly keyspace: string | undefined;
    readonly nowMs: number;
  },
): Generator<EntryView> {
  for (; cursor.key !== undefined && cursor.key < end; cursor.next()) {
    const view = entryView(cursor.key, cursor.value, kinds, nowMs);
    if (keyspace === undefined || view.fields.keyspace === keyspace) yield view;
  }
}

/** Like `readKinds`, but empty if the store is damaged, so that an intact table can still be shown. */
async function kindsIfIntact(directory: StoppedDirectory): Promise<Kinds> {
  try {
    return await readKinds(directory);
  } catch (cause) {
    if (!(cause instanceof CorruptionError)) throw cause;
    return {};
  }
}
