/** Keys with their values, as they travel between a cluster and a file. @module */
import { utf8Length } from "../base/bytes.ts";
import { type Settings, siblingBytesMax } from "../config/cluster.ts";
import type { KeyspaceConfig } from "../config/keyspace.ts";
import { compareKeys } from "../protocol/key_order.ts";
import type { PageEntry } from "../protocol/reply.ts";
import type { WireKey } from "../protocol/request.ts";

export interface Value {
  readonly value: string;
  readonly expires_ms?: number | undefined;
}

export interface BackupEntry {
  readonly key: WireKey;
  /** One value, or the siblings with the newest first. */
  readonly values: readonly Value[];
  /** The time of the newest value, if known. */
  readonly written_ms?: number | undefined;
}

/**
 * A stream of entries in key order, with each key at most once. The entries come in batches, because awaiting a
 * promise for each entry would cost more than processing the entry.
 */
export type Entries<Item = BackupEntry> = AsyncIterable<readonly Item[]>;

/** Converts an entry of a scan, and drops siblings that are tombstones. A scan of keys only gives empty values. */
export function entryOf({ key, value = "", version, siblings }: PageEntry): BackupEntry {
  const values = siblings?.flatMap(({ value, expires_ms }) =>
    value === undefined ? [] : [{ value, expires_ms }]
  );
  return {
    key,
    values: values ?? [{ value, expires_ms: version.expires_ms }],
    written_ms: version.wall_ms,
  };
}

/**
 * The fields of an entry as JSON, without the braces. Backups store this text, so later releases may add fields, but
 * must not change or remove any.
 */
export function encodeFields({ key, values }: BackupEntry): string {
  const head = `"key":${JSON.stringify(key)},`;
  if (values.length > 1) return `${head}"siblings":${JSON.stringify(values)}`;
  const [{ value, expires_ms }] = values as [Value];
  return `${head}"value":${JSON.stringify(value)}${
    expires_ms === undefined ? "" : `,"expires_ms":${expires_ms}`
  }`;
}

/** The values among the fields of an entry; undefined if they are malformed. */
export function parseValues(
  { value, expires_ms, siblings }: Readonly<Record<string, unknown>>,
): Value[] | undefined {
  if (siblings !== undefined && (value !== undefined || expires_ms !== undefined)) return undefined;
  const values = siblings ?? [{ value, expires_ms }];
  return Array.isArray(values) && values.length > 0 && values.every(isValue) ? values : undefined;
}

function isValue(each: Partial<Value> | null): boolean {
  return typeof each?.value === "string" &&
    (each.expires_ms === undefined || Number.isSafeInteger(each.expires_ms));
}

/** The items that two streams have for one key. An item is undefined if its stream lacks the key. */
export type Pair<Item = BackupEntry> = readonly [Item, Item | undefined] | readonly [undefined, Item];

/** Merge-joins two streams by key. Yields a key only when both streams have been read up to that key. */
export async function* paired<Item extends Pick<BackupEntry, "key">>(
  left: Entries<Item>,
  right: Entries<Item>,
): AsyncGenerator<Pair<Item>[]> {
  await using a = new Cursor(left);
  await using b = new Cursor(right);
  for (;;) {
    await a.fill();
    await b.fill();
    if (a.head === undefined && b.head === undefined) return;
    const pairs: Pair<Item>[] = [];
    const hasLeft = a.head !== undefined;
    const hasRight = b.head !== undefined;
    while ((a.head !== undefined) === hasLeft && (b.head !== undefined) === hasRight) {
      pairs.push(takePair(a, b));
    }
    yield pairs;
  }
}

/** Takes the items with the lowest key from two cursors. Requires: at least one cursor has an item. */
function takePair<Item extends Pick<BackupEntry, "key">>(a: Cursor<Item>, b: Cursor<Item>): Pair<Item> {
  if (b.head === undefined) return [a.take(), undefined];
  if (a.head === undefined) return [undefined, b.take()];
  const order = compareKeys(a.head.key, b.head.key);
  if (order > 0) return [undefined, b.take()];
  return [a.take(), order === 0 ? b.take() : undefined];
}

class Cursor<Item> {
  readonly #batches: AsyncIterator<readonly Item[]>;
  #batch: readonly Item[] = [];
  #at = 0;

  constructor(entries: Entries<Item>) {
    this.#batches = entries[Symbol.asyncIterator]();
  }

  /**
   * The next item; undefined if the current batch is used up. Right after `fill`, undefined means the end of the
   * stream.
   */
  get head(): Item | undefined {
    return this.#batch[this.#at];
  }

  take(): Item {
    return this.#batch[this.#at++]!;
  }

  async fill(): Promise<void> {
    while (this.head === undefined) {
      const next = await this.#batches.next();
      if (next.done) return;
      this.#batch = next.value;
      this.#at = 0;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#batches.return?.();
  }
}

/** The sizes of an entry: the bytes of its largest value, the bytes of all its values, and the number of values. */
export interface Sizes {
  readonly largest: number;
  readonly total: number;
  readonly count: number;
}

export function sizesOf({ values }: BackupEntry): Sizes {
  let largest = 0;
  let total = 0;
  for (const { value } of values) {
    const bytes = utf8Length(value);
    largest = Math.max(largest, bytes);
    total += bytes;
  }
  return { largest, total, count: values.length };
}

/** A generous estimate of the metadata that is stored with each value. */
const VERSION_BYTES = 1024;

/** Why a keyspace cannot store an entry of these sizes; undefined if it can. */
export function sizeProblem(
  { largest, total, count }: Sizes,
  { name, siblings, siblingsMax, replication }: KeyspaceConfig,
  settings: Settings,
): string | undefined {
  const raise = "raise it with quartet client setting";
  if (largest > settings.valueBytesMax) {
    return `has a value of ${largest} bytes, and value_bytes_max is ${settings.valueBytesMax}; ${raise} value_bytes_max ${largest}`;
  }
  if (!siblings) {
    return count === 1
      ? undefined
      : `has ${count} siblings, and ${name} keeps none; use a keyspace with siblings = true`;
  }
  if (count > siblingsMax) {
    return `has ${count} siblings, and ${name}.siblings_max is ${siblingsMax}; ${raise} ${name}.siblings_max ${count}`;
  }
  const room = siblingBytesMax(settings, replication);
  if (total <= room) return undefined;
  const needed = (total + count * VERSION_BYTES) * (replication + 1);
  return `has ${total} bytes, and a key of ${name} has room for ${room}, which follows from value_bytes_max; ${raise} value_bytes_max ${needed}`;
}

/** Formats a key for a message: quoted, and shortened if it is long. */
export function keyText(key: WireKey): string {
  return JSON.stringify(typeof key === "string" && key.length > 60 ? `${key.slice(0, 60)}…` : key);
}
