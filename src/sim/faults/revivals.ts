/**
 * Simulates an operator who recovers a strong keyspace that was dropped, is created again, and then has no
 * majority.
 *
 * While a keyspace is dropped, its Raft group replaces no members. So removed members and lost disks add up
 * over time, even if the cluster was healthy at each single loss.
 * @module
 */
import type { ClusterConfig } from "../../config/cluster.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { lossOf } from "../../placement/dropped.ts";
import type { Agreed, Dropped } from "../../protocol/agreed.ts";
import { type Remedy, startFlagsOf } from "../../protocol/remedy.ts";
import type { Status } from "../../protocol/status.ts";
import type { SimReplica } from "../world/sim_replica.ts";
import type { SimWorld } from "../world/sim_world.ts";

const POLL_MS = 1500;

/** Returns the remedies that `status` advises for the members with these ids. */
export type Advise = (ids: readonly ReplicaId[], statuses: readonly Status[]) => readonly Remedy[];

interface RevivalsOptions {
  readonly world: SimWorld;
  readonly replicas: readonly SimReplica[];
  readonly advise: Advise;
  readonly config: () => ClusterConfig;
  /** The replicas that have lost data so far. */
  readonly lostDisks: () => readonly ReplicaId[];
}

export class Revivals {
  readonly #options: RevivalsOptions;
  /** For each strong keyspace, the configuration's record of its last drop, which says where its data was left. */
  readonly #places = new Map<string, Dropped>();

  constructor(options: RevivalsOptions) {
    this.#options = options;
  }

  onChosen({ dropped = {} }: Agreed): void {
    for (const [name, place] of Object.entries(dropped).filter(([, { kind }]) => kind.includes("strong"))) {
      if (!this.#places.has(name)) this.#pollLater(name);
      this.#places.set(name, place);
    }
  }

  /** Whether a keyspace was dropped, and no majority of its replicas has both stayed and kept its disk. */
  mayHaveLostWrites(name: string): boolean {
    const { config, lostDisks } = this.#options;
    const place = this.#places.get(name);
    const keyspace = config().keyspaces.get(name);
    if (place === undefined || place.purge || keyspace === undefined) return false;
    const dropped = { [name]: { ...place, left: [...place.left ?? [], ...lostDisks()] } };
    return lossOf({ content: config().content, dropped }, keyspace) !== undefined;
  }

  /**
   * Polls `status` for advice to start a replica with `--accept-loss` for this keyspace, and follows the advice once
   * two polls in a row name the same replica. Ignores the advice if the injected faults cannot have cost the keyspace
   * its majority. The keyspace then stays without a leader, so the run fails.
   */
  #pollLater(name: string, advisedBefore?: SimReplica): void {
    const { world } = this.#options;
    world.queue.after(POLL_MS, () => {
      const advised = this.#advisedFor(name);
      this.#pollLater(name, advised);
      if (advised === undefined || advised !== advisedBefore || !this.mayHaveLostWrites(name)) return;
      world.trace(`${advised.id} starts with --accept-loss ${name}`);
      advised.restart({ acceptLoss: [name] });
    });
  }

  /** The replica that `status` advises to start with `--accept-loss`. */
  #advisedFor(name: string): SimReplica | undefined {
    const { replicas, advise } = this.#options;
    const members = replicas.filter(({ isMember }) => isMember);
    if (members.some(({ isUp, hasPendingFlags }) => !isUp || hasPendingFlags)) return undefined;
    const remedy = advise(members.map(({ id }) => id), members.map(({ status }) => status!))
      .find((each) => startFlagsOf(each) === ` --accept-loss ${name}`);
    return members.find(({ id }) => remedy?.on?.includes(id));
  }
}
