/** The state of one coordinated read, and of its reply while the reply waits for read repair. @module */
import type { ByteString } from "../../base/bytes.ts";
import type { RequestId } from "../../protocol/request.ts";
import type { Vector } from "../../versions/version.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { Level } from "../../protocol/level.ts";
import type { Versions } from "../../versions/resolve.ts";
import type { Trace } from "../core/trace.ts";
import type { CausalTokens } from "../sessions/tokens.ts";
import { type Dot, isSame, type ReadRound } from "./read_round.ts";

/** A client's get. */
export interface ReadRequest {
  readonly id: RequestId;
  readonly keyspace: Keyspace;
  readonly key: ByteString;
  readonly level: Level;
  readonly trace: Trace | undefined;
  readonly causal: CausalTokens;
  /** A recent write that the answer should include, or supersede; see `recent_writes.ts`. */
  readonly after?: Dot | undefined;
  /** See `AnswerLimit`. */
  readonly charsMax?: number | undefined;
}

/** A reply that waits until enough replicas store the versions in it (`read_repair = "blocking"`). */
export interface Blocking {
  readonly versions: Versions;
  readonly answered: readonly ReplicaId[];
  /** Whether `versions` may lack versions that the session has seen. Later answers do not change this flag. */
  readonly maybeStale: boolean;
  /** The replicas for which a repair was started. */
  readonly asked: Set<ReplicaId>;
  readonly repaired: Set<ReplicaId>;
  /** The replicas in `repaired` that count towards levels. */
  readonly counted: Set<ReplicaId>;
  /** The replicas in `asked` that refused the repair, died or did not answer in time. */
  readonly failed: Set<ReplicaId>;
}

/** An unfinished read. */
export interface PendingRead {
  readonly request: ReadRequest;
  readonly round: ReadRound;
  readonly required: number;
  /** Whether the session of the read may have seen versions that this replica lacks. */
  readonly needsFresh: boolean;
  /** The vector of the session, if the vector is sent to the replicas. */
  readonly vector: Vector | undefined;
  readonly deadlineMs: number;
  isReplied: boolean;
  /** Whether the client has its answer, and no further answers of replicas are expected. */
  isSettled: boolean;
  blocking: Blocking | undefined;
  /** The last reason why a replica did not answer, for error messages. */
  refusal: string | undefined;
  /** The size of the local record, which stays in memory until the other replicas answer. */
  bufferedBytes: number;
  /** The request numbers of the reads that were repeated because of `ReadRound.askAgain`. */
  readonly again: number[];
}

/** Creates the state of a reply that waits until read repair has stored the versions in `versions`. */
export function blockingFor(
  versions: Versions,
  answered: readonly ReplicaId[],
  maybeStale: boolean,
): Blocking {
  return {
    versions,
    answered,
    maybeStale,
    asked: new Set(),
    repaired: new Set(),
    counted: new Set(),
    failed: new Set(),
  };
}

/**
 * Whether blocking read repair can still get `versions` onto enough replicas for the level. A repaired
 * replica is not counted if it is recovering.
 */
export function canReachLevel(
  { round }: PendingRead,
  { versions, asked, repaired, counted, failed }: Blocking,
): boolean {
  const open = [...asked].filter((id) => !repaired.has(id) && !failed.has(id));
  return round.areEnough(new Set([...counted, ...open, ...round.holders(versions), ...round.waiting()]));
}

/** The replicas that blocking read repair has already brought up to date. */
export function alreadyRepaired({ round, blocking }: PendingRead): Set<ReplicaId> {
  // Repairs count only while the merged versions are unchanged. Why: later answers may have newer versions,
  // or a greater value for the same version (HAZARD H6).
  return new Set(blocking && isSame(round.merged(), blocking.versions) ? blocking.repaired : []);
}
