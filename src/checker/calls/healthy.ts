/** Checks that in a healthy cluster no call fails and no lease is lost, however many calls a program makes. @module */
import { accuse, type BrokenPromise, type Call } from "./call.ts";

/** The outcome of a backlog, which is a large number of calls that one program has begun at once. */
export interface BacklogOutcome {
  readonly keyspace: string;
  /** The backlog in words, such as "2000 increments of client 1". */
  readonly name: string;
  /** The messages of the calls that threw. */
  readonly errors: readonly string[];
  /**
   * The number of transactions that were rejected because their condition, that the program holds the lease, was false.
   */
  readonly rejectedCount: number;
  /** Why the program lost its lease before releasing it; absent if the lease was not lost. */
  readonly lostLease?: string | undefined;
  /** A description of the first call that returned a wrong result. */
  readonly wrongResult?: string | undefined;
  /** The value of each key that follows from the acknowledged writes. */
  readonly expected: ReadonlyMap<string, string>;
  /** What a scan found after the last call; undefined if the program never got that far. */
  readonly found?: ReadonlyMap<string, string> | undefined;
}

/**
 * The time after which all replicas are connected to each other. Replicas that start together may have to dial twice,
 * so calls may fail with `unavailable` until then.
 */
const CONNECTED_MS = 1000;

/**
 * Reports the calls that failed although the cluster was healthy. A call is allowed to fail if its program aborted it,
 * or gave it a time limit below `usualLimitMs`.
 */
export function judgeHealthyCalls(calls: readonly Call[], usualLimitMs: number): BrokenPromise[] {
  return calls.flatMap((call) => {
    const { outcome, code, invokedMs } = call.operation;
    const isHurried = call.abortedMs !== undefined || call.limitMs < usualLimitMs;
    const isEarly = code === "unavailable" && invokedMs < CONNECTED_MS;
    if (outcome === "ok" || code === "conflict" || isHurried || isEarly) return [];
    return accuse("failed", call, "although the cluster was healthy");
  });
}

export function judgeBacklog(outcome: BacklogOutcome): BrokenPromise[] {
  const { keyspace, name, errors, rejectedCount, lostLease, wrongResult, expected, found } = outcome;
  const broken = (kind: string, problem: string): BrokenPromise[] => {
    const sentence = `in keyspace ${keyspace} of a healthy cluster, with ${name}, ${problem}`;
    return [{ kind, sentence, keyspace, operations: [] }];
  };
  if (lostLease !== undefined) return broken("lease_lost", `the lease was lost: ${lostLease}`);
  if (errors.length > 0) return broken("failed", `${errors.length} calls failed, the first: ${errors[0]}`);
  if (rejectedCount > 0) return broken("rejected", `${rejectedCount} guarded transactions did not succeed`);
  if (wrongResult !== undefined) return broken("wrong_result", wrongResult);
  if (found === undefined) return broken("unfinished", "some calls had not ended when the run did");
  const key = [...expected.keys(), ...found.keys()].find((each) => expected.get(each) !== found.get(each));
  if (key === undefined) return [];
  return broken("wrong_value", `key ${key} ended as ${found.get(key)}, not as ${expected.get(key)}`);
}
