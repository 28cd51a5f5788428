/**
 * Tracks the members and the replicas of each key during a workload. Records changes of membership and
 * placement in the history.
 * @module
 */
import { encodeCopies, encodeDiskLoss, encodeFault, encodeHolders } from "../../checker/history/encoder.ts";
import type { ReplicaAddress } from "../../client/tcp_link.ts";
import { configOf } from "../../config/agreed.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { KeyspaceConfig } from "../../config/keyspace.ts";
import type { WireKey } from "../../protocol/request.ts";
import { changedConfig } from "../cluster/present.ts";
import type { Asking } from "../text/verb.ts";
import { KeyHolders } from "../view/holders.ts";
import type { HistoryWriter } from "./history_writer.ts";

/** The cluster that a workload runs against. `follow` picks up configuration changes. */
export class WorkloadCluster {
  /** The ids of the members. The list is changed in place, because the clients hold a reference to it. */
  readonly ids: string[];
  readonly #call: Asking;
  readonly #keys: readonly WireKey[];
  #members: readonly ReplicaAddress[];
  #keyspace: KeyspaceConfig;
  #holders: KeyHolders;
  /** The highest replication factor so far. */
  #copies: number;
  /** The number of the last configuration that `follow` applied. */
  #number = 0;
  #isMoving = false;

  constructor(
    call: Asking,
    { config: { members }, keyspace, keys }: {
      readonly config: ClusterConfig;
      readonly keyspace: KeyspaceConfig;
      readonly keys: readonly WireKey[];
    },
  ) {
    this.#call = call;
    this.#keys = keys;
    this.#members = members;
    this.ids = members.map(({ id }) => id);
    this.#keyspace = keyspace;
    this.#copies = keyspace.replication;
    this.#holders = new KeyHolders(keyspace, members);
  }

  get members(): readonly ReplicaAddress[] {
    return this.#members;
  }

  /** The replicas of each key. */
  get holders(): KeyHolders {
    return this.#holders;
  }

  /** The current replication factor. */
  get copies(): number {
    return this.#keyspace.replication;
  }

  /** Whether keys are moving to other replicas. */
  get isMoving(): boolean {
    return this.#isMoving;
  }

  /**
   * Records in the history which replicas store each key. Records nothing if all keys have the same replicas and
   * the configuration has not changed.
   */
  recordHolders(history: HistoryWriter): void {
    if (this.#holders.isUniform && this.#number === 0) return;
    for (const key of this.#keys) history.write(encodeHolders(String(key), this.#holders.of(key)));
  }

  /** Asks the members for a changed configuration, and applies it. */
  async follow(history: HistoryWriter): Promise<void> {
    const changed = await changedConfig(this.#call, this.ids);
    const config = changed && configOf(changed);
    if (!config?.ok) return;
    const { number, step, gone = [] } = changed!;
    const keyspace = config.value.keyspaces.get(this.#keyspace.name);
    if (keyspace === undefined || number === this.#number) return;
    this.#number = number;
    this.#isMoving = step !== undefined;
    const { members } = config.value;
    const ids = members.map(({ id }) => id);
    const atMs = history.nowMs();
    for (const id of ids.filter((each) => !this.ids.includes(each))) {
      history.write(encodeFault({ atMs, replicas: [id], text: "joined the cluster" }));
    }
    for (const id of this.ids.filter((each) => !ids.includes(each))) {
      history.write(encodeFault({ atMs, replicas: [id], text: "left the cluster" }));
      // A member that was declared lost has left without handing its data to other replicas. Record that as a lost
      // disk, so that the checkers know that its copies are gone.
      if (gone.includes(id)) history.write(encodeDiskLoss({ replica: id, atMs }));
    }
    this.#call.caller.link.learn(members);
    this.ids.splice(0, Infinity, ...ids);
    this.#members = members;
    this.#keyspace = keyspace;
    this.#holders = new KeyHolders(keyspace, members);
    if (keyspace.replication > this.#copies) {
      this.#copies = keyspace.replication;
      history.write(encodeCopies(this.#copies));
    }
    this.recordHolders(history);
  }
}
