/**
 * Divides the ranges that a pass must compare into `list` requests that can be in flight together.
 *
 * The peer ends its answer when a page is full, and only then does the pass learn where the next page begins.
 * To send the next request without waiting for that, the pass estimates from earlier answers how many cells
 * fill a page, and asks for that many cells in each request. A wrong estimate costs only time: the range that
 * an answer leaves out is requested again.
 * @module
 */
import { BATCH_READ_BYTES } from "../../protocol/limits.ts";
import type { CellRange } from "../merkle/tree.ts";
import {
  cellCountOf,
  type CellKey,
  cellKeyOf,
  type KeyPage,
  KeyPages,
  type KeySource,
  pageAfter,
  splitPage,
} from "./page.ts";

/**
 * A request asks for enough cells to fill this share of a page, so that most answers cover their whole range.
 */
const FILL_SHARE = 0.8;

/**
 * The estimates `#answerBytes` and `#peerReadBytes` jump up after a large answer, and then decay by this
 * factor with each later answer.
 */
const FADING = 0.9;

/** The ranges of one keyspace that are still to be requested. */
export class Lists {
  readonly #source: KeySource;
  readonly #unread: KeyPages;
  /** Ranges that were cut off a request, or left out by an answer. */
  readonly #rests: KeyPage[] = [];
  /** A moving average of the answer size per cell; undefined until the first answer. */
  #bytesPerCell: number | undefined;
  #answerBytes = 0;
  #answerKeys = 0;
  #peerReadBytes = 0;

  constructor(source: KeySource, spans: readonly CellRange[]) {
    this.#source = source;
    this.#unread = new KeyPages(source, spans);
  }

  /** The number of ranges that are not requested yet. */
  get leftCount(): number {
    return this.#unread.leftCount + this.#rests.length;
  }

  /** The likely size of the next answer; undefined until the first answer has arrived. */
  get expected(): { readonly bytes: number; readonly keys: number } | undefined {
    return this.#bytesPerCell === undefined
      ? undefined
      : { bytes: this.#answerBytes, keys: this.#answerKeys };
  }

  /** An estimate of the bytes that the peer reads to answer a list, apart from the records that it sends. */
  get peerReadBytes(): number {
    return this.#peerReadBytes;
  }

  /** Takes a range whose answer should fit into `pageBytes`. Requires: a range is left. */
  take(pageBytes: number): KeyPage {
    const whole = this.#rests.pop() ?? this.#unread.next()!;
    if (this.#bytesPerCell === undefined) return whole;
    const cellCount = Math.max(1, Math.floor(FILL_SHARE * pageBytes / this.#bytesPerCell));
    const [page, rest] = splitPage(this.#source, whole, cellCount);
    if (rest !== undefined) this.#rests.push(rest);
    return page;
  }

  /**
   * Shortens a page from `take` to its first `count` keys, and keeps the rest of its range for a later
   * request.
   */
  shorten(page: KeyPage, count: number): KeyPage {
    if (count === page.keys.length) return page;
    const { keyspace } = this.#source;
    const until = page.keys[count - 1]!;
    this.#rests.push(pageAfter(keyspace, page, cellKeyOf(keyspace, until)));
    return { ...page, keys: page.keys.slice(0, count), until };
  }

  /** Notes the answer for a range. With `last`, the answer covers the range only up to that key. */
  onAnswer(
    page: KeyPage,
    { bytes, keys, last }: {
      readonly bytes: number;
      readonly keys: number;
      readonly last: CellKey | undefined;
    },
  ): void {
    const bytesPerCell = bytes / Math.max(1, cellCountOf(this.#source, page, last?.key));
    this.#bytesPerCell = ((this.#bytesPerCell ?? bytesPerCell) + bytesPerCell) / 2;
    this.#answerBytes = Math.max(bytes, Math.floor(FADING * this.#answerBytes));
    this.#answerKeys = keys;
    // If an answer is incomplete although it has no records, assume that the peer has stopped at its limit of
    // bytes to read.
    this.#peerReadBytes = last !== undefined && keys === 0
      ? BATCH_READ_BYTES
      : Math.floor(FADING * this.#peerReadBytes);
    if (last !== undefined) this.#rests.push(pageAfter(this.#source.keyspace, page, last));
  }
}
