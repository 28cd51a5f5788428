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

/** The open writes that share a prefix: those of keys that start with it, and the range deletes that have it. */
interface Group {
  readonly keys: Set<KeyPosition>;
  readonly ranges: Set<KeyPosition>;
}

const NO_POSITIONS: ReadonlySet<KeyPosition> = new Set();

export class RangeOrder {
  readonly #open = new Map<KeyPosition, Covers>();
  /**
   * The groups by the length of their prefix, for each length that a range has had since none was open. Without them,
   * a burst of puts and prefix deletes would take quadratic time.
   */
  readonly #groups = new Map<number, Map<string, Group>>();
  /** The groups that each write is in. */
  readonly #groupsOf = new Map<
    KeyPosition,
    { readonly prefix: string; readonly groups: Map<string, Group> }[]
  >();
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
    for (const [length, groups] of this.#groups) {
      for (const range of this.#join(position, groups, position.key.slice(0, length), "keys").ranges) {
        if (this.#open.get(range)!(position.key)) this.#link(range, position);
      }
    }
  }

  /** Puts a range delete behind the open writes of its keys. `lists` has the last write of each key. */
  enterRange(
    position: KeyPosition,
    ranges: readonly RangeBounds[],
    lists: Iterable<[string, KeyPosition]>,
  ): void {
    const prefix = ranges.length === 1 ? prefixOf(ranges[0]!) : "";
    if (!this.#groups.has(prefix.length)) this.#addGroups(prefix.length, lists, position.key);
    const covers = coversOf(ranges);
    for (const each of this.#join(position, this.#groups.get(prefix.length)!, prefix, "ranges").keys) {
      if (covers(each.key)) this.#link(each, position);
    }
    this.#open.set(position, covers);
  }

  leave(position: KeyPosition): void {
    if (this.#open.size === 0) return;
    for (const earlier of this.linked(position, "before")) this.#links.get(earlier)!.after.delete(position);
    for (const later of this.linked(position, "after")) this.#links.get(later)!.before.delete(position);
    for (const { prefix, groups } of this.#groupsOf.get(position) ?? []) {
      const { keys, ranges } = groups.get(prefix)!;
      keys.delete(position);
      ranges.delete(position);
      if (keys.size + ranges.size === 0) groups.delete(prefix);
    }
    this.#groupsOf.delete(position);
    this.#links.delete(position);
    this.#open.delete(position);
    if (this.#open.size > 0) return;
    for (const table of [this.#groups, this.#groupsOf, this.#links]) table.clear();
  }

  /** Groups the open writes by prefixes of this length. `rangesKey` names the list of the range deletes. */
  #addGroups(length: number, lists: Iterable<[string, KeyPosition]>, rangesKey: string): void {
    const groups = new Map<string, Group>();
    this.#groups.set(length, groups);
    for (const [key, last] of lists) {
      if (key === rangesKey) continue;
      for (let each: KeyPosition | undefined = last; each !== undefined; each = each.before) {
        this.#join(each, groups, key.slice(0, length), "keys");
      }
    }
  }

  #join(position: KeyPosition, groups: Map<string, Group>, prefix: string, as: keyof Group): Group {
    const group = groups.get(prefix) ?? { keys: new Set(), ranges: new Set() };
    groups.set(prefix, group);
    group[as].add(position);
    this.#groupsOf.set(position, [...this.#groupsOf.get(position) ?? [], { prefix, groups }]);
    return group;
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

function prefixOf({ prefix }: RangeBounds): string {
  return typeof prefix === "string" ? prefix : "";
}

/** The bounds may come from a program without type checks. */
function coversOf(ranges: readonly RangeBounds[]): Covers {
  const tests = ranges.map(coversOfOne);
  return tests.length === 1 ? tests[0]! : (key) => tests.some((covers) => covers(key));
}

function coversOfOne(range: RangeBounds): Covers {
  const prefix = prefixOf(range);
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
