/**
 * Reads listings page by page. A page is requested when the reader asks for it, and a failure is the last item.
 * @module
 */
import { fail, ok, type Result } from "../base/failure.ts";
import type { Failure } from "../protocol/failure.ts";
import { PAGE_COUNT_MAX, SCAN_COUNT_MAX } from "../protocol/limits.ts";
import type { Held, Page, Reply } from "../protocol/reply.ts";
import type { WireKey } from "../protocol/request.ts";
import { answerTo } from "./ask.ts";

/** Requests the page after a key. Resolving to undefined ends the listing, for example after an abort. */
type Send = (after: WireKey | undefined) => Promise<Result<Reply, Failure> | undefined>;

/**
 * The `limit` of the next scan when `wanted` keys are still needed. Undefined if very many are needed, because a scan
 * without a limit returns a larger page.
 */
export function pageLimit(wanted: number): number | undefined {
  return wanted >= SCAN_COUNT_MAX ? undefined : Math.min(wanted, PAGE_COUNT_MAX);
}

/** Yields the pages of a `scan`. */
export async function* scanPages(
  send: Send,
  after?: WireKey,
): AsyncGenerator<Result<Page, Failure>, void, void> {
  for (;;) {
    const result = await send(after);
    if (result === undefined) return;
    const answer = answerTo("scan", result);
    if (!answer.ok) return yield answer;
    const { page } = answer.value;
    // Without this check, the same page would be requested forever.
    if (page.more && (page.last ?? after) === after) {
      return yield fail({
        code: "internal",
        message: "the replica sent a page that does not advance the listing",
      });
    }
    yield ok(page);
    if (!page.more) return;
    after = page.last;
  }
}

/**
 * Yields the pages of an `inspect`. These pages have no `last` field to continue from, so an empty page ends the
 * listing.
 */
export async function* inspectPages(
  send: Send,
): AsyncGenerator<
  Result<{ readonly entries: readonly Held[]; readonly more: boolean }, Failure>,
  void,
  void
> {
  let after: WireKey | undefined;
  for (;;) {
    const result = await send(after);
    if (result === undefined) return;
    const answer = answerTo("inspect", result);
    yield answer;
    if (!answer.ok || !answer.value.more || answer.value.entries.length === 0) return;
    after = answer.value.entries.at(-1)!.key;
  }
}
