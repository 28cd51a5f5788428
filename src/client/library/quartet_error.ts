/** The error of failed calls in the client library. @module */
import { isErrorOf } from "../../base/error_class.ts";
import type { Result } from "../../base/failure.ts";
import type { ErrorCode } from "../../protocol/error_codes.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";
import type { OperationResult, Sibling } from "../../protocol/reply.ts";

/** The result of one operation of a batch. `version` is absent for deletes and increments. */
export interface BatchResult extends OperationResult {
  /** For a get that has failed because its key has several values: all its versions. */
  readonly siblings?: readonly Sibling[];
  /** Set if this operation failed; occurs only in the `results` of the error of a batch. */
  readonly error?: QuartetError;
}

/** The error of a failed call. Programs should check `code` and `definite`; the message is for people. */
export class QuartetError extends Error {
  override readonly name = "QuartetError";
  readonly code: ErrorCode;
  /**
   * If `true`, the call had no effect and never will. If `false`, and the call was a write, the outcome is unknown:
   * the write may have happened, or may still happen, even if a read does not show it. Repeating the call then makes
   * a second write.
   */
  readonly definite: boolean;
  /** Details, such as `live` and `required`, or the `version` that caused a conflict. */
  readonly failure: Failure;
  /**
   * True if the wait for a lock has timed out because others held the lock or waited for it, and not because of an
   * outage.
   */
  readonly held: boolean;
  /** If operations of a `batch` have failed: the results of all its operations, in their order. */
  declare readonly results?: readonly BatchResult[];

  constructor(
    failure: Failure,
    { held = false, results }: Partial<Pick<QuartetError, "held" | "results">> = {},
  ) {
    super(failure.message);
    this.code = failure.code;
    this.definite = isDefinite(failure);
    this.failure = failure;
    this.held = held;
    if (results !== undefined) this.results = results;
  }

  /** Makes `instanceof QuartetError` also true for errors from another copy of this package. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return isErrorOf(this, QuartetError, value, { name: "QuartetError", field: "failure" });
  }
}

/** Returns the value of a result, or throws its failure as a `QuartetError`. */
export function orThrow<T>(result: Result<T, Failure>): T {
  if (result.ok) return result.value;
  throw new QuartetError(result.failure);
}

/** Throws a `malformed_request` `QuartetError` with `problem` as its message, unless `problem` is undefined. */
export function refuse(problem: string | undefined): undefined {
  if (problem !== undefined) throw new QuartetError({ code: "malformed_request", message: problem });
}

/** Like `refuse`, for a method that returns a promise without being `async`. */
export function rejection(problem: string | undefined): Promise<never> | undefined {
  if (problem === undefined) return undefined;
  return Promise.reject(new QuartetError({ code: "malformed_request", message: problem }));
}
