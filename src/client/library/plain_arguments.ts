/**
 * Copies the operations, conditions and expectations of a program into plain objects. A request may be sent later, or
 * again, and by then the program may have changed the object that it passed.
 * @module
 */
import { type Fields, isFields, present } from "../../protocol/fields.ts";
import { OPERATION_FIELDS } from "../../protocol/request_fields.ts";
import { describe, isLostInJson } from "./options.ts";
import { refuse } from "./quartet_error.ts";

/** Returns a part of a write. Throws `QuartetError` if JSON would drop it, or one of its fields, from the request. */
export function withoutFunctions<T>(part: T): T {
  const lost = (isFields(part) ? Object.values(part) : [part]).find(isLostInJson);
  if (lost === undefined) return part;
  return refuse(
    `a replica cannot evaluate ${describe(lost)}; to decide about a write in your program, use update`,
  )!;
}

export function copyOperation<T>(given: T): T {
  return copyFields(given, OPERATION_FIELDS.get((given as Fields | undefined)?.op) ?? ["op", "key"]);
}

/**
 * Copies the own fields of an object, and the `declared` ones that it inherits or has as getters. Leaves out `toJSON`,
 * which may be meant for logs, and hide the value. Returns any other value as it is, for the replica to refuse.
 */
export function copyFields<T>(given: T, declared: readonly string[]): T {
  if (!isFields(given)) return given;
  // Skip a getter that returns null, because a class may have a getter for each optional field.
  const inherited = Object.fromEntries(declared.map((name) => [name, given[name] ?? undefined]));
  return present({ ...inherited, ...given, toJSON: undefined }) as T;
}
