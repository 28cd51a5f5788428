/** The groups of all strong keyspaces that one replica holds. @module */
import { mark } from "../../base/mark.ts";
import type { RaftWitness } from "../../consensus/raft_options.ts";
import type { GroupName } from "../../messages/heartbeat.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { groupKey } from "../../placement/store_keys.ts";
import type { Entropy, Log, StoreWrite } from "../../ports.ts";
import type { Remedy } from "../../protocol/remedy.ts";
import type { Status } from "../../protocol/status.ts";
import type { Clock } from "../core/clock.ts";
import type { Core } from "../core/core.ts";
import type { Command } from "../../messages/command.ts";
import type { GroupMessage } from "../../messages/group.ts";
import { History, type HistoryMemory } from "../watch/history.ts";
import { SendWindow } from "../core/send_window.ts";
import { Group } from "./group.ts";
import type { GroupOptions } from "./options.ts";
import { isOutdatedCandidate } from "./state/deleted_log.ts";

interface GroupsOptions extends Pick<GroupOptions, "isRestored" | "directory" | "mayKeep"> {
  readonly core: Core;
  readonly clock: Clock;
  /** All keyspaces of the cluster, including eventual keyspaces. */
  readonly keyspaces: ReadonlyMap<string, Keyspace>;
  readonly historyMemory: HistoryMemory;
  readonly entropy: Entropy;
  readonly witness: ((keyspace: string) => RaftWitness<Command>) | undefined;
  /** The keyspaces to recover from this replica alone. */
  readonly acceptLoss: readonly string[];
  /** Whether the copy of a keyspace that has moved away must stay; see `configuration/surplus.ts`. */
  readonly isKept: (keyspace: string) => boolean;
  readonly log: Log;
}

/** The groups, by keyspace. */
export class Groups {
  readonly #groups = new Map<string, Group>();
  readonly #windows = new Map<ReplicaId, SendWindow>();
  /** The recent changes of each keyspace, for watches. */
  readonly #histories = new Map<string, History>();
  readonly #options: GroupsOptions;
  readonly #core: Core;

  constructor(options: GroupsOptions) {
    this.#options = options;
    this.#core = options.core;
    for (const keyspace of this.#held()) this.#add(keyspace, options);
  }

  /** Follows another configuration. A group that stays keeps its leader and its history. */
  configure(): void {
    const held = this.#held();
    for (const [name, group] of this.#groups) {
      if (held.some((keyspace) => keyspace.name === name)) continue;
      this.#groups.delete(name);
      this.#histories.get(name)!.release();
      this.#histories.delete(name);
      group.close();
    }
    for (const keyspace of held) {
      const group = this.#groups.get(keyspace.name);
      if (group !== undefined) group.keyspace = keyspace;
      else this.#add(keyspace, { acceptLoss: [], isRestored: false }).recover();
    }
  }

  /** Former replicas keep their group too, because it needs their votes until they are replaced. */
  #held(): Keyspace[] {
    const { selfId, config, store } = this.#core;
    return [...this.#options.keyspaces.values()].filter((keyspace) =>
      keyspace.config.mode === "strong" &&
      (keyspace.isHeldBy(selfId) || keyspace.formerReplicas.includes(selfId) ||
        this.#options.isKept(keyspace.name) ||
        !config.moved?.includes(keyspace.name) && store.get(groupKey(keyspace.name, "m")) !== undefined)
    );
  }

  #add(
    keyspace: Keyspace,
    { acceptLoss, isRestored }: Pick<GroupsOptions, "acceptLoss" | "isRestored">,
  ): Group {
    const { core, clock, entropy, witness, directory, mayKeep, log } = this.#options;
    const { name } = keyspace;
    const history = new History(this.#options.historyMemory);
    const group = new Group({
      core,
      clock,
      keyspace,
      isRestored,
      directory,
      mayKeep,
      windowTo: (peer) => this.#windowTo(peer),
      log,
      history,
      seed: entropy.uint32(),
      acceptsLoss: acceptLoss.includes(name),
      witness: witness?.(name),
    });
    this.#histories.set(name, history);
    this.#groups.set(name, group);
    return group;
  }

  #windowTo(peer: ReplicaId): SendWindow {
    if (!this.#windows.has(peer)) this.#windows.set(peer, new SendWindow());
    return this.#windows.get(peer)!;
  }

  get(keyspace: string): Group | undefined {
    return this.#groups.get(keyspace);
  }

  /** The recent changes of a strong keyspace; undefined if this replica has no `Group` for it. */
  historyOf(keyspace: string): History | undefined {
    return this.#histories.get(keyspace);
  }

  /** All groups. */
  all(): Iterable<Group> {
    return this.#groups.values();
  }

  /** The groups of which this replica knows that they work without their former replicas. */
  get handedOver(): Record<string, GroupName> {
    return Object.fromEntries(
      [...this.#groups].filter(([, group]) => group.isHandedOver).map(([name, group]) => [name, group.name!]),
    );
  }

  /** Whether this replica has no strong keyspace. */
  get isEmpty(): boolean {
    return this.#groups.size === 0;
  }

  /** Whether this replica leads a group. */
  get isLeading(): boolean {
    return [...this.#groups.values()].some(({ leaderId }) => leaderId === this.#core.selfId);
  }

  /** Reads the stored state at startup. */
  recover(): void {
    // A purge that the directory had missed may have deleted a member since the constructor ran.
    this.configure();
    for (const group of this.#groups.values()) group.recover();
  }

  /** Excludes all members, because the directory has gone back. Returns the writes that store this. */
  onWentBack(): StoreWrite[] {
    return [...this.#groups.values()].flatMap((group) => group.onWentBack());
  }

  /** Why this replica has no vote in some group, and what to do; `status` lists the other such groups. */
  get reason(): string | undefined {
    for (const { problem } of this.#groups.values()) if (problem !== undefined) return problem.reason;
    return undefined;
  }

  get remedies(): Remedy[] {
    return [...this.#groups.values()].flatMap(({ problem }) => problem?.remedy ?? []);
  }

  invariants(): void {
    for (const group of this.#groups.values()) group.invariants();
  }

  tick(): void {
    for (const group of this.#groups.values()) group.tick();
  }

  /** Sends the messages and stores the entries that were collected in this turn of the event loop. */
  endTurn(): void {
    for (const group of this.#groups.values()) group.endTurn();
  }

  /** Before this replica stops, tries to transfer the leadership of every group that the replica leads. */
  handOver(): void {
    for (const group of this.#groups.values()) group.transfer(undefined);
  }

  onMessage(from: ReplicaId, message: GroupMessage): void {
    if (isOutdatedCandidate(this.#core.store, message)) {
      return mark("group: a candidate with a log older than the deleted one ignored");
    }
    this.#groups.get(message.keyspace)?.onMessage(from, message);
  }

  onDied(id: ReplicaId): void {
    for (const group of this.#groups.values()) group.onDied(id);
  }

  status(): Pick<Status, "groups"> {
    return this.isEmpty ? {} : { groups: Array.from(this.#groups.values(), (group) => group.status()) };
  }
}
