/** What the other replicas have said about their configurations in their last heartbeats. @module */
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Known } from "../../messages/configuration.ts";
import type { ConfigurationReport } from "../../messages/heartbeat.ts";
import type { Core } from "../core/core.ts";
import type { Voter } from "./voter.ts";

/** The last heartbeat of a member, or of a replica that this one does not know. */
interface LastReport {
  readonly report: ConfigurationReport;
  /** The first directory of this replica that the sender has known. */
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
    // Only the last stranger is remembered, so that they take no memory.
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

  /** Whether a report or a configuration is of another cluster. Before the first change nobody can tell. */
  isForeign({ identity }: { readonly identity?: string | undefined }): boolean {
    const own = this.#voter.chosen.value.identity;
    return identity !== undefined && own !== undefined && identity !== own;
  }

  /** Whether a peer places keys closely enough to `running` that the two may exchange data. */
  isCompatible(id: ReplicaId, running: Known): boolean {
    const { number, value: { settled = 0, purged = {} } } = running;
    const report = this.#heard.get(id)?.report;
    if (report === undefined) return true;
    // Whoever has missed a move counts copies on former replicas.
    const hasMissedMove = report.running < settled || number < (report.settled ?? 0);
    // A peer that has missed a purge would send deleted data into a new keyspace of the same name.
    const hasMissedPurge = Object.values(purged).some((at) => report.running < at);
    return !this.isForeign(report) && !hasMissedMove && !hasMissedPurge;
  }
}
