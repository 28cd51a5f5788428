/** Formats siblings as text, with the numbers that `resolve --pick` accepts. @module */
import { fail, ok, type Result } from "../../base/failure.ts";
import type { Failure } from "../../protocol/failure.ts";
import { type PageEntry, type Reply, type Sibling, valueCountOf } from "../../protocol/reply.ts";
import { printable } from "../../base/printable.ts";
import type { Output } from "./output.ts";
import { formatTable } from "./table.ts";
import { ageText, expiryText, momentText } from "../../view/time.ts";

/** The versions that a get found. */
export interface Found {
  /** The versions in descending order. A tombstone has no value. */
  readonly versions: readonly Sibling[];
  /** Context for a put or delete that replaces all versions. Usually absent without `siblings = true`. */
  readonly context: string | undefined;
}

/**
 * Extracts the versions from the answer to a get. `not_found` counts as a success, because the key may have
 * tombstones.
 */
export function foundIn(result: Result<Reply, Failure>): Result<Found, Failure> {
  if (!result.ok) {
    const { failure } = result;
    if (failure.code !== "not_found") return fail(failure);
    const { siblings, version, context } = failure;
    return ok({ versions: siblings ?? (version === undefined ? [] : [version]), context });
  }
  const reply = result.value;
  if (reply.kind !== "value") {
    return fail({ code: "internal", message: `a get was answered with ${reply.kind}` });
  }
  const { value, siblings, receipt: { version, context } } = reply;
  return ok({ versions: siblings ?? (version === undefined ? [] : [{ ...version, value }]), context });
}

/** Formats one line per version, numbered from 1. The line with the number `picked` is marked. */
export function siblingLines(versions: readonly Sibling[], nowMs: number, picked?: number): string[] {
  return formatTable(versions.map(({ value, origin, wall_ms, expires_ms }, index) =>
    [
      picked === index + 1 ? `> ${index + 1}` : `  ${index + 1}`,
      value === undefined ? "(deleted)" : JSON.stringify(value),
      `${value === undefined ? "deleted" : "written"} ${momentText(wall_ms, nowMs)} (${
        ageText(wall_ms, nowMs)
      })`,
      `by ${origin.split(".")[0]}${expires_ms === undefined ? "" : `  ${expiryText(expires_ms, nowMs)}`}`,
    ].map(printable)
  ));
}

/** Says on stderr that a listing or a watch has printed only the latest of a key's values. */
export function noteSiblings(output: Output, { key, siblings }: Pick<PageEntry, "key" | "siblings">): void {
  const count = valueCountOf(siblings);
  if (count <= 1) return;
  output.note(`${printable(String(key))} has ${count} values, of which this is the latest (get --siblings)`);
}
