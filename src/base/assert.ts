/**
 * Assertions, also enabled in production: a violated invariant is a bug, and the replica must stop.
 * @module
 */

/** Thrown when an invariant is violated. The replica must then stop. */
export class InvariantError extends Error {
  override readonly name = "InvariantError";
}

/**
 * Throws `InvariantError` unless `condition` is true. Pass `message` as a function on hot paths, so that the
 * text is built only if the assertion fails.
 */
export function assert(condition: unknown, message: string | (() => string)): asserts condition {
  if (!condition) throw new InvariantError(typeof message === "string" ? message : message());
}

/** The default case of a `switch` over a union: a missing case is a compile error. */
export function unreachable(value: never): never {
  throw new InvariantError(`unreachable: ${String(value)}`);
}
