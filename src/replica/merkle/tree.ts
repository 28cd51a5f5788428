/**
 * A Merkle tree over the cells that two replicas share, and the walk through it that finds the differences.
 *
 * **Idea.** The keys of a keyspace are divided into numbered cells. For each cell a replica keeps a leaf: the
 * XOR of the 64-bit digests of all records in it. The hash of a range of cells is the XOR of their leaves. If
 * two replicas have the same records, their hashes are equal for every range. If the hashes of a range
 * differ, the replicas compare the hashes of its parts, and so on down to buckets, whose keys they compare
 * one by one.
 *
 * ```
 * width 65,536   [                 differs                  ]   1 hash
 * width  4,096   [ = ][ = ][ differs ][ = ] … [ = ]            16 hashes
 * width    256             [ = ][ differs ] … [ = ]            16 hashes for each range that differs
 * width     16             …
 * width      1                 ▪ a bucket: its keys are compared
 * ```
 *
 * The tree uses XOR instead of hashing the hashes of the level below. Why: the hash of any range, for any set
 * of cells that is shared with a peer, is available at once. No tree is stored or rebuilt when members
 * change, and a write changes only one leaf. The drawback: an attacker who can choose records freely can
 * construct two different sets with the same hash. Peers are trusted, and a client can choose keys and
 * values, but not the stamp, which the digest includes.
 *
 * **Pitfalls.**
 * - Digests must be mixed before the XOR. Checksums are linear: the same change in two records could cancel
 *   out.
 * - Cells must not depend on the members, or a membership change would make the leaves useless.
 * - A hash of 0 means "empty". If a range is empty on one side, there is nothing to compare, and the other
 *   side sends its keys.
 * - Both replicas continue to write during a walk. A range that differs at one level may be equal at the
 *   next, and the next walk finds keys that changed after their range was compared. So an answer only shows
 *   where records may differ.
 * - Two replicas may temporarily disagree about their shared cells. Ranges are named by cell numbers and not
 *   by positions in the shared set, so that such a disagreement costs an extra comparison but corrupts
 *   nothing.
 *
 * **References.** Merkle, "A Digital Signature Based on a Conventional Encryption Function" (1987); DeCandia
 * et al., "Dynamo" (2007), section 4.7; Bellare and Micciancio, "A New Paradigm for Collision-Free Hashing"
 * (1997), on XOR.
 * @module
 */
import { assert } from "../../base/assert.ts";
import { mark } from "../../base/mark.ts";
import { type LeafTable, lowerBound } from "./leaf_table.ts";

/** The maximum number of parts into which a differing range is split. */
const FAN_OUT = 16;

/** The maximum number of ranges in one request; their hashes take at most 44 KiB. */
const SPLIT_RANGES_MAX = 256;

/** The length of a hash on the wire. */
const HASH_CHARS = 11;

/** The URL-safe base64 alphabet. */
const DIGITS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/** A range of cells: [begin, end). */
export interface CellRange {
  readonly begin: number;
  readonly end: number;
}

/** Cells in which two replicas differ. */
export interface DifferingRange extends CellRange {
  /** Whether the peer has no keys in these cells. */
  readonly isPeerEmpty: boolean;
}

/**
 * Ranges of `width` cells, each split into `parts` parts. The range with index i begins at cell i · width.
 */
export interface Split {
  readonly width: number;
  readonly parts: number;
  /** The indexes of the ranges, ascending. */
  readonly ranges: readonly number[];
}

/**
 * The indexes of the parts whose hashes differ. `lacking` lists the differing parts that are empty on the
 * replica that answers.
 */
export interface Comparison {
  readonly differ: readonly number[];
  readonly lacking: readonly number[];
}

/**
 * The tree of one replica over some cells of one keyspace. The tree is a view, so changes of the leaves are
 * visible at once.
 */
export class MerkleTree {
  /** The total number of cells in the keyspace. Invariant: the number is a power of two. */
  readonly cellCount: number;
  readonly #leaves: LeafTable;
  /** The cells in the tree. Invariant: the cells are in ascending order. */
  readonly #cells: Uint32Array;
  /**
   * For each group of cells: its cached hash in two halves, and its change count when the hash was computed.
   * The cache helps because most comparisons need the hash of all cells, and usually few leaves have changed
   * since the last comparison.
   */
  readonly #upper: Uint32Array;
  readonly #lower: Uint32Array;
  readonly #changes: Uint32Array;
  #root = { changeCount: 0, hash: EMPTY };

  constructor(leaves: LeafTable, cells: Uint32Array) {
    this.cellCount = leaves.cellCount;
    this.#leaves = leaves;
    this.#cells = cells;
    this.#upper = new Uint32Array(leaves.changes.length);
    this.#lower = new Uint32Array(leaves.changes.length);
    this.#changes = new Uint32Array(leaves.changes.length);
  }

  /** The cells of a span that are in the tree. */
  cellsOf({ begin, end }: CellRange): Uint32Array {
    return this.#cells.subarray(lowerBound(this.#cells, begin), lowerBound(this.#cells, end));
  }

  /**
   * The hash of a span in its wire form; `EMPTY` if there are no records. Requires: the span is a range of a
   * split, or a part of one.
   */
  hashOf(span: CellRange): string {
    const { changes } = this.#leaves;
    const width = this.cellCount / changes.length;
    if (span.end - span.begin < width) {
      const { upper, lower } = this.#compute(span);
      return hashText(upper, lower);
    }
    let upper = 0;
    let lower = 0;
    for (let group = span.begin / width; group < span.end / width; group++) {
      if (this.#changes[group] !== changes[group]) {
        const computed = this.#compute(rangeOf(group, width));
        this.#upper[group] = computed.upper;
        this.#lower[group] = computed.lower;
        this.#changes[group] = changes[group]!;
      }
      upper ^= this.#upper[group]!;
      lower ^= this.#lower[group]!;
    }
    return hashText(upper, lower);
  }

  #compute(span: CellRange): { readonly upper: number; readonly lower: number } {
    const leaves = this.#leaves;
    const cells = this.cellsOf(span);
    let upper = 0;
    let lower = 0;
    for (let i = 0; i < cells.length; i++) {
      upper ^= leaves.high(cells[i]!);
      lower ^= leaves.low(cells[i]!);
    }
    return { upper, lower };
  }

  /** The concatenated hashes of all parts of a split. */
  hashesOf(split: Split): string {
    const width = split.width / split.parts;
    let hashes = "";
    for (const index of partsOf(split)) hashes += this.hashOf(rangeOf(index, width));
    return hashes;
  }

  get rootHash(): string {
    const { changeCount } = this.#leaves;
    if (this.#root.changeCount !== changeCount) {
      this.#root = { changeCount, hash: this.hashOf(rangeOf(0, this.cellCount)) };
    }
    return this.#root.hash;
  }

  /**
   * Compares a peer's hashes with the local hashes. Returns undefined if the split or the hashes are invalid
   * for this tree.
   */
  compare(split: Split, hashes: string): Comparison | undefined {
    if (!this.#isSplit(split) || hashes.length !== HASH_CHARS * split.ranges.length * split.parts) {
      return undefined;
    }
    const width = split.width / split.parts;
    const differ: number[] = [];
    const lacking: number[] = [];
    let at = 0;
    for (const index of partsOf(split)) {
      const own = this.hashOf(rangeOf(index, width));
      const theirs = hashes.slice(at, at + HASH_CHARS);
      at += HASH_CHARS;
      if (own === theirs) continue;
      differ.push(index);
      if (own === EMPTY) lacking.push(index);
    }
    return { differ, lacking };
  }

  #isSplit({ width, parts, ranges }: Split): boolean {
    if (!isPowerOfTwo(width) || !isPowerOfTwo(parts) || parts > Math.min(width, FAN_OUT)) return false;
    if (width > this.cellCount || ranges.length > SPLIT_RANGES_MAX) return false;
    return ranges.every((range, i) => range < this.cellCount / width && (i === 0 || range > ranges[i - 1]!));
  }
}

/** The hash of an empty range. */
const EMPTY = hashText(0, 0);

/** One walk from the root down to the differences, as a sequence of requests to the peer. */
export class MerkleWalk {
  readonly #tree: MerkleTree;
  readonly #bucketWidth: number;
  /** The width of the ranges in `#ranges`. */
  #width: number;
  /** Ranges that differ and must still be split. The first request compares the root without splitting it. */
  #ranges: number[] = [0];
  #isFirst = true;
  /** The differing ranges of the next smaller width. */
  #finer: number[] = [];
  #asked: Split | undefined;
  readonly #found: DifferingRange[] = [];

  /**
   * `bucketCount`: the maximum number of buckets at the lowest level. Requires: `bucketCount` is a power of
   * two.
   */
  constructor(tree: MerkleTree, bucketCount: number) {
    this.#tree = tree;
    this.#width = tree.cellCount;
    this.#bucketWidth = Math.max(1, tree.cellCount / bucketCount);
  }

  /** The next request, which stays the same until the peer answers; undefined at the end of the walk. */
  question(): Split | undefined {
    if (this.#asked !== undefined) return this.#asked;
    if (this.#ranges.length === 0 && this.#finer.length > 0) {
      this.#width /= this.#parts;
      this.#ranges = this.#finer;
      this.#finer = [];
    }
    if (this.#ranges.length === 0) return undefined;
    const parts = this.#isFirst ? 1 : this.#parts;
    const ranges = this.#ranges.splice(0, SPLIT_RANGES_MAX);
    this.#asked = { width: this.#width, parts, ranges };
    return this.#asked;
  }

  /** Handles the peer's answer. Requires: a request from `question` is pending. */
  onCompared({ differ, lacking }: Comparison): void {
    const asked = this.#asked;
    assert(asked !== undefined, "received a comparison, but no request is pending");
    this.#asked = undefined;
    const width = asked.width / asked.parts;
    const parts = new Set(partsOf(asked));
    const isLacking = new Set(lacking);
    for (const index of differ) {
      // Ignore parts that were not requested.
      if (!parts.delete(index)) continue;
      const span = rangeOf(index, width);
      const isOursEmpty = this.#tree.hashOf(span) === EMPTY;
      if (isLacking.has(index) || isOursEmpty || width <= this.#bucketWidth) {
        if (width > this.#bucketWidth) mark("merkle tree: range not split because one side is empty");
        this.#found.push({ ...span, isPeerEmpty: isLacking.has(index) });
      } else if (this.#isFirst) this.#ranges.push(index);
      else this.#finer.push(index);
    }
    this.#isFirst = false;
  }

  /**
   * The differing spans, ascending. Adjacent spans with the same `isPeerEmpty` are merged. Requires: the walk
   * has ended.
   */
  found(): DifferingRange[] {
    const found = this.#found.sort((a, b) => a.begin - b.begin);
    const spans: DifferingRange[] = [];
    for (const span of found) {
      const last = spans.at(-1);
      if (last?.end !== span.begin || last.isPeerEmpty !== span.isPeerEmpty) spans.push(span);
      else spans[spans.length - 1] = { ...last, end: span.end };
    }
    return spans;
  }

  /** The number of parts for ranges of the current width. */
  get #parts(): number {
    return Math.min(FAN_OUT, this.#width / this.#bucketWidth);
  }
}

/** Encodes 64 bits as eleven base64 characters. */
export function hashText(high: number, low: number): string {
  return DIGITS[high >>> 26]! + DIGITS[high >>> 20 & 63] + DIGITS[high >>> 14 & 63] +
    DIGITS[high >>> 8 & 63] + DIGITS[high >>> 2 & 63] + DIGITS[(high & 3) << 4 | low >>> 28] +
    DIGITS[low >>> 22 & 63] + DIGITS[low >>> 16 & 63] + DIGITS[low >>> 10 & 63] +
    DIGITS[low >>> 4 & 63] + DIGITS[(low & 15) << 2];
}

function rangeOf(index: number, width: number): CellRange {
  return { begin: index * width, end: (index + 1) * width };
}

/** The indexes of all parts of a split. */
function* partsOf({ ranges, parts }: Split): Iterable<number> {
  for (const range of ranges) for (let part = 0; part < parts; part++) yield range * parts + part;
}

function isPowerOfTwo(count: number): boolean {
  return Number.isSafeInteger(count) && count > 0 && count <= 2 ** 30 && (count & count - 1) === 0;
}
