/** What a load generator is told, and what it answers. @module */
import type { TestMember } from "../../src/testing/cluster_toml.ts";
import type { Run } from "./dialects.ts";
import type { Histogram } from "./histogram.ts";
import type { Phase } from "./library/schedule.ts";

/** The workloads that add records come last. U is not part of YCSB. */
export const WORKLOADS = {
  A: "half puts",
  B: "5 % puts",
  C: "only gets",
  U: "uniform gets",
  F: "half read-modify-writes",
  D: "gets of new records",
  E: "short scans",
} as const;

export type Workload = keyof typeof WORKLOADS | "load";

/** A step of a measurement that the generator on Node answers with one line of JSON. */
export type Probe =
  | "calls"
  | "watch"
  | "beginGap"
  | "endGap"
  | "coordinator"
  | "natsLeaderPort"
  | "queue"
  | WatchProbe;

/** The steps of `--watches`, which has one watch for each of `keyCount` keys. */
export type WatchProbe =
  | "watchOwnKeys"
  | "countResets"
  | "closeWatches"
  | "fanOut"
  | "markCursor"
  | "resume"
  | "beginGets"
  | "endGets";

/** The parameters of one run. */
export interface LoadCommand extends Run {
  readonly store: "quartet" | "redis" | "etcd" | "nats";
  readonly keyCount: number;
  /** The clients share the connections as evenly as possible. */
  readonly connectionCount: number;
  /** The servers. Each process assigns its connections to the servers round-robin. */
  readonly places: readonly Pick<TestMember, "host" | "port">[];
  /** The duration of the run after the warm-up. Clients use random keys. */
  readonly durationMs: number;
  /**
   * The number of operations per process. If set, `durationMs` is ignored, and clients use the keys in order.
   */
  readonly operationCount?: number;
  /** Only for the libraries: reads all keys once instead. */
  readonly isScan?: true;
  /** With `isScan`, for quartet: begins with the greatest key. */
  readonly isReverse?: true;
  /** Only for the libraries: sends puts on this schedule instead. With `mix`, every other call is a get. */
  readonly phases?: readonly Phase[];
  /** Only for the libraries: runs this workload instead. `level` then only chooses the keyspace. */
  readonly workload?: Workload;
  /** Only for the libraries: runs this probe instead. */
  readonly probe?: Probe;
}

/** The result of one run. */
export interface LoadResult {
  readonly perSecond: number;
  /** The latencies of the successful operations that ended during the measurement. */
  readonly latency: Histogram;
  readonly errorCount: number;
  readonly firstError?: string;
}
