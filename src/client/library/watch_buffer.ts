/**
 * What a watch has read, and its program has not handled yet.
 *
 * A replica keeps only the recent changes of a keyspace, whichever keys they concern. A watch that stopped reading while
 * its program works would soon have to start over. So it reads on until this buffer is full.
 *
 * A watch of an eventual keyspace reports only the latest value of a key, so a slow program skips the others. Here too a
 * newer change replaces one that still waits.
 * @module
 */
import type { Failure } from "../../protocol/failure.ts";
import type { Change } from "../../protocol/reply.ts";
import type { WatchBatch } from "../watch.ts";
import type { WireKey } from "../../protocol/request.ts";

const COUNT_MAX = 16 * 1024;
const CHARS_MAX = 16 * 1024 * 1024;

/** The current values take only this share of the buffer, which leaves the rest for changes. */
const PAGES_SHARE = 1 / 2;

/** A program may never read its watch. Until it begins, the buffer is full after so many batches with changes. */
const UNREAD_BATCHES_MAX = 16;

/** A failure keeps its place, because the progress of a later batch tells the program that it is over. */
export type Buffered = WatchBatch | { readonly failure: Failure };

/** Asked when a key changes again while it waits. It says false unless it is sure. */
export type IsEventual = (key: WireKey) => boolean;

export class WatchBuffer {
  /** The first one stays while the program handles it. */
  readonly #items: Buffered[] = [];
  /** The last change of each key, among the batches since the last reset that the program has not begun. */
  readonly #waiting = new Map<WireKey, { readonly changes: Change[]; readonly at: number }>();
  /** The share of the buffer that each item has taken, unless it came while pages were waiting. */
  readonly #pageShares = new Map<Buffered, number>();
  readonly #waiters: (() => void)[] = [];
  readonly #findMode: () => IsEventual;
  #isEventual: IsEventual;
  #count = 0;
  #chars = 0;
  /** Undefined once the program has begun to read. */
  #unreadCount: number | undefined = 0;
  #arePagesWaiting = false;
  #isEnded = false;

  constructor(findMode: () => IsEventual) {
    this.#findMode = findMode;
    this.#isEventual = findMode();
  }

  get isEmpty(): boolean {
    return this.#items.length === 0;
  }

  add(given: Buffered): void {
    if (this.#unreadCount !== undefined && !isCursorOnly(given)) this.#unreadCount++;
    const item = "changes" in given ? { ...given, changes: this.#merge(given) } : given;
    // Of several cursors in a row, only the last one matters.
    if (this.#items.length > 1 && isCursorOnly(item) && isCursorOnly(this.#items.at(-1)!)) {
      this.#forget(this.#items.pop()!);
    }
    const size = sizeOf(item);
    this.#items.push(item);
    this.#count += size.count;
    this.#chars += size.chars;
    if (!this.#arePagesWaiting) this.#pageShares.set(item, shareOf(size.count, size.chars));
    this.#wake();
  }

  /** Waits for an item, which the program then begins. Resolves to undefined if none will come. */
  async first(): Promise<Buffered | undefined> {
    this.#unreadCount = undefined;
    this.#wake();
    await this.#until(() => !this.isEmpty);
    const [item] = this.#items;
    const changes = item !== undefined && "changes" in item ? item.changes : [];
    for (const { key } of changes) if (this.#waiting.get(key)?.changes === changes) this.#waiting.delete(key);
    return item;
  }

  removeFirst(): void {
    this.#forget(this.#items.shift()!);
    this.#wake();
  }

  /** Resolves when more may be read. */
  room(): Promise<void> {
    return this.#until(() => !this.#isFull);
  }

  /** The changes that arrive while a page waits do not count, or they could keep it waiting for good. */
  hasRoomForPage(): boolean {
    let share = 0;
    for (const each of this.#pageShares.values()) share += each;
    this.#arePagesWaiting = share >= PAGES_SHARE;
    return !this.#arePagesWaiting;
  }

  /** No further item will be added. */
  end(): void {
    this.#isEnded = true;
    this.#wake();
  }

  get #isFull(): boolean {
    return shareOf(this.#count, this.#chars) >= 1 || (this.#unreadCount ?? 0) >= UNREAD_BATCHES_MAX;
  }

  /** Lets changes replace those that wait, and returns the others. */
  #merge(batch: WatchBatch): Change[] {
    if (batch.isReset) {
      this.#waiting.clear();
      // The keyspace may have been purged, and created again.
      this.#isEventual = this.#findMode();
    }
    const changes: Change[] = [];
    for (const change of batch.changes) {
      const older = this.#waiting.get(change.key);
      if (older !== undefined && older.changes !== changes && this.#isEventual(change.key)) {
        this.#chars += charsOf(change) - charsOf(older.changes[older.at]!);
        older.changes[older.at] = change;
      } else {
        this.#waiting.set(change.key, { changes, at: changes.length });
        changes.push(change);
      }
    }
    return changes;
  }

  #forget(item: Buffered): void {
    const { count, chars } = sizeOf(item);
    this.#count -= count;
    this.#chars -= chars;
    this.#pageShares.delete(item);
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

function sizeOf(item: Buffered): { readonly count: number; readonly chars: number } {
  const changes = "changes" in item ? item.changes : [];
  return { count: Math.max(1, changes.length), chars: changes.reduce((sum, each) => sum + charsOf(each), 0) };
}

function shareOf(count: number, chars: number): number {
  return Math.max(count / COUNT_MAX, chars / CHARS_MAX);
}

function charsOf({ key, value = "", siblings = [] }: Change): number {
  return siblings.reduce((sum, each) => sum + (each.value?.length ?? 0), String(key).length + value.length);
}
