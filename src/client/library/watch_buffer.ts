/**
 * What a watch has read, and its program has not handled yet.
 *
 * A replica keeps only the recent changes of a keyspace, whichever keys they concern. A watch that stopped reading while
 * its program works would soon have to start over. So it reads on until this buffer is full.
 * @module
 */
import type { Failure } from "../../protocol/failure.ts";
import type { Change } from "../../protocol/reply.ts";
import type { WatchBatch } from "../watch.ts";

const COUNT_MAX = 16 * 1024;
const CHARS_MAX = 16 * 1024 * 1024;

/** The current values take only this share of the buffer, which leaves the rest for changes. */
const PAGES_SHARE = 1 / 2;

/** A failure keeps its place, because the progress of a later batch tells the program that it is over. */
export type Buffered = WatchBatch | { readonly failure: Failure };

export class WatchBuffer {
  /** The first one stays while the program handles it. */
  readonly #items: Buffered[] = [];
  #count = 0;
  #chars = 0;
  #isEnded = false;
  readonly #waiters: (() => void)[] = [];

  get isEmpty(): boolean {
    return this.#items.length === 0;
  }

  add(item: Buffered): void {
    // Of several cursors in a row, only the last one matters.
    if (this.#items.length > 1 && isCursorOnly(item) && isCursorOnly(this.#items.at(-1)!)) {
      this.#tally(this.#items.pop()!, -1);
    }
    this.#items.push(item);
    this.#tally(item, 1);
  }

  /** Waits for an item. Resolves to undefined if none will come. */
  async first(): Promise<Buffered | undefined> {
    await this.#until(() => !this.isEmpty);
    return this.#items[0];
  }

  removeFirst(): void {
    this.#tally(this.#items.shift()!, -1);
  }

  /** Resolves when more may be read. */
  room(): Promise<void> {
    return this.#until(() => this.#usedShare < 1);
  }

  get hasRoomForPage(): boolean {
    return this.#usedShare < PAGES_SHARE;
  }

  /** No further item will be added. */
  end(): void {
    this.#isEnded = true;
    this.#wake();
  }

  get #usedShare(): number {
    return Math.max(this.#count / COUNT_MAX, this.#chars / CHARS_MAX);
  }

  #tally(item: Buffered, sign: 1 | -1): void {
    const changes = "changes" in item ? item.changes : [];
    this.#count += sign * Math.max(1, changes.length);
    for (const change of changes) this.#chars += sign * charsOf(change);
    this.#wake();
  }

  #wake(): void {
    for (const wake of this.#waiters.splice(0)) wake();
  }

  async #until(holds: () => boolean): Promise<void> {
    while (!holds() && !this.#isEnded) await new Promise<void>((resolve) => this.#waiters.push(resolve));
  }
}

function isCursorOnly(item: Buffered): boolean {
  return "changes" in item && item.changes.length === 0 && !item.isReset;
}

function charsOf({ key, value = "", siblings = [] }: Change): number {
  return siblings.reduce((sum, each) => sum + (each.value?.length ?? 0), String(key).length + value.length);
}
