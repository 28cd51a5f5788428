/**
 * Finds the log entries that lagging members still need. Without those entries a member must delete its copy, and
 * fetch a snapshot of the whole keyspace. `state/kept_log.ts` keeps them as far as memory and disk space allow.
 *
 * Only the leader knows how far each member has got. It tells its followers with each append, because any of them
 * may be the next leader, and must then have the entries too.
 * @module
 */
import type { MemberName } from "../../consensus/messages.ts";
import type { Progress } from "../../consensus/progress.ts";
import type { Raft } from "../../consensus/raft.ts";
import type { Command } from "../../messages/command.ts";
import type { Core } from "../core/core.ts";
import { replicaOf } from "./member_names.ts";
import type { SnapshotSender } from "./state/snapshots.ts";

/**
 * The group waits this long for a member that is down, or that stores none of the entries that it lacks. That covers
 * a restart or a long pause.
 */
export const LAG_WAIT_MS = 15_000;

/** The time since which a member has lacked the entry after `match`. */
interface Standstill {
  readonly match: number;
  readonly sinceMs: number;
}

export class NeededEntries {
  readonly #core: Pick<Core, "queue" | "peers">;
  readonly #sender: SnapshotSender;
  #standstills = new Map<MemberName, Standstill>();
  #after = Infinity;
  #updatedMs = -Infinity;

  constructor(core: Pick<Core, "queue" | "peers">, sender: SnapshotSender) {
    this.#core = core;
    this.#sender = sender;
  }

  get #nowMs(): number {
    return this.#core.queue.now.monotonicMs;
  }

  /** The entries after this index may be needed; `Infinity` if none is. */
  get after(): number {
    // Let the leader's word expire, because the leader of an idle group sends no appends that could withdraw it.
    return this.#nowMs - this.#updatedMs < LAG_WAIT_MS ? this.#after : Infinity;
  }

  /** Sets `after`. A follower calls this for each append of its leader. */
  update(after = Infinity): void {
    this.#after = after;
    this.#updatedMs = this.#nowMs;
  }

  /** On a leader, computes `after` from the progress of the members. */
  tick({ leading, log }: Raft<Command>): void {
    if (leading === undefined) return this.#standstills.clear();
    const standstills = new Map<MemberName, Standstill>();
    let after = Infinity;
    for (const name of [...log.membership.voters, ...log.membership.learners]) {
      const progress = leading.progressOf(name);
      if (progress === undefined) continue;
      const { match } = progress;
      const known = this.#standstills.get(name);
      const standstill = known?.match === match ? known : { match, sinceMs: this.#nowMs };
      if (match < log.lastIndex) standstills.set(name, standstill);
      if (this.#mayCatchUp(name, progress, log.begin.index, standstill)) after = Math.min(after, match);
    }
    this.#standstills = standstills;
    this.update(after);
  }

  /** Whether the entries after `begin` may spare the member a snapshot, or a second one. */
  #mayCatchUp(name: MemberName, progress: Progress, begin: number, { sinceMs }: Standstill): boolean {
    if (this.#sender.isSendingTo(name)) return this.#sender.isAdvancing(name, this.#nowMs);
    if (progress.needsSnapshot || progress.next <= begin) return false;
    // Count the time that the member was down too. Otherwise each new leader would wait for a dead member again.
    const waitedMs = Math.max(this.#nowMs - sinceMs, this.#core.peers.downMs(replicaOf(name)));
    return waitedMs < LAG_WAIT_MS;
  }
}
