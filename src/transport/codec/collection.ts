/** Parses a member's report on tombstone collection from untrusted JSON. Wire format: only append. @module */
import type { CollectionAccount } from "../../membership/messages.ts";
import { isStamp } from "../../versions/stamp.ts";
import { flag, isBoolean, isCount, isEpoch, isFields, isName, isOptional, present } from "./fields.ts";

/** Maximum number of keyspaces or members in one report. No configuration has that many. */
const NAMES_MAX = 1024;

const LAYOUT = /^[0-9a-f]{16}$/;

/** Parses a report; undefined if the report is malformed. */
export function parseCollection(input: unknown): CollectionAccount | undefined {
  if (!isFields(input)) return undefined;
  const { layout, promise, floors, foreign, wants, agreed } = input;
  if (typeof layout !== "string" || !LAYOUT.test(layout) || !isPromise(promise)) return undefined;
  if (floors !== undefined && !isRecordOf(floors, isPromise)) return undefined;
  if (!isOptional(foreign, isForeign) || !isOptional(wants, isBoolean)) return undefined;
  if (agreed !== undefined && !isRecordOf(agreed, isAgreement)) return undefined;
  return present({ layout, promise, floors, foreign, wants: flag(wants), agreed });
}

/** Whether `value` is a stamp, or 0 for a member that has promised no stamp. */
function isPromise(value: unknown): value is number {
  return isCount(value) && (value === 0 || isStamp(value));
}

function isAgreement(value: unknown): value is readonly [string, number] {
  return Array.isArray(value) && value.length === 2 && isEpoch(value[0]) && isPromise(value[1]);
}

function isForeign(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.length <= NAMES_MAX && value.every(isName);
}

function isRecordOf<T>(
  value: unknown,
  isItem: (item: unknown) => item is T,
): value is Readonly<Record<string, T>> {
  if (!isFields(value)) return false;
  const entries = Object.entries(value);
  return entries.length <= NAMES_MAX && entries.every(([name, item]) => isName(name) && isItem(item));
}
