/** The effects that a group member requests, such as messages and writes to disk. @module */
import type { LogEntry, MemberName, RaftMessage } from "./messages.ts";
import type { ReadTicket } from "./read_rounds.ts";
import type { HardState, SaveTicket } from "./saves.ts";

/** One effect, which the owner of the `Raft` carries out. */
export type RaftEffect<C> =
  /** Best effort: the message may be lost, repeated, delayed or reordered. */
  | { readonly kind: "send"; readonly to: readonly MemberName[]; readonly message: RaftMessage<C> }
  /** Perform saves in ticket order, and write `state` before `entries`. Call `onSaved` after each save. */
  | {
    readonly kind: "save";
    readonly ticket: SaveTicket;
    /** Term and vote; absent if already on disk. */
    readonly state?: HardState;
    /** `entries` replace the log from this index on. If `entries` is empty, the log does not change. */
    readonly first: number;
    readonly entries: readonly LogEntry<C>[];
  }
  /** These reads may be served from the state at the current commit index. */
  | { readonly kind: "readable"; readonly tickets: readonly ReadTicket[] }
  /** These reads were not confirmed, because this member is no longer the leader. */
  | { readonly kind: "unreadable"; readonly tickets: readonly ReadTicket[] }
  /** `to` needs entries that the leader's log has dropped: send it a snapshot, then call `onSnapshot`. */
  | { readonly kind: "send_snapshot"; readonly to: MemberName }
  /** A message from `from` contradicts itself or the state of this member, and was ignored. */
  | { readonly kind: "contradicted"; readonly from: MemberName; readonly sentence: string }
  /** The local disk has lost acknowledged entries, so this member must no longer vote (HAZARD H29). */
  | { readonly kind: "entries_lost"; readonly index: number; readonly last: number };

/** The limits of one message with entries. The first entry is always sent, and may exceed `bytesMax`. */
export interface BatchLimits<C> {
  readonly countMax: number;
  readonly bytesMax: number;
  sizeOf(entry: LogEntry<C>): number;
}
