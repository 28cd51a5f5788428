/**
 * The line of contenders for a lock, as keys below `lock/NAME/`.
 *
 * A contender arrives by creating a key with a random name. The stamp of that write is its ticket. It then moves, in one
 * transaction, to a key that is named after the ticket and has it as its value. These keys sort after all arrivals, the
 * latest ticket first, so a scan of one key finds the contender ahead. Clients of 0.2.0 stay under their random names,
 * and read the whole line.
 *
 * A key moves only forward in the order of keys, so a scan of several pages cannot miss a contender.
 * @module
 */
import type { Page, PageEntry } from "../../protocol/reply.ts";
import { PAGE_COUNT_MAX } from "../../protocol/limits.ts";

/** Reads a linearizable page of the line. */
export type ReadPage = (after: string | undefined, limit: number) => Promise<Page>;

const SORTED = "~";

export class LockLine {
  readonly prefix: string;

  constructor(name: string) {
    this.prefix = `lock/${name}/`;
  }

  keyOf(ticket: number): string {
    return this.prefix + SORTED + String(Number.MAX_SAFE_INTEGER - ticket).padStart(16, "0");
  }

  /** The key of a contender with an earlier ticket, usually the nearest; undefined if there is none. */
  async ahead(ticket: number, read: ReadPage): Promise<string | undefined> {
    const own = this.keyOf(ticket);
    let found = this.#aheadIn(await read(own, 1), ticket);
    let after: string | undefined;
    for (let limit = 2; found === undefined; limit = Math.min(4 * limit, PAGE_COUNT_MAX)) {
      const page = await read(after, limit);
      found = this.#aheadIn(page, ticket);
      if (!page.more) break;
      after = String(page.last);
      // The keys from here to the own one have later tickets.
      if (after.startsWith(this.prefix + SORTED) && after < own) after = own;
    }
    return found;
  }

  #aheadIn({ entries }: Page, ticket: number): string | undefined {
    // Keys with a further slash belong to locks with longer names.
    const isOwn = ({ key }: PageEntry): boolean => !String(key).includes("/", this.prefix.length);
    return entries.find((entry) => isOwn(entry) && ticketOf(entry) < ticket)?.key.toString();
  }
}

function ticketOf({ value, version }: PageEntry): number {
  return value === "" ? version.stamp : Number(value);
}
