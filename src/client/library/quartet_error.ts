/** The error of failed calls in the client library. @module */
import { isErrorOf } from "../../base/error_class.ts";
import type { Result } from "../../base/failure.ts";
import type { ErrorCode } from "../../protocol/error_codes.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";

/** The error of a failed call. Programs should check `code` and `definite`; the message is for people. */
export class QuartetError extends Error {
  override readonly name = "QuartetError";
  readonly code: ErrorCode;
  /**
   * `true`: the call had no effect and never will. `false`: if the call was a write, the write may have
   * happened, or may still happen, even if a read misses it. Calling again is a new write.
   */
  readonly definite: boolean;
  /** Details, such as `live` and `required`, or the `version` that caused a conflict. */
  readonly failure: Failure;
  /** Whether `lock` has timed out because others had the lock, and the cluster still answers. */
  readonly held: boolean;

  constructor(failure: Failure, { held = false }: { readonly held?: boolean } = {}) {
    super(failure.message);
    this.code = failure.code;
    this.definite = isDefinite(failure);
    this.failure = failure;
    this.held = held;
  }

  /** `instanceof` also holds for the errors of another copy of this package. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return isErrorOf(this, QuartetError, value, { name: "QuartetError", field: "failure" });
  }
}

/** Returns the value of a result, or throws its failure as a `QuartetError`. */
export function orThrow<T>(result: Result<T, Failure>): T {
  if (result.ok) return result.value;
  throw new QuartetError(result.failure);
}

/** Throws `QuartetError` if a call has a problem. */
export function refuse(problem: string | undefined): undefined {
  if (problem !== undefined) throw new QuartetError({ code: "malformed_request", message: problem });
}
