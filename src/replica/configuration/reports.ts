/** What the other replicas have said about their configurations in their last heartbeats. @module */
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Known } from "../../messages/configuration.ts";
import type { ConfigurationReport } from "../../messages/heartbeat.ts";
import type { Core } from "../core/core.ts";
import type { Voter } from "./voter.ts";

/** The last heartbeat of a member, or of a replica that this one does not know. */
interface LastReport {
  readonly report: ConfigurationReport;
  /** The epoch of the earliest data directory of this replica that the sender knows. */
  readonly firstEpoch: string | undefined;
}

export class Reports {
  readonly #core: Pick<Core, "peers">;
  readonly #voter: Voter;
  readonly #heard = new Map<ReplicaId, LastReport>();

  constructor(core: Pick<Core, "peers">, voter: Voter) {
    this.#core = core;
    this.#voter = voter;
  }

  note(from: ReplicaId, heard: LastReport): void {
    const { peers } = this.#core;
    // Keep the report of only one non-member, the latest, so that unknown senders cannot fill the memory.
    if (!peers.has(from)) {
      for (const id of this.#heard.keys()) if (!peers.has(id)) this.#heard.delete(id);
    }
    this.#heard.set(from, heard);
  }

  /** The last report of a replica, unless it belongs to another cluster. */
  of(id: ReplicaId): ConfigurationReport | undefined {
    const report = this.#heard.get(id)?.report;
    return report && !this.isForeign(report) ? report : undefined;
  }

  firstEpochAt(id: ReplicaId): string | undefined {
    return this.#heard.get(id)?.firstEpoch;
  }

  /** Whether some replica keeps the copy of a strong keyspace that has moved away. */
  get isAnyKeeping(): boolean {
    return [...this.#heard.values()].some(({ report }) => report.keeps);
  }

  /**
   * Whether a report or a configuration belongs to another cluster. False if either side has no identity, which a
   * cluster gets only with its first change.
   */
  isForeign({ identity }: { readonly identity?: string | undefined }): boolean {
    const own = this.#voter.chosen.value.identity;
    return identity !== undefined && own !== undefined && identity !== own;
  }

  /** Whether a peer's configuration is close enough to `running` for the two replicas to exchange data. */
  isCompatible(id: ReplicaId, running: Known): boolean {
    const { number, value: { settled = 0, purged = {} } } = running;
    const report = this.#heard.get(id)?.report;
    if (report === undefined) return true;
    // Exchange no data if either side has missed a move of keys. That side still takes the former replicas for the
    // current ones, and would count their copies towards consistency levels.
    const hasMissedMove = report.running < settled || number < (report.settled ?? 0);
    // Refuse a peer that has missed a purge, because it would send deleted data into a new keyspace of the same name.
    const hasMissedPurge = Object.values(purged).some((at) => report.running < at);
    return !this.isForeign(report) && !hasMissedMove && !hasMissedPurge;
  }
}
