/**
 * Links each open range delete with the other open writes of keys in its range. `key_order.ts` orders linked writes as
 * it orders the neighbours in the list of a key.
 * @module
 */
import { utf8ByteString } from "../../base/bytes.ts";
import type { RangeBounds } from "../../protocol/request.ts";
import type { KeyPosition } from "./call.ts";

/** Whether a write may concern a key. It errs towards true, which only makes another write wait. */
export type Covers = (key: string) => boolean;

type Links = Readonly<Record<"before" | "after", Set<KeyPosition>>>;

const NO_POSITIONS: ReadonlySet<KeyPosition> = new Set();

export class RangeOrder {
  readonly #open = new Map<KeyPosition, Covers>();
  readonly #links = new Map<KeyPosition, Links>();

  /** The keys that the write at this position deletes; undefined unless it is that of a range delete. */
  coversAt(position: KeyPosition): Covers | undefined {
    return this.#open.get(position);
  }

  linked(position: KeyPosition, side: keyof Links): ReadonlySet<KeyPosition> {
    return this.#links.size === 0 ? NO_POSITIONS : this.#links.get(position)?.[side] ?? NO_POSITIONS;
  }

  /** Puts the write of a key behind the open range deletes that cover the key. */
  enterKey(position: KeyPosition): void {
    if (this.#open.size === 0) return;
    for (const [range, covers] of this.#open) if (covers(position.key)) this.#link(range, position);
  }

  /** Puts a range delete behind the open writes of its keys. `lists` has the last write of each key. */
  enterRange(position: KeyPosition, covers: Covers, lists: Iterable<[string, KeyPosition]>): void {
    for (const [key, last] of lists) {
      if (key === position.key || !covers(key)) continue;
      for (let each: KeyPosition | undefined = last; each !== undefined; each = each.before) {
        this.#link(each, position);
      }
    }
    this.#open.set(position, covers);
  }

  leave(position: KeyPosition): void {
    if (this.#open.size === 0 && this.#links.size === 0) return;
    for (const earlier of this.linked(position, "before")) this.#links.get(earlier)!.after.delete(position);
    for (const later of this.linked(position, "after")) this.#links.get(later)!.before.delete(position);
    this.#links.delete(position);
    this.#open.delete(position);
  }

  #link(earlier: KeyPosition, later: KeyPosition): void {
    if (earlier.call === later.call || !earlier.keyspace.mayBe(later.keyspace)) return;
    this.#linksOf(earlier).after.add(later);
    this.#linksOf(later).before.add(earlier);
  }

  #linksOf(position: KeyPosition): Links {
    if (!this.#links.has(position)) this.#links.set(position, { before: new Set(), after: new Set() });
    return this.#links.get(position)!;
  }
}

/** The bounds may come from a program without type checks. */
export function coversOf(ranges: readonly RangeBounds[]): Covers {
  const tests = ranges.map(coversOfOne);
  return tests.length === 1 ? tests[0]! : (key) => tests.some((covers) => covers(key));
}

function coversOfOne(range: RangeBounds): Covers {
  const prefix = typeof range.prefix === "string" ? range.prefix : "";
  const after = typeof range.after === "string" ? utf8ByteString(range.after) : "";
  const before = typeof range.before === "string" ? utf8ByteString(range.before) : undefined;
  const mayHaveNumbers = /^\d*$/.test(prefix);
  return (key) => {
    // Cover all small numbers, because they may be byte keys, which have another order and several spellings.
    if (mayHaveNumbers && /^0*\d{1,3}$/.test(key)) return true;
    if (!key.startsWith(prefix)) return false;
    const bytes = utf8ByteString(key);
    return bytes > after && (before === undefined || bytes < before);
  };
}
