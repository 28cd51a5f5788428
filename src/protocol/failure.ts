/** Failures of requests, as clients see them. @module */
import type { Stamp } from "../versions/stamp.ts";
import { type ErrorCode, ERRORS } from "./error_codes.ts";
import type { Remedy } from "./remedy.ts";
import type { TraceStep } from "./trace.ts";
import type { VersionName } from "./version_name.ts";

/** The reason why a request failed. Programs use the fields, people read the message. */
export interface Failure {
  readonly code: ErrorCode;
  /** A human-readable description of the problem and, usually, the remedy. */
  readonly message: string;
  /**
   * A copy of the last part of `message`, which says what to do, such as "try again later". Some failures lack this
   * field even though their message gives advice.
   */
  readonly advice?: string | undefined;
  /** The command that fixes the problem, if an operator must act. */
  readonly remedy?: Remedy | undefined;
  /** The number of replicas that the consistency level requires, or that a leader needs for a majority. */
  readonly required?: number;
  /**
   * The number of live replicas that count towards `required`. A replica that is up may not count yet, for example
   * while it recovers lost data.
   */
  readonly live?: number;
  /**
   * Replicas that had stored the write or answered the read when the request failed, and counted towards `required`.
   */
  readonly acked?: readonly string[];
  /** The replica that coordinated the request. Often absent if the request was rejected before execution. */
  readonly coordinator?: string;
  /** With `no_leader`: the leader, if the replica that refused the request knows it. */
  readonly leader?: string;
  /** Another replica may accept the request; this replica would probably refuse it again. */
  readonly elsewhere?: true;
  /** With `unavailable`, set by the client: no process listens at the address of any replica that it could ask. */
  readonly down?: true;
  /**
   * With `not_found`: the version of the delete or expired value, if known. With `conflict` after a
   * compare-and-set: the current version, if there is one.
   */
  readonly version?: VersionName;
  /** With `not_found`: the versions of all deletes, greatest first, if there are several concurrent ones. */
  readonly siblings?: readonly VersionName[];
  /**
   * True if the request had no effect and never will, as after a failed read. False if a write may have happened, or
   * may still happen. If this is absent, the default of the error code applies. Applications should read
   * `QuartetError.definite`, which is always set.
   */
  readonly definite?: boolean;
  /** The trace, if the request asked for one. */
  readonly trace?: readonly TraceStep[];
  /** With `not_found`: the context token; see `Receipt.context`. */
  readonly context?: string;
  /** See `Receipt.session`. */
  readonly session?: string;
  /** See `Receipt.maybe_stale`. */
  readonly maybe_stale?: true;
  /** With `not_found`: see `Receipt.lease`. */
  readonly lease?: true;
  /**
   * With `compacted`, for a watch of a strong keyspace whose cursor is too old: the oldest cursor from which the
   * replica can resume, if any.
   */
  readonly next?: string;
  /**
   * With a definite `timeout`: the time on the coordinator's clock, if the write was refused because that clock had
   * passed the request's `deadline_stamp` (the latest stamp that the client allowed for the write).
   */
  readonly clock_stamp?: Stamp;
  /** With `too_large`: the length of the values that a read has withheld because of its `answer_chars_max`. */
  readonly withheld_chars?: number;
}

/** Whether the operation is certain not to take effect, now or later. */
export function isDefinite(failure: Failure): boolean {
  return failure.definite ?? ERRORS[failure.code].definite;
}

/**
 * The advice after a write whose outcome is unknown. It must not suggest a read: the write can arrive after the
 * read, and after a second attempt. It must not suggest resending a request with `once` either, because the library
 * passes the message on to its caller, whose next call is a new write.
 */
export function unknownOutcomeAdvice(write: string): string {
  return `the ${write} may have happened and may still happen, even if a read misses it: ` +
    "repeat it only if it can safely happen twice";
}

/** Adapts a failure for a request with a binary value: `too_large` gets a note on the base64 overhead. */
export function binaryFailure(failure: Failure): Failure {
  if (failure.code !== "too_large") return failure;
  const message = `${failure.message}; a binary value is stored as base64, which takes 4 bytes for 3`;
  return { ...failure, message };
}
