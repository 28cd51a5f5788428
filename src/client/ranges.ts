/**
 * An end key, one level below a separator, and counting, for the library, HTTP and the command line. Replicas see only
 * plain scans, so those of earlier releases cannot ignore an option.
 * @module
 */
import { utf8ByteString, utf8Length } from "../base/bytes.ts";
import { fail, ok, type Result } from "../base/failure.ts";
import type { Failure } from "../protocol/failure.ts";
import { isWireKey, wrongField } from "../protocol/fields.ts";
import { PAGE_COUNT_MAX, SCAN_PAGE_BYTES_MAX, TEXT_KEY_BYTES_MAX } from "../protocol/limits.ts";
import type { Page, PageEntry, Reply } from "../protocol/reply.ts";
import type { Request, WireKey } from "../protocol/request.ts";
import { scanPages } from "./pages.ts";

type Scan = Extract<Request, { op: "scan" }>;

export type SendScan = (scan: Scan) => Promise<Result<Reply, Failure>>;

export interface Range extends Omit<Scan, "op" | "watch" | "snapshot"> {
  /** Only keys before this one. */
  readonly before?: WireKey;
  /** Keys that have this text after the prefix are listed as their folder, which ends with the separator. */
  readonly separator?: string;
}

/** Stands for all keys that start with `key`. */
export interface Folder {
  readonly key: string;
  readonly folder: true;
}

export interface RangePage extends Omit<Page, "entries"> {
  readonly entries: readonly (PageEntry | Folder)[];
}

/** The `limit` of the first scan for a page with folders. */
const FIRST_LIMIT = 4;

/** A page with folders ends after this many scans. */
const SCANS_PER_PAGE = 64;

/** Reads one page. While it has `more`, the next one is after its `last`. */
export async function rangePage(send: SendScan, range: Range): Promise<Result<RangePage, Failure>> {
  const { before, separator } = range;
  if (before !== undefined && (before === "" || !isWireKey(before))) {
    return fail(wrongField("before", before, "a key"));
  }
  if (separator === undefined) return await keyPage(send, range);
  if (typeof separator !== "string" || separator === "" || !isWireKey(separator)) {
    return fail(wrongField("separator", separator, 'text, such as "/"'));
  }
  return await folderPage(send, range);
}

/** Counts what a listing would show. `onCount` gets the count after each page, and returns false to stop. */
export async function countRange(
  send: SendScan,
  range: Omit<Range, "limit">,
  onCount?: (count: number) => boolean,
): Promise<Result<number, Failure>> {
  let count = 0;
  for (let { after } = range;;) {
    const page = await rangePage(send, { ...range, after, keys_only: true });
    if (!page.ok) return page;
    count += page.value.entries.length;
    if (onCount?.(count) === false || !page.value.more) return ok(count);
    after = page.value.last;
  }
}

/** One scan, without the keys from `before` on. */
async function keyPage(
  send: SendScan,
  { before, separator, ...scan }: Range,
): Promise<Result<Page, Failure>> {
  const page = (await scanPages(() => send({ op: "scan", ...scan }), scan.after).next()).value!;
  if (!page.ok) return page;
  const { last, ...rest } = page.value;
  const end = last ?? rest.entries.at(-1)?.key;
  if (typeof end === "number" && separator !== undefined) {
    const message = `the keys of "${rest.keyspace}" are numbers, which have no separator`;
    return fail({ code: "malformed_request", message });
  }
  if (before === undefined || end === undefined) return page;
  if (typeof end === "number" && !/^\d+$/.test(String(before))) {
    return fail(wrongField("before", before, `a number from 0, like the keys of "${rest.keyspace}"`));
  }
  if (isBefore(end, before)) return page;
  return ok({ ...rest, entries: rest.entries.filter(({ key }) => isBefore(key, before)), more: false });
}

/**
 * Joins short scans, each of which starts beyond the last folder found. They grow while they find new entries or only
 * deleted keys, and shrink while they end in large folders.
 */
async function folderPage(send: SendScan, range: Range): Promise<Result<RangePage, Failure>> {
  const { limit: wanted = PAGE_COUNT_MAX } = range;
  const entries: (PageEntry | Folder)[] = [];
  let after = isFolder(range.after, range) ? greatestKeyIn(String(range.after)) : range.after;
  let limit = FIRST_LIMIT;
  let chars = 0;
  for (let scans = 1;; scans++) {
    const page = await keyPage(send, { ...range, after, limit });
    if (!page.ok) return page;
    const found = folded(page.value.entries, range);
    entries.push(...found);
    if (entries.length > wanted) {
      return ok({
        ...page.value,
        entries: entries.slice(0, wanted),
        more: true,
        last: entries[wanted - 1]!.key,
      });
    }
    if (!page.value.more) return ok({ ...page.value, entries });
    const { last } = page.value;
    const folder = folderOf(last, range);
    const isListed = folder !== undefined && folder === entries.at(-1)?.key;
    chars += JSON.stringify(found).length;
    const isFull = entries.length === wanted || chars >= SCAN_PAGE_BYTES_MAX || scans >= SCANS_PER_PAGE;
    // A page must not end at a deleted key "a/": the next page would skip the folder "a/", which is not listed yet.
    if (isFull && (isListed || !isFolder(last, range))) {
      return ok({ ...page.value, entries, last: isListed ? folder : last });
    }
    after = isListed ? greatestKeyIn(folder) : last;
    limit = Math.min(PAGE_COUNT_MAX, isListed ? 2 * found.length : 4 * limit);
  }
}

/** Replaces the keys of each folder with one entry. */
function folded(entries: readonly PageEntry[], range: Range): (PageEntry | Folder)[] {
  const found: (PageEntry | Folder)[] = [];
  for (const entry of entries) {
    const key = folderOf(entry.key, range);
    if (key === undefined) found.push(entry);
    else if (key !== found.at(-1)?.key) found.push({ key, folder: true });
  }
  return found;
}

function folderOf(key: WireKey | undefined, { prefix = "", separator = "" }: Range): string | undefined {
  if (typeof key !== "string" || !key.startsWith(prefix)) return undefined;
  const at = key.indexOf(separator, prefix.length);
  return at < 0 ? undefined : key.slice(0, at + separator.length);
}

function isFolder(key: WireKey | undefined, range: Range): boolean {
  return key !== undefined && key === folderOf(key, range);
}

/** Fills a key to its greatest length with the greatest characters of four, three, two and one bytes. */
export function greatestKeyIn(folder: string): string {
  const bytes = Math.max(0, TEXT_KEY_BYTES_MAX - utf8Length(folder));
  return folder + "\u{10ffff}".repeat(bytes >> 2) + ["", "\x7f", "\u07ff", "\uffff"][bytes % 4];
}

function isBefore(key: WireKey, end: WireKey): boolean {
  return typeof key === "number" ? key < Number(end) : utf8ByteString(key) < utf8ByteString(String(end));
}
