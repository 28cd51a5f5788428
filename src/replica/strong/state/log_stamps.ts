/**
 * The stamps of writes in a log. Each stamp is greater than all earlier stamps, even after an election.
 * @module
 */
import type { RaftLog } from "../../../consensus/raft_log.ts";
import { type Stamp, stampOf } from "../../../versions/stamp.ts";
import type { Core } from "../../core/core.ts";
import type { Command, ExpireCommand, Proposal, RegisterCommand } from "../../../messages/command.ts";
import type { AppliedRecord } from "../../../messages/group.ts";

/** The stamps that one replica assigns as leader. */
export class LogStamps {
  /** The greatest stamp in the log, for the term in which this replica leads. */
  #last: { readonly term: number; stamp: Stamp } = { term: -1, stamp: 0 };

  /**
   * The next stamp: greater than `after` and all stamps in the log. Entries up to `applied` may be compacted.
   * `wallMs` is undefined if the local clock is too far ahead, and then does not affect the stamp (HAZARD
   * H9).
   */
  next(
    log: RaftLog<Command>,
    { term, applied, after, wallMs }: {
      readonly term: number;
      readonly applied: Pick<AppliedRecord, "index" | "stamp">;
      readonly after: Stamp;
      readonly wallMs: number | undefined;
    },
  ): Stamp {
    if (this.#last.term !== term) this.#last = { term, stamp: lastStamp(log, applied) };
    const wall = wallMs === undefined ? 0 : stampOf(wallMs);
    this.#last.stamp = Math.max(this.#last.stamp + 1, after + 1, wall);
    return this.#last.stamp;
  }
}

/** The local wall clock; undefined if that clock is too far ahead of the other replicas (HAZARD H9). */
export function trustedWallMs(
  { config, peers, queue }: Pick<Core, "config" | "peers" | "queue">,
): number | undefined {
  return peers.clocks.leadMs() <= config.settings.clockSkewMaxMs ? queue.now.wallMs : undefined;
}

/** The stamp of the last write in a log. */
export function lastStamp(log: RaftLog<Command>, applied: Pick<AppliedRecord, "index" | "stamp">): Stamp {
  for (let index = log.lastIndex; index > applied.index; index--) {
    const { command } = log.entryAt(index);
    if (command !== undefined && "stamp" in command) return command.stamp;
  }
  return applied.stamp;
}

/** The writes that a log still has, oldest first. */
export function keptWrites(log: RaftLog<Command>): { readonly term: number; readonly stamp: Stamp }[] {
  return log.entriesFrom(log.begin.index + 1).flatMap(({ term, command }) =>
    command !== undefined && "stamp" in command ? [{ term, stamp: command.stamp }] : []
  );
}

/**
 * Adds the stamp to a proposal. Single writes are copied without an object spread. Why: spreading takes
 * several times as long.
 */
export function stamped(
  write: Exclude<Proposal, RegisterCommand | ExpireCommand>,
  stamp: Stamp,
): Command {
  if (write.op !== "write") return { ...write, stamp };
  const { key, value, expires, expect, once } = write;
  return { op: "write", key, value, stamp, expires, expect, once };
}
