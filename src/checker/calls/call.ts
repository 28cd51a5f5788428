/**
 * The record of the calls that simulated programs make to the client library, and helpers for the checkers that read
 * it.
 * @module
 */
import type { HeldVersion, Operation } from "../history/history.ts";
import { describeOperation } from "../history/operation_text.ts";

/** One call of the client library. No two events of one program have the same time, so the times order its calls. */
export interface Call {
  /** The number of the program that made the call. A program may have several calls in progress. */
  readonly program: number;
  readonly keyspace: string;
  readonly operation: Operation;
  readonly limitMs: number;
  readonly hasDefaultLimit?: boolean;
  /** Whether the call is a delete in a keyspace with siblings, which may take several requests (`client/delete.ts`). */
  readonly hasSteps?: boolean;
  /** For how long the program was paused during the call. */
  readonly pausedMs: number;
  /** The pauses of the program during the call, in chronological order. */
  readonly standstills: readonly Standstill[];
  readonly abortedMs?: number | undefined;
  /** Whether the call may have waited in the library's queue. */
  readonly isQueued: boolean;
  /**
   * When the library first handed the call to a connection; Infinity if it never did. A probe that looks for the leader
   * on behalf of the call counts too. The connection may have delayed the request, so `sentMs` can be later.
   */
  readonly releasedMs: number;
  /** When the first request of the call left; Infinity if none did. */
  readonly sentMs: number;
  /** The replicas that got a request for the key during the call. */
  readonly sentTo: readonly string[];
  /**
   * Whether the library first sent a get at a higher level than the program had asked for, and then fell back to the
   * requested level.
   */
  readonly hasFallenBack: boolean;
  /**
   * The replica to which the load balancer had connected the program. Set only if, both at the beginning and at the end
   * of the call, that replica reached no majority while another replica did.
   */
  readonly cutOff?: string | undefined;
}

/** A pause of a program: an interval in which it ran no timers and read no answers. */
export interface Standstill {
  readonly beginMs: number;
  readonly endMs: number;
}

/** A version that a replica has stored, or that a Raft group has committed. A delete has the value null. */
export interface StoredWrite extends HeldVersion {
  readonly value: string | null;
  /** When the version was first stored. */
  readonly atMs: number;
}

/** The calls of all programs for one key, in the order of their beginnings, and all versions of the key. */
export interface KeyCalls {
  readonly calls: readonly Call[];
  readonly stored: readonly StoredWrite[];
}

/** A violation of a guarantee that the client library gives to programs. */
export interface BrokenPromise {
  readonly kind: string;
  readonly sentence: string;
  readonly keyspace: string;
  readonly operations: readonly Operation[];
}

/**
 * Builds a violation whose sentence describes `call` and then `problem`. `others` are further calls that show the
 * violation.
 */
export function accuse(kind: string, call: Call, problem: string, ...others: readonly Call[]): BrokenPromise {
  return {
    kind,
    sentence: `in keyspace ${call.keyspace}, ${describeCall(call)}, ${problem}`,
    keyspace: call.keyspace,
    operations: [...others, call].map(({ operation }) => operation),
  };
}

export function describeCall({ program, operation }: Call): string {
  return describeOperation({ ...operation, client: program });
}

/** When the call returned or threw. */
export function endOf({ operation }: Call): number {
  return operation.gaveUpMs ?? operation.endedMs;
}

export function isWriting({ operation }: Call): boolean {
  return operation.op !== "get";
}

/** Whether the call is a write that has succeeded. */
export function isAcknowledged(call: Call): boolean {
  return isWriting(call) && call.operation.outcome === "ok";
}

export function byProgram(calls: readonly Call[]): Iterable<readonly Call[]> {
  return Map.groupBy(calls, ({ program }) => program).values();
}
