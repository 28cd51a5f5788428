/**
 * The disk space of the members of a group, as their leader knows it.
 *
 * A delete can be committed only after all earlier entries. A put that no majority can store would therefore
 * block the deletes that could make room for it. So members report their room to the leader, which refuses such
 * a put before it enters the log.
 * @module
 */
import { recordBytesMax, writeBytesMax } from "../../config/cluster.ts";
import type { MemberName } from "../../consensus/messages.ts";
import { majorityOf } from "../../consensus/quorum.ts";
import type { Raft } from "../../consensus/raft.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Core } from "../core/core.ts";
import type { Command, Proposal } from "../../messages/command.ts";
import type { GroupBody, GroupMessage } from "../../messages/group.ts";
import { replicaOf } from "./members.ts";
import { commandChars } from "./state/log_record.ts";

/** A value is stored in the log, and again in the state. */
const COPIES_ON_DISK = 2;

/** A member reports its room only below this size, which is far more than the writes in flight. */
const REPORTED_BYTES_MAX = 256 * 1024 * 1024;

/** The `room` of a follower's answers to its leader. */
export function roomToReport({ putBytes }: { readonly putBytes: number }): number | undefined {
  return putBytes < REPORTED_BYTES_MAX ? Math.floor(putBytes) : undefined;
}

/**
 * The size of the changes that a keyspace may apply before it stores them: usually what a segment holds. The store does
 * not count them yet, so on a nearly full disk the keyspaces share the room for puts, and leave the reserve alone.
 */
export function unstoredBytesMax(
  { config: { settings, keyspaces }, queue }: Pick<Core, "config" | "queue">,
): number {
  const share = queue.disk.putBytes / COPIES_ON_DISK / keyspaces.size;
  return Math.min(recordBytesMax(settings), Math.max(writeBytesMax(settings), share));
}

/** The disk space of one group. */
export class MemberSpace {
  readonly #core: Pick<Core, "queue" | "peers">;
  /** The last report of each follower in `#term`. */
  readonly #reports = new Map<MemberName, number>();
  #term = 0;

  constructor(core: Pick<Core, "queue" | "peers">) {
    this.#core = core;
  }

  /** Handles an answer to this leader in `term`. */
  onReport(term: number, { from, room = Infinity }: Pick<GroupMessage, "from" | "room">): void {
    if (term !== this.#term) this.#reports.clear();
    this.#term = term;
    this.#reports.set(from, room);
  }

  /** Whether this leader must refuse a proposal. `pendingChars` is the size of the undecided ones. */
  refusesProposal(raft: Raft<Command>, proposal: Proposal, pendingChars: number): boolean {
    if (!addsValues(proposal)) return false;
    const bytes = COPIES_ON_DISK * (pendingChars + commandChars(proposal));
    if (this.#core.queue.disk.refusesPut(bytes)) return true;
    const { voters } = raft.log.membership;
    const isShort = (name: MemberName): boolean => (this.#roomOf(raft, name) ?? Infinity) <= bytes;
    if (!voters.some(isShort)) return false;
    const able = voters.filter((name) => name === raft.leader || !isShort(name) && this.#isAlive(name));
    return able.length < majorityOf(voters.length);
  }

  /** Whether this follower must ignore a message, because it has no room for the values in it. */
  refusesMessage(body: GroupBody): boolean {
    const { disk } = this.#core.queue;
    // The first part of a snapshot makes room, because it removes the old state.
    if (body.kind === "snapshot") return body.part > 0 && disk.refusesCopy(0);
    if (body.kind !== "append" || !body.entries.some(({ command }) => addsValues(command))) return false;
    const chars = body.entries.reduce((sum, { command }) => sum + commandChars(command), 0);
    return disk.refusesCopy(COPIES_ON_DISK * chars);
  }

  /** The replica that should lead, if this leader's disk is full and a majority clearly has room. */
  successor(raft: Raft<Command>): ReplicaId | undefined {
    const { disk } = this.#core.queue;
    if (!disk.isFull) return undefined;
    const { voters } = raft.log.membership;
    const roomy = voters.filter((name) =>
      (this.#roomOf(raft, name) ?? 0) > disk.marginBytes && this.#isAlive(name)
    );
    return roomy.length >= majorityOf(voters.length) ? replicaOf(roomy[0]!) : undefined;
  }

  #roomOf({ term }: Raft<Command>, name: MemberName): number | undefined {
    return term === this.#term ? this.#reports.get(name) : undefined;
  }

  #isAlive(name: MemberName): boolean {
    return this.#core.peers.isAlive(replicaOf(name));
  }
}

/** Whether a command may store a value. Deletes, also in transactions, must pass on a full disk. */
function addsValues(command: Proposal | undefined): boolean {
  if (command?.op !== "txn") return command?.op === "write" && command.value !== undefined;
  return [...command.then, ...command.else].some(({ op }) => op === "put" || op === "increment");
}
