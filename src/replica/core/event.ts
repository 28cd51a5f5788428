/** The events that a replica receives, and the effects that the replica requests. @module */
import type { Result } from "../../base/failure.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { CompactResult, StoreResult, StoreWrite } from "../../ports.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { Request, RequestId } from "../../protocol/request.ts";
import type { Arrival, Envelope } from "../../messages/envelope.ts";

/** Identifies a pending call of the store. */
export type Ticket = number;

/** One event for a replica. */
export type Event =
  | { readonly kind: "tick" }
  /**
   * Marks the end of a batch of events (a turn). After this event, the host sends the collected messages and
   * commits the collected writes.
   */
  | { readonly kind: "turn" }
  /** The replica is about to stop: a leader transfers its leadership if possible, and all watches end. */
  | { readonly kind: "leaving" }
  /**
   * A peer rejects this process because another process uses the same replica id. `reason` is the peer's
   * message.
   */
  | { readonly kind: "rejected"; readonly reason: string }
  /** The messages that a peer has sent together, in one line of the wire protocol. */
  | { readonly kind: "messages"; readonly from: ReplicaId; readonly messages: readonly Arrival[] }
  | { readonly kind: "request"; readonly id: RequestId; readonly request: Request }
  | { readonly kind: "stored"; readonly ticket: Ticket; readonly result: StoreResult }
  /**
   * The result of a `keep` effect. `isKept` is true if `configuration.json` is on disk, and false if the disk is
   * full.
   */
  | { readonly kind: "kept"; readonly isKept: boolean }
  | { readonly kind: "compacted"; readonly ticket: Ticket; readonly result: CompactResult }
  /**
   * The state of the link to `peer`:
   * - `up`, `down`: the outgoing connection opened or closed. With `up`, `version` is the newest protocol version
   *   that the peer supports; if it is absent, the peer has the same version as this replica.
   * - `heard`: data arrived on any connection with the peer.
   * - `silent`: the outgoing connection has waited long for an answer, and will be closed unless data arrives soon.
   */
  | {
    readonly kind: "link";
    readonly peer: ReplicaId;
    readonly state: "up" | "down" | "heard" | "silent";
    readonly version?: number;
  };

/** One effect that a replica requests. */
export type Effect =
  /** A message to one or more peers. The message may be lost, repeated, delayed or reordered. */
  | { readonly kind: "send"; readonly envelope: Envelope }
  /** The answer to a client request. Each request gets one answer, unless the replica stops first. */
  | { readonly kind: "reply"; readonly id: RequestId; readonly result: Result<Reply, Failure> }
  /** Writes for the store. Their result arrives as a `stored` event with the same ticket. */
  | { readonly kind: "store"; readonly ticket: Ticket; readonly writes: readonly StoreWrite[] }
  /** A call of `Store.compact`. Its result arrives as a `compacted` event with the same ticket. */
  | { readonly kind: "compact"; readonly ticket: Ticket }
  /** Replaces `configuration.json`. The replica waits for the `kept` event before it requests another `keep`. */
  | { readonly kind: "keep"; readonly bytes: Uint8Array }
  | { readonly kind: "host"; readonly news: HostNews };

/**
 * What a new configuration means for the host: the members or settings have changed (`configured`), the replica must
 * start again to take it, or the cluster has removed the replica.
 */
export type HostNews = "configured" | "restart" | "leave";
