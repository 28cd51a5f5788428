/** The shapes of the fields that many messages have. @module */
import { isEpoch, isName, isNameList, isWireKey } from "../protocol/fields.ts";
import { count, guarded, oneOf, type Shape, text, where } from "../protocol/shape.ts";
import { isStamp } from "../versions/stamp.ts";
import { type KeyVersions, parseEntries } from "./entry.ts";

export const key = guarded(isWireKey);
export const name = guarded(isName);
export const ids = guarded(isNameList);
export const stamp = guarded(isStamp);
export const epoch = guarded(isEpoch);

/** A hash of the members or of the placement of keys, by which two replicas check that they agree on them. */
export const view = where(text(), (hash) => /^[0-9a-f]{16}$/.test(hash));

/**
 * The fields with which a request and its answer begin. `round` identifies a request within the sending process, and
 * the answer carries the same number.
 */
export function head<const Type extends string>(
  type: Type,
): { readonly type: Shape<Type>; readonly round: Shape<number> } {
  return { type: oneOf([type]), round: count() };
}

/** Up to `max` keys with their versions. */
export function entries(max: number): Shape<readonly KeyVersions[]> {
  return guarded((value): value is KeyVersions[] => parseEntries(value, max) !== undefined);
}
