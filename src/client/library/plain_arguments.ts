/**
 * Copies the operations, conditions and expectations of a program into plain objects. A request may be sent later, or
 * again, and by then the program may have changed the object that it passed.
 *
 * A copy has the object's own fields, and those fields of the protocol that the object has as getters or by
 * inheritance. The object's `toJSON` is used only if these fields are invalid, because `toJSON` may be meant for
 * logs, and hide the value. A copy that is still invalid is sent anyway, so that the replica names the wrong field.
 * @module
 */
import { type Fields, isFields } from "../../protocol/fields.ts";
import { isExpectation } from "../../transport/codec/group.ts";
import { CONDITION_FIELDS, OPERATION_FIELDS, parseTransaction } from "../../transport/codec/transaction.ts";
import { describe, isLostInJson } from "./options.ts";
import { refuse } from "./quartet_error.ts";

/**
 * The fields in which a function is refused, because the program probably meant it to guard or to compute a write. A
 * function in any other field is taken for a method, and ignored.
 */
const DECIDING_FIELD =
  /^(key|value|version|absent|exists|by|if([A-Z_].*)?|onlyIf|unless|when|where|expect(ed)?|cond(ition)?|predicate|guard|check|test)$/;

/**
 * Throws `QuartetError` if this part of a write is a function or a symbol, or has one in a `DECIDING_FIELD`. JSON
 * would silently drop it from the request.
 */
export function refuseFunctions(part: unknown): void {
  const lost = functionIn(part);
  if (lost === undefined) return;
  refuse(`a replica cannot evaluate ${describe(lost)}; to decide about a write in your program, use update`);
}

function functionIn(part: unknown): unknown {
  if (!isFields(part)) return isLostInJson(part) ? part : undefined;
  return Object.keys(part).filter((name) => DECIDING_FIELD.test(name)).map((name) => part[name]).find(
    isLostInJson,
  );
}

export function copyOperation<T>(given: T): T {
  return copy(given, {
    fieldsOf: (operation) => withDeclared(operation, OPERATION_FIELDS.get(operation.op) ?? ["op", "key"]),
    isValid: (fields) => parseTransaction({ then: [fields] }).ok,
  });
}

export function copyCondition<T>(given: T): T {
  return copyComparison(given, CONDITION_FIELDS, (fields) => parseTransaction({ if: [fields] }).ok);
}

export function copyExpectation<T>(given: T): T {
  return copyComparison(given, ["value", "version", "absent"], isExpectation);
}

/**
 * Prepares an operation for `batch`, which reads the fields itself, and so needs a copy only of an operation with
 * `toJSON`. If `toJSON` has hidden or changed the value in the copy, this returns the original. `batch` then checks the
 * original's fields, and refuses an unknown one, instead of writing the wrong value.
 */
export function forBatch<T>(given: T): T {
  if (!hasToJson(given) || functionIn(given) !== undefined) return given;
  const copied = copyOperation(given);
  const hidesValue = typeof given.value === "string" && given.value !== copied.value;
  return hidesValue ? given : copied;
}

interface Kind {
  fieldsOf(given: Fields): Fields;
  isValid(fields: Fields): boolean;
}

function copy<T>(given: T, { fieldsOf, isValid }: Kind): T {
  refuseFunctions(given);
  if (!hasToJson(given)) return isFields(given) ? fieldsOf(given) as T : given;
  let fields: Fields = {};
  try {
    fields = fieldsOf(given);
  } catch {
    // Ignore a getter that throws, because `toJSON` may work without it.
  }
  if (isValid(fields)) return fields as T;
  const json = given.toJSON();
  refuseFunctions(json);
  return (isFields(json) ? withDeclared(json, []) : fields) as T;
}

/**
 * Copies a condition or an expectation, which must have exactly one test. If the object's own fields are already
 * valid, its getters are ignored, because a getter such as `exists` would add a second test.
 */
function copyComparison<T>(given: T, declared: readonly string[], isValid: Kind["isValid"]): T {
  function fieldsOf(comparison: Fields): Fields {
    const own = withDeclared(comparison, []);
    return isValid(own) ? own : withDeclared(comparison, declared);
  }
  return copy(given, { fieldsOf, isValid });
}

/**
 * Copies the own fields and the `declared` fields of an object as JSON would: without methods, and with a `Date` as
 * text.
 */
function withDeclared(given: Fields, declared: readonly string[]): Fields {
  const entries: [string, unknown][] = [];
  const own = Object.keys(given);
  for (const name of new Set([...own, ...declared])) {
    const field = given[name];
    // Skip a getter that returns null. A class may have a getter for each optional field, and return null for those
    // that are not set.
    if (field === null && !own.includes(name)) continue;
    const value = hasToJson(field) ? field.toJSON() : field;
    if (value !== undefined && !isLostInJson(value)) entries.push([name, value]);
  }
  return Object.fromEntries(entries);
}

function hasToJson(value: unknown): value is Fields & { toJSON(): unknown } {
  return isFields(value) && typeof value.toJSON === "function";
}
