/** The order of keys in anti-entropy, and pages of the local keys in that order. @module */
import type { ByteString } from "../../base/bytes.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { REPAIR_KEYS_MAX, REPAIR_LIST_BYTES_MAX, REPAIR_SPANS_MAX } from "../../protocol/limits.ts";
import type { CellKey, KeyspaceLeaves } from "../merkle/leaves.ts";
import type { CellRange, MerkleTree } from "../merkle/tree.ts";

/** An upper bound for the size of a key's stamp and digest in a list, with JSON punctuation. */
const DIGEST_BYTES = 40;

/** The approximate maximum number of cells whose keys are read together. */
const RUN_CELLS_MAX = 128;

/** The keys that this replica shares with a peer in one keyspace. */
export interface KeySource {
  readonly keyspace: Keyspace;
  readonly tree: MerkleTree;
  readonly leaves: KeyspaceLeaves;
}

export type { CellKey };

/** The position of a key in the order of anti-entropy: by cell, and within a cell by bytes. */
export function cellKeyOf(keyspace: Keyspace, key: ByteString): CellKey {
  return { cell: keyspace.cellOf(key), key };
}

/** Compares two positions: negative if `a` comes before `b`. */
export function compareCellKeys(a: CellKey, b: CellKey): number {
  return a.cell - b.cell || (a.key < b.key ? -1 : a.key > b.key ? 1 : 0);
}

/** The keys of a span, in order. */
export function* cellKeysIn(
  { tree, leaves }: Pick<KeySource, "tree" | "leaves">,
  span: CellRange,
): Iterable<CellKey> {
  const cells = tree.cellsOf(span);
  for (let i = 0; i < cells.length;) {
    const first = cells[i++]!;
    if (!leaves.hasKeys(first)) continue;
    // Adjacent cells are read together. Why: starting a scan usually costs more than reading a cell.
    let last = first;
    while (i < cells.length && cells[i] === last + 1 && last - first < RUN_CELLS_MAX) last = cells[i++]!;
    yield* leaves.keysIn(first, last);
  }
}

/**
 * An upper bound for the size of a key's entry in a `list` message. It adds the key's JSON length, which
 * includes escapes, to its byte length, which accounts for UTF-8.
 */
export function listBytesOf(keyspace: Keyspace, key: ByteString): number {
  return JSON.stringify(keyspace.wireKey(key)).length + key.length + DIGEST_BYTES;
}

/** One page of local keys from the spans to compare. */
export interface KeyPage {
  readonly spans: readonly CellRange[];
  readonly keys: readonly ByteString[];
  /** The page covers the keys after `after` and up to `until`. An undefined bound means no limit. */
  readonly after: ByteString | undefined;
  readonly until: ByteString | undefined;
}

/** The part of a page after a key. */
export function pageAfter(keyspace: Keyspace, page: KeyPage, cellKey: CellKey): KeyPage {
  return {
    ...page,
    // The spans are shortened too. Why: the peer need not search the cells before the key again.
    spans: spansWithin(page.spans, cellKey.cell, Infinity),
    keys: page.keys.slice(countWhile(keyspace, page.keys, (other) => compareCellKeys(other, cellKey) <= 0)),
    after: cellKey.key,
  };
}

/**
 * The number of cells in a page that both this replica and the peer store, up to and including the cell of the key
 * `last`.
 */
export function cellCountOf({ keyspace, tree }: KeySource, page: KeyPage, last = page.until): number {
  const end = last === undefined ? Infinity : keyspace.cellOf(last) + 1;
  return spansWithin(page.spans, 0, end).reduce((count, span) => count + tree.cellsOf(span).length, 0);
}

/**
 * Splits a page in two after `cellCount` of the cells that both this replica and the peer store. Returns only the page
 * itself if it has no more such cells than that. Each key belongs to exactly one of the two parts, because the parts
 * have disjoint spans and keep the page's `after` and `until`. Requires: `cellCount` > 0.
 */
export function splitPage(
  { keyspace, tree }: KeySource,
  page: KeyPage,
  cellCount: number,
): [KeyPage, KeyPage?] {
  const lastCell = page.until === undefined ? Infinity : keyspace.cellOf(page.until);
  let leftCount = cellCount;
  for (const span of page.spans) {
    const cells = tree.cellsOf(span);
    const cut = cells[leftCount];
    leftCount -= cells.length;
    if (cut === undefined) continue;
    if (cut > lastCell) break;
    const keyCount = countWhile(keyspace, page.keys, ({ cell }) => cell < cut);
    return [
      { ...page, spans: spansWithin(page.spans, 0, cut), keys: page.keys.slice(0, keyCount) },
      { ...page, spans: spansWithin(page.spans, cut, Infinity), keys: page.keys.slice(keyCount) },
    ];
  }
  return [page];
}

/** The parts of the spans in the cells [first, end). */
function spansWithin(spans: readonly CellRange[], first: number, end: number): CellRange[] {
  return spans.filter((span) => span.end > first && span.begin < end)
    .map((span) => ({ begin: Math.max(span.begin, first), end: Math.min(span.end, end) }));
}

/** The number of keys before the first one whose position fails the test. */
function countWhile(
  keyspace: Keyspace,
  keys: readonly ByteString[],
  test: (cellKey: CellKey) => boolean,
): number {
  const index = keys.findIndex((key) => !test(cellKeyOf(keyspace, key)));
  return index < 0 ? keys.length : index;
}

/**
 * Pages through the local keys of some spans. A key that is added during the iteration appears if its page
 * has not been read yet.
 */
export class KeyPages {
  readonly #source: KeySource;
  readonly #spans: readonly CellRange[];
  #spanIndex = 0;
  /** The last key of the previous page, if that page ended within a span. */
  #after: CellKey | undefined;

  constructor(source: KeySource, spans: readonly CellRange[]) {
    this.#source = source;
    this.#spans = spans;
  }

  /** The number of unfinished spans. */
  get leftCount(): number {
    return this.#spans.length - this.#spanIndex;
  }

  /** The next page; undefined at the end. */
  next(): KeyPage | undefined {
    if (this.leftCount === 0) return undefined;
    const after = this.#after;
    const spans: CellRange[] = [];
    const keys: ByteString[] = [];
    let last: CellKey | undefined;
    let bytes = 0;
    for (; this.leftCount > 0 && spans.length < REPAIR_SPANS_MAX; this.#spanIndex++) {
      const span = this.#rest();
      spans.push(span);
      const previous = this.#after;
      for (const cellKey of cellKeysIn(this.#source, span)) {
        if (previous !== undefined && compareCellKeys(cellKey, previous) <= 0) continue;
        const { key } = cellKey;
        const size = listBytesOf(this.#source.keyspace, key);
        if (keys.length > 0 && (keys.length === REPAIR_KEYS_MAX || bytes + size > REPAIR_LIST_BYTES_MAX)) {
          this.#after = last;
          return { spans, keys, after: after?.key, until: last!.key };
        }
        keys.push(key);
        bytes += size;
        last = cellKey;
      }
      this.#after = undefined;
    }
    return { spans, keys, after: after?.key, until: undefined };
  }

  /** The rest of the current span. */
  #rest(): CellRange {
    const span = this.#spans[this.#spanIndex]!;
    if (this.#after === undefined) return span;
    return { begin: Math.max(span.begin, this.#after.cell), end: span.end };
  }
}
