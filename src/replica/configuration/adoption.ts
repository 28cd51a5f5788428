/** Makes the replica run the configuration that is on its disk: in place, by a restart, or by leaving. @module */
import { assert } from "../../base/assert.ts";
import { mark } from "../../base/mark.ts";
import { isWithout } from "../../config/agreed.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import { needsRestart } from "../../config/live.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Known } from "../../messages/configuration.ts";
import type { ConfigurationReport } from "../../messages/heartbeat.ts";
import { keysProblem, keysWrite, purgedIn } from "../../placement/key_kinds.ts";
import { KEYS_KEY, PROBE_KEY } from "../../placement/store_keys.ts";
import type { Log } from "../../ports.ts";
import type { Core } from "../core/core.ts";
import { IgnoredEdits } from "./ignored_edits.ts";
import { Mover, type MoverOptions } from "./mover.ts";
import type { Reports } from "./reports.ts";
import { isFinal, mayFollow, type State } from "./states.ts";
import { type ConfigurationStart, runningConfig, startProblem } from "./stored.ts";
import type { Voter } from "./voter.ts";
import { type PendingEdit, pendingEditOf } from "./pending_edit.ts";

/** The longest wait for the members with lower ids, if a change needs a restart. */
const TURN_MS = 15_000;

export interface Taking {
  /** Whether this process has missed no step since the last configuration, and has done its part of a move that ends. */
  readonly hasMissedNothing: boolean;
}

export interface AdoptionOptions extends Omit<MoverOptions, "core" | "reportOf"> {
  readonly core: Core;
  readonly log: Log;
  readonly start: ConfigurationStart;
  /** Makes all parts of the replica use another configuration. */
  readonly take: (config: ClusterConfig, how: Taking) => void;
}

export class Adoption {
  readonly #options: AdoptionOptions;
  readonly #core: Core;
  readonly #voter: Voter;
  readonly #reports: Reports;
  readonly #ignoredEdits: IgnoredEdits;
  #state: State = { kind: "steady" };
  #running: Known;
  #removedBy: Known | undefined;
  #mover: Mover | undefined;
  #pendingEdit: PendingEdit | undefined;

  constructor(options: AdoptionOptions, parts: { readonly voter: Voter; readonly reports: Reports }) {
    this.#options = options;
    this.#core = options.core;
    this.#voter = parts.voter;
    this.#reports = parts.reports;
    this.#running = parts.voter.chosen;
    this.#ignoredEdits = new IgnoredEdits(options.start, options.log);
  }

  /** The configuration that all parts of the replica use. */
  get running(): Known {
    return this.#running;
  }

  /** The newer configuration that has removed this replica, until a still newer one with the replica runs. */
  get removedBy(): Known | undefined {
    return this.#removedBy;
  }

  /** Present while the running configuration is a step of a move. */
  get mover(): Mover | undefined {
    return this.#mover;
  }

  /** What the cluster file asks for beyond the running configuration. */
  get pendingEdit(): PendingEdit | undefined {
    return this.#pendingEdit;
  }

  /** Whether the host has been asked to end this process. */
  get isOver(): boolean {
    return isFinal(this.#state);
  }

  /** Whether the members are restarting one after the other, and this one has yet to go down. */
  get isTakingTurns(): boolean {
    const state = this.#state;
    return state.kind === "awaiting turn" || (state.kind === "restarting" && state.isInTurn);
  }

  /** Whether this replica or one of `peers` knows another configuration that should run. */
  isBehind(peers: readonly ReplicaId[]): boolean {
    return this.#voter.chosen !== this.#running ||
      peers.some((id) => (this.#reports.of(id)?.number ?? 0) > this.#running.number);
  }

  /** Begins the work that the running configuration asks for. */
  begin(): void {
    const { content, step } = this.#running.value;
    const reportOf = (id: ReplicaId): ConfigurationReport | undefined => this.#reports.of(id);
    this.#mover?.close();
    this.#mover = step && new Mover({ ...this.#options, reportOf }, this.#running);
    this.#pendingEdit = pendingEditOf(content, this.#voter.durable);
    this.#warnOfRestores();
    this.#warnOfEdits();
    this.#ignoredEdits.check(this.#voter.durable);
  }

  /** Takes the next step towards the configuration that is on disk. */
  follow(): void {
    const state = this.#state;
    if (isFinal(state) || state.kind === "preparing") return;
    if (state.kind === "awaiting turn") return this.#restartInTurn(state);
    const { selfId, config, store, warnings } = this.#core;
    const { durable, durable: { stored: { vote: { chosen } } } } = this.#voter;
    if (chosen === (this.#removedBy ?? this.#running)) return;
    if (isWithout(chosen.value, selfId)) return this.#onRemoved(chosen);
    if (startProblem(chosen.value, selfId) !== undefined) return this.#restart();
    const next = runningConfig(durable);
    this.#ignoredEdits.check(durable);
    // Only a start deletes the data of a purge that this directory has missed.
    if (Object.keys(purgedIn(store, next)).length > 0) return this.#restart();
    const problem = keysProblem(store.get(KEYS_KEY), next)?.message;
    if (problem !== undefined) {
      return warnings.set("configuration", `cannot use configuration ${chosen.number}: ${problem}`);
    }
    if (needsRestart(config, next, selfId)) return this.#awaitTurn();
    if (state.kind === "prepared" && state.chosen === chosen) this.#take(chosen, next);
    else this.#prepare(chosen, next);
  }

  /** Requires: the replica was removed. */
  leave(): void {
    this.#enter({ kind: "leaving" });
    this.#core.queue.tellHost("leave");
  }

  invariants(): void {
    const { chosen } = this.#voter.durable.stored.vote;
    assert(
      this.#running.number === this.#core.config.agreement?.number,
      "the replica runs another configuration",
    );
    assert(
      chosen.value.identity !== this.#running.value.identity || chosen.number >= this.#running.number,
      "a configuration runs before it is on disk",
    );
    assert((this.#mover === undefined) === (this.#running.value.step === undefined), "a step has no mover");
    assert(this.#state.kind !== "leaving" || this.#removedBy !== undefined, "a member leaves");
  }

  #enter(next: State): void {
    assert(
      mayFollow(this.#state, next),
      () => `a configuration's adoption goes from ${this.#state.kind} to ${next.kind}`,
    );
    this.#state = next;
  }

  /**
   * Records the kinds of new keyspaces, which decide how the log is replayed. The write also ends after those of a
   * group or a deletion that has stopped, so that the next user of these keys reads what they left.
   */
  #prepare(chosen: Known, next: ClusterConfig): void {
    const { store, queue } = this.#core;
    const kinds = keysWrite(store.get(KEYS_KEY), next);
    if (kinds !== undefined && queue.isDiskFull) return;
    this.#enter({ kind: "preparing" });
    queue.apply([kinds ?? { key: PROBE_KEY, value: new Uint8Array() }], ({ kind }) => {
      if (this.isOver) return;
      // A probe has served its purpose even if the disk has refused it.
      if (kind !== "applied" && kinds !== undefined) return this.#enter({ kind: "steady" });
      this.#enter({ kind: "prepared", chosen });
      this.follow();
    });
  }

  #take(chosen: Known, next: ClusterConfig): void {
    const { core: { queue, warnings }, log, take } = this.#options;
    for (const name of ["configuration", "second_cluster"] as const) warnings.clear(name);
    log.write("info", "the configuration has changed", {
      configuration: chosen.number,
      move: chosen.value.step,
    });
    this.#noteLostBranch(chosen);
    // A configuration that was skipped may have been a step in which this replica had a part.
    const isInOrder = chosen.number === this.#running.number + 1;
    // The others may have ended the move without waiting for this replica.
    const endsMoveEarly = chosen.value.step === undefined && this.#mover?.hasHandedOver === false;
    this.#enter({ kind: "steady" });
    this.#running = chosen;
    this.#removedBy = undefined;
    take(next, { hasMissedNothing: isInOrder && !endsMoveEarly });
    this.begin();
    queue.tellHost("configured");
  }

  /** The replicas restart one after the other, so that the others serve meanwhile. */
  #awaitTurn(): void {
    const { selfId, peers, queue } = this.#core;
    const earlier = peers.ids().filter((id) => id < selfId && peers.isAlive(id));
    this.#enter({ kind: "awaiting turn", earlier, endMs: queue.now.monotonicMs + TURN_MS });
  }

  #restartInTurn({ earlier, endMs }: Extract<State, { readonly kind: "awaiting turn" }>): void {
    const { peers, queue } = this.#core;
    const isBack = (id: ReplicaId): boolean =>
      peers.isCounted(id) && (this.#reports.of(id)?.running ?? 0) > this.#running.number;
    if (earlier.every(isBack) || queue.now.monotonicMs >= endMs) this.#restart();
  }

  #restart(): void {
    this.#enter({ kind: "restarting", isInTurn: this.#state.kind === "awaiting turn" });
    this.#core.queue.tellHost("restart");
  }

  #onRemoved(chosen: Known): void {
    this.#removedBy = chosen;
    this.#options.log.write("warn", "the cluster has removed this replica", { configuration: chosen.number });
  }

  #noteLostBranch({ value: { forced } }: Known): void {
    const { number } = this.#running;
    if (forced === undefined || number <= forced.after || number >= forced.number) return;
    mark("configuration: a branch lost to a forced change");
    const text =
      `${forced.by} has forced a change without this replica; changes after ${forced.after} are undone`;
    this.#options.log.write("warn", text, { configuration: number });
  }

  #warnOfRestores(): void {
    const { warnings } = this.#core;
    const { restores } = this.#running.value;
    if (restores === undefined) return warnings.clear("restore");
    const text =
      `the restore of ${Object.keys(restores).join(", ")} is incomplete; unless it is still running, ` +
      "repeat the command, or keep the keys as they are with quartet client restore --cancel";
    warnings.set("restore", text);
  }

  #warnOfEdits(): void {
    const { selfId, warnings, config } = this.#core;
    if (this.#pendingEdit?.placing === undefined) return warnings.clear("edit");
    const { placingText } = this.#pendingEdit;
    const text = config.isFromEnvironment
      ? `VIEW or K of ${selfId} has changed (${placingText}), which takes effect when all members have been ` +
        `restarted with this change; to take it back, restart ${selfId} with its earlier VIEW and K`
      : `the cluster file of ${selfId} was edited (${placingText}), which takes effect when all ` +
        "replicas have been restarted with this edit; quartet client apply makes the change at once";
    warnings.set("edit", text, { replicas: [selfId] });
  }
}
