/** What a program has asked of the client library, and what became of it. @module */
import { groupBy } from "../../base/group_by.ts";
import type { HeldVersion, Operation } from "../history/history.ts";
import { describeOperation } from "../history/operation_text.ts";

/** One call of the library. The times of one program never repeat, so they order its calls. */
export interface Call {
  /** The program, which may make several calls at a time. */
  readonly program: number;
  readonly keyspace: string;
  readonly operation: Operation;
  readonly limitMs: number;
  readonly hasDefaultLimit?: boolean;
  /** Whether the call is a delete of siblings, which takes several requests. */
  readonly hasSteps?: boolean;
  /** For how long the program was paused during the call. */
  readonly pausedMs: number;
  /** Those pauses, in order. */
  readonly standstills: readonly Standstill[];
  readonly abortedMs?: number | undefined;
  /** Whether the call may have waited in the library's queue. */
  readonly isQueued: boolean;
  /**
   * When the library first handed the call, or a probe for the leader in its place, to a connection, which may have held
   * it; Infinity if it never did.
   */
  readonly releasedMs: number;
  /** When the first request of the call left; Infinity if none did. */
  readonly sentMs: number;
  /** The replicas that got a request for the key during the call. */
  readonly sentTo: readonly string[];
  /** Whether a get was sent at a higher level first, and then at its own. */
  readonly hasFallenBack: boolean;
  /** The replica behind the balancer, if it lacked a majority at both ends of the call while another had one. */
  readonly cutOff?: string | undefined;
}

/** A time in which a program ran no timers and read no answers. */
export interface Standstill {
  readonly beginMs: number;
  readonly endMs: number;
}

/** A version that a replica has stored, or that a Raft group has committed. A delete has the value null. */
export interface StoredWrite extends HeldVersion {
  readonly value: string | null;
  /** When it was first stored. */
  readonly atMs: number;
}

/** The calls of all programs for one key, in the order of their beginnings, and all versions of the key. */
export interface KeyCalls {
  readonly calls: readonly Call[];
  readonly stored: readonly StoredWrite[];
}

/** A promise to programs that was broken. */
export interface BrokenPromise {
  readonly kind: string;
  readonly sentence: string;
  readonly keyspace: string;
  readonly operations: readonly Operation[];
}

/** Reports `call`. The sentence is its description, followed by `problem`. */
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
  return groupBy(calls, ({ program }) => program).values();
}
