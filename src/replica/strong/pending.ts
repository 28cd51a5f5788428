/** A client's request to a strong keyspace that has no answer yet. @module */
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Once } from "../../protocol/request.ts";
import type { StrongAsked } from "./asked.ts";
import type { WriteName } from "./write_names.ts";

/** One attempt to forward a request. */
export interface Sent {
  readonly to: ReplicaId;
  readonly round: number;
  readonly atMs: number;
  /** The leader that this replica knew when it forwarded the request. */
  readonly leader: ReplicaId | undefined;
}

/** A request without an answer. */
export interface Pending {
  readonly asked: StrongAsked;
  readonly deadlineMs: number;
  isLocal: boolean;
  /** The forwarding attempt whose answer this replica waits for, if any. */
  sent: Sent | undefined;
  /** The time to wait for an answer before a retry. Each timeout doubles it, up to the election timeout. */
  timeoutMs: number;
  /** The leader, according to a replica that refused the request. */
  hint: ReplicaId | undefined;
  /** The forwarding attempts of a write that may have taken effect. */
  open: readonly Sent[];
  /** The identity that this replica gave to a forwarded write, if any. */
  named: WriteName | undefined;
  notBeforeMs: number;
  againMs: number;
  /** Ends the wait for a majority or an entry, if any. */
  stopWaiting: (() => void) | undefined;
}

/** Whether the request was forwarded to this leader, or while this leader was already known. */
export function isSameLeader(sent: Sent, leader: ReplicaId): boolean {
  return leader === sent.to || leader === sent.leader;
}

/** The identity that this replica gave to a write, if any. */
export function onceOf({ named }: Pending): Once | undefined {
  return named?.window.once(named.sequence);
}
