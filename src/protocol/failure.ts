/** Failures of requests, as clients see them. @module */
import { type ErrorCode, ERRORS } from "./error_codes.ts";
import type { TraceStep } from "./trace.ts";
import type { VersionName } from "./version_name.ts";

/** The reason why a request failed. Programs use the fields, people read the message. */
export interface Failure {
  readonly code: ErrorCode;
  /** The problem, and usually the remedy, for people. */
  readonly message: string;
  /** Copies that the level needs, and live replicas that count towards it. */
  readonly required?: number;
  readonly live?: number;
  /** Replicas that counted towards the level when the request failed. */
  readonly acked?: readonly string[];
  /** The coordinator; absent in many refusals. */
  readonly coordinator?: string;
  /** With `no_leader`: the leader, if the replica that refused the request knows it. */
  readonly leader?: string;
  /** Another replica may accept the request; this replica would probably refuse it again. */
  readonly elsewhere?: true;
  /**
   * With `not_found`: the version of the delete or expired value, if known. With `conflict` after a
   * compare-and-set: the current version, if there is one.
   */
  readonly version?: VersionName;
  /** With `not_found`: the versions of all deletes, greatest first, if there are several concurrent ones. */
  readonly siblings?: readonly VersionName[];
  /**
   * Overrides `ERRORS`: false for a write that may still happen despite its error code, true for a failed
   * read, which changes nothing.
   */
  readonly definite?: boolean;
  /** The trace, if the request asked for one. */
  readonly trace?: readonly TraceStep[];
  /** With `not_found`: the context, as in a receipt. */
  readonly context?: string;
  readonly session?: string;
  readonly maybe_stale?: true;
  /**
   * With `compacted`, in strong keyspaces: the oldest cursor that the replica can continue, if there is one.
   */
  readonly next?: string;
}

/** Whether the operation did not happen and will not. */
export function isDefinite(failure: Failure): boolean {
  return failure.definite ?? ERRORS[failure.code].definite;
}

/** The failure of a request with a binary value. With `too_large`, the message explains the value's size. */
export function binaryFailure(failure: Failure): Failure {
  if (failure.code !== "too_large") return failure;
  const message = `${failure.message}; a binary value is stored as base64, which takes 4 bytes for 3`;
  return { ...failure, message };
}
