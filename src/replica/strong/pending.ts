/** A client's request to a strong keyspace that has no answer yet. @module */
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Once } from "../../protocol/request.ts";
import type { StrongAsked } from "./asked.ts";
import type { WriteName } from "./write_names.ts";

/** Less than this does not delay a slow link for long. */
export const LARGE_CHARS = 32 * 1024;

/** One attempt to forward a request. */
export interface Sent {
  readonly to: ReplicaId;
  readonly round: number;
  readonly atMs: number;
  /** The leader that this replica knew when forwarding the request. */
  readonly leader: ReplicaId | undefined;
}

/** One copy of a forward that is large, or may get a large answer, as its `ForwardLink` sees it. */
export interface Flight {
  /** The link's count of characters after this copy. */
  readonly end: number;
  /** Until then the copy must not be repeated. It is infinite while the copy is part of a backlog. */
  patientUntilMs: number;
}

/** An attempt that is too large to be repeated while it is under way. */
export interface LargeCopy {
  readonly sent: Sent;
  readonly flight: Flight;
}

/** A request without an answer. */
export interface Pending {
  readonly asked: StrongAsked;
  readonly deadlineMs: number;
  /** The length of the values that a forward carries. */
  readonly chars: number;
  isLocal: boolean;
  /** The forwarding attempt whose answer this replica waits for, if any. */
  sent: Sent | undefined;
  /** The time to wait for an answer before a retry. Each timeout doubles it, up to the election timeout. */
  timeoutMs: number;
  /** The leader, according to a replica that refused the request. */
  hint: ReplicaId | undefined;
  /** The forwarding attempts that may have applied the write. */
  open: readonly Sent[];
  /** The large attempts that have neither an answer nor a broken connection. */
  copies: readonly LargeCopy[];
  /** The replica whose link had no room for the last attempt, if any. */
  queuedFor: ReplicaId | undefined;
  /** The identity that this replica gave to a forwarded write, if any. */
  named: WriteName | undefined;
  notBeforeMs: number;
  againMs: number;
  /** Cancels the wait for a majority or for an entry to be applied; undefined if no wait has begun. */
  stopWaiting: (() => void) | undefined;
}

/**
 * Whether `leader` was the target of the forwarding attempt, or was already the known leader at that time.
 */
export function isSameLeader(sent: Sent, leader: ReplicaId): boolean {
  return leader === sent.to || leader === sent.leader;
}

/** The identity that this replica gave to a write, if any. */
export function onceOf({ named }: Pending): Once | undefined {
  return named?.window.once(named.sequence);
}
