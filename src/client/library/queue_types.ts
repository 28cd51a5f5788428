/** The options and results of the methods of `Queue`. @module */
import type { Condition } from "../../protocol/request.ts";
import type { Operation, TransactionInput } from "./kv_types.ts";

/** Operations that happen in the transaction that ends a job, and only if all conditions of `if` hold. */
export type JobEnding = Pick<TransactionInput, "if" | "then">;

/** Options for a job that enters its queue. */
export interface RetryOptions {
  /** The job is due after this time, in milliseconds or as a duration such as "5m". A negative number means at once. */
  readonly delay?: number | string;
  /**
   * Is stored with the job, and happens once if the job is set aside or cancelled. Use it to give back what the job has
   * taken, such as a quota.
   */
  readonly giveUpWith?: JobEnding;
}

/** Options for a new job. */
export interface AddOptions extends RetryOptions {
  /** The job's id; by default a random one. It is free again once the job has finished or is cancelled. */
  readonly id?: string;
}

/** What a transaction needs to put a job into its queue. */
export interface PreparedJob {
  readonly id: string;
  /** For the transaction's `if`. */
  readonly conditions: readonly Condition[];
  /** For the transaction's `then`. */
  readonly operations: readonly Operation[];
}

/** Options of `work`. */
export interface WorkOptions {
  /** How many jobs run at a time. The default is 1. */
  readonly concurrency?: number;
  /** A job is set aside after this many attempts have failed. The default is 5. */
  readonly attempts?: number;
  /**
   * The pause after a job's first failure, in milliseconds or as a duration. The default is "1s". It doubles with each
   * further failure, until it has reached an hour.
   */
  readonly backoff?: number | string;
  /**
   * How long a claim outlasts its worker, in milliseconds or as a duration. The default is "10s". Raise it if a handler
   * blocks the event loop for that long.
   */
  readonly ttl?: number | string;
  /** Makes the worker claim no further jobs, and end once its running jobs have finished. */
  readonly signal?: AbortSignal;
}

/** A job, as its handler gets it. */
export interface Job<Data> {
  readonly id: string;
  readonly data: Data;
  /** The number of this attempt, from 1. */
  readonly attempt: number;
  /** Aborts when the claim is lost or the job is cancelled. This attempt then no longer counts as a success. */
  readonly signal: AbortSignal;
  /**
   * Adds conditions and operations to the transaction that ends the job if the handler returns. If a condition fails,
   * the job ends without any of these operations. If they are invalid or refused for good, it is set aside. An ending has
   * up to 120 conditions and operations.
   */
  readonly endWith: (ending: JobEnding) => void;
}

/** A job is `delayed` until it is due, and then `waiting` for a worker. One that was set aside is `failed`. */
export type JobState = "delayed" | "waiting" | "running" | "failed";

/** A job that is in its queue. */
export interface JobStatus<Data> {
  readonly id: string;
  readonly state: JobState;
  /** Undefined only if something other than the queue has written or deleted the job's key. */
  readonly data: Data;
  /** The number of attempts that have failed. */
  readonly attempts: number;
  /** The error of the last of them. */
  readonly error?: string;
}
