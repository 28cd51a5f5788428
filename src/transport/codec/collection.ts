/** Parses a member's report on its floors from untrusted JSON. Wire format: only append. @module */
import type { FloorReport } from "../../membership/messages.ts";
import { isStamp } from "../../versions/stamp.ts";
import { flag, isBoolean, isFields, isName, isOptional, present } from "./fields.ts";

/** Maximum number of keyspaces in one report. No configuration has that many. */
const NAMES_MAX = 1024;

const VIEW = /^[0-9a-f]{16}$/;

/** Parses a report; undefined if the report is malformed. */
export function parseCollection(input: unknown): FloorReport | undefined {
  if (!isFields(input)) return undefined;
  const { layout, promise, floors, own, doubt, foreign, wants } = input;
  if (!isView(layout) || !isFloor(promise) || !isOptional(doubt, isFloor)) return undefined;
  if (!isOptional(floors, isFloors) || !isOptional(own, isFloors)) return undefined;
  if (!isOptional(foreign, isForeign) || !isOptional(wants, isBoolean)) return undefined;
  return present({ layout, promise, floors, own, doubt, foreign, wants: flag(wants) });
}

/** Whether `value` identifies a view. */
export function isView(value: unknown): value is string {
  return typeof value === "string" && VIEW.test(value);
}

/** Whether `value` is a stamp or 0. */
function isFloor(value: unknown): value is number {
  return value === 0 || isStamp(value);
}

function isForeign(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.length <= NAMES_MAX && value.every(isName);
}

function isFloors(value: unknown): value is Readonly<Record<string, number>> {
  if (!isFields(value)) return false;
  const entries = Object.entries(value);
  return entries.length <= NAMES_MAX && entries.every(([name, floor]) => isName(name) && isFloor(floor));
}
