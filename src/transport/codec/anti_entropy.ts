/** Parses anti-entropy messages from untrusted JSON. Wire format: only append. @module */
import {
  REPAIR_COMPARISONS_MAX,
  REPAIR_KEYS_MAX,
  REPAIR_RANGES_MAX,
  REPAIR_SPANS_MAX,
} from "../../protocol/limits.ts";
import type { WireKey } from "../../protocol/request.ts";
import type {
  AntiEntropyMessage,
  CompareMessage,
  ListedMessage,
  ListMessage,
} from "../../replica/messages/copies.ts";
import { isStamp } from "../../versions/stamp.ts";
import { isView } from "./collection.ts";
import { parseEntries } from "./entry.ts";
import {
  type Fields,
  flag,
  isBoolean,
  isCount,
  isEpoch,
  isName,
  isOptional,
  isWireKey,
  present,
} from "./fields.ts";

const HASHES = /^(?:[A-Za-z0-9_-]{11})*$/;

/** Parses an anti-entropy message; undefined if the message is malformed. */
export function parseAntiEntropy(round: number, input: Fields): AntiEntropyMessage | undefined {
  const { floor, placed } = input;
  if (!isOptional(placed, isView) || !isOptional(floor, isStamp)) return undefined;
  switch (input.type) {
    case "compare":
      return withPlaced(parseCompare(round, input), placed);
    case "compared": {
      const { differ, lacking, epoch, promise } = input;
      if (!isCountList(differ, REPAIR_COMPARISONS_MAX) || !isCountList(lacking, REPAIR_COMPARISONS_MAX)) {
        return undefined;
      }
      if (!isOptional(epoch, isEpoch) || !isOptional(promise, isStamp)) return undefined;
      return present({ type: "compared", round, differ, lacking, epoch, promise });
    }
    case "list":
      return withPlaced(parseList(round, floor, input), placed);
    case "listed":
      return parseListed(round, floor, input);
    case "give": {
      const { keyspace, epoch } = input;
      const entries = parseEntries(input.entries, REPAIR_KEYS_MAX);
      if (!isName(keyspace) || entries === undefined) return undefined;
      if (entries.some(({ versions }) => versions.length === 0)) return undefined;
      if (!isOptional(epoch, isEpoch)) return undefined;
      return present({ type: "give", round, keyspace, placed, entries, epoch, floor });
    }
    case "given": {
      const entries = parseEntries(input.entries, REPAIR_KEYS_MAX);
      if (entries === undefined || !isOptional(input.more, isBoolean)) return undefined;
      return present({ type: "given", round, entries, more: flag(input.more), floor });
    }
    case "passed": {
      const { differing, agreed, took_ms, view, until } = input;
      if (!isCount(differing) || typeof agreed !== "boolean" || !isCount(took_ms)) return undefined;
      if (!isOptional(view, isView) || !isOptional(until, isStamp)) return undefined;
      return present({ type: "passed", round, differing, agreed, took_ms, view, until });
    }
    default:
      return undefined;
  }
}

function withPlaced<Asked>(message: Asked | undefined, placed: string | undefined): Asked | undefined {
  return message && placed !== undefined ? { ...message, placed } : message;
}

function parseCompare(round: number, input: Fields): CompareMessage | undefined {
  const { keyspace, width, parts, ranges, hashes } = input;
  if (!isName(keyspace) || !isCount(width) || !isCount(parts)) return undefined;
  if (!isCountList(ranges, REPAIR_RANGES_MAX) || typeof hashes !== "string") return undefined;
  // Checks the length first. Why: running the regular expression on an unbounded string would be too slow.
  if (hashes.length > 11 * REPAIR_COMPARISONS_MAX || !HASHES.test(hashes)) return undefined;
  return { type: "compare", round, keyspace, width, parts, ranges, hashes };
}

function parseList(round: number, floor: number | undefined, input: Fields): ListMessage | undefined {
  const { keyspace, spans, after, until, digests, dry_run } = input;
  if (!isName(keyspace) || !isCountList(spans, 2 * REPAIR_SPANS_MAX) || spans.length % 2 !== 0) {
    return undefined;
  }
  if (!isOptional(after, isWireKey) || !isOptional(until, isWireKey)) return undefined;
  if (!isOptional(dry_run, isBoolean)) return undefined;
  if (!Array.isArray(digests) || digests.length > REPAIR_KEYS_MAX || !digests.every(isDigestEntry)) {
    return undefined;
  }
  return present({
    type: "list",
    round,
    keyspace,
    spans,
    after,
    until,
    digests,
    dry_run: flag(dry_run),
    floor,
  });
}

function parseListed(round: number, floor: number | undefined, input: Fields): ListedMessage | undefined {
  const { wants, last, epoch } = input;
  const entries = parseEntries(input.entries, REPAIR_KEYS_MAX);
  if (entries === undefined || !Array.isArray(wants) || wants.length > REPAIR_KEYS_MAX) return undefined;
  if (!wants.every(isWireKey) || !isOptional(last, isWireKey)) return undefined;
  if (!isOptional(epoch, isEpoch)) return undefined;
  return present({ type: "listed", round, entries, wants, epoch, last, floor });
}

function isDigestEntry(value: unknown): value is [WireKey, number, string] {
  return Array.isArray(value) && value.length === 3 && isWireKey(value[0]) && isStamp(value[1]) &&
    typeof value[2] === "string" && value[2].length === 11 && HASHES.test(value[2]);
}

function isCountList(value: unknown, lengthMax: number): value is readonly number[] {
  return Array.isArray(value) && value.length <= lengthMax && value.every(isCount);
}
