/** Moves keys between simulated replicas, in the steps that `config/agreed.ts` describes. @module */
import { assert } from "../../base/assert.ts";
import type { Random } from "../../base/random.ts";
import { type Agreed, type ClusterTable, configOf, votersOf } from "../../config/agreed.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { afterChange, afterStep, stepProblem } from "../../placement/changes.ts";
import type { SimReplica } from "../world/sim_replica.ts";
import type { SimWorld } from "../world/sim_world.ts";

/** Interval between two checks for the end of a step. */
const LOOK_MS = 200;

/** Longest delay before a running replica is restarted with the next configuration. */
const CHANGE_MS_MAX = 400;

/** Additional delay for a replica that was down. */
const DOWN_MS = 1000;

/** The agreed configuration of a simulated cluster. */
export class Moves {
  readonly #world: SimWorld;
  readonly #replicas: readonly SimReplica[];
  readonly #random: Random;
  readonly #onConfig: (config: ClusterConfig) => void;
  #agreed: Agreed;
  #number = 0;
  #problem: string | undefined;
  #changedMs = -Infinity;

  constructor(options: {
    readonly world: SimWorld;
    readonly replicas: readonly SimReplica[];
    readonly content: ClusterTable;
    /** Called with each new configuration before any replica runs with it. */
    readonly onConfig: (config: ClusterConfig) => void;
  }) {
    this.#world = options.world;
    this.#replicas = options.replicas;
    this.#random = options.world.draw("moves");
    this.#onConfig = options.onConfig;
    this.#agreed = { content: options.content };
  }

  /**
   * The reason why the current step of a move was unfinished at the last check; undefined if nothing blocked
   * the step.
   */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** The time of the last configuration change. */
  get changedMs(): number {
    return this.#changedMs;
  }

  /**
   * Whether a new member is still copying keys, so that its answers do not count towards any consistency
   * level. Requires: `id` is a member.
   */
  isJoining(id: ReplicaId): boolean {
    return this.#agreed.step === "copy" && !votersOf(this.#agreed).includes(id);
  }

  /** Changes the configuration, if the new configuration is valid and the current move allows the change. */
  change(content: ClusterTable): void {
    const next = afterChange(this.#agreed, { content });
    if (next.ok) this.#take(next.value);
    else this.#world.trace(`change refused: ${next.failure}`);
  }

  /**
   * Restarts the cluster with a new configuration. All replicas stop before any of them starts again. Why:
   * replicas with different placements reject each other in the handshake, which the simulator does not run.
   */
  #take(agreed: Agreed): void {
    const config = configOf(agreed);
    assert(config.ok, () => `the configuration of a move is invalid: ${JSON.stringify(config)}`);
    this.#agreed = agreed;
    this.#problem = undefined;
    this.#changedMs = this.#world.queue.nowMs;
    const number = ++this.#number;
    this.#world.trace(`configuration ${number}: ${agreed.step ?? "stable"}`);
    this.#onConfig(config.value);
    for (const replica of this.#replicas) {
      const wasDown = replica.isDown && replica.isMember;
      // A new member starts with an empty directory.
      replica.crash(replica.isMember ? "kill" : "wipe");
      replica.config = config.value;
      const { life } = replica;
      // The crash above has cancelled any pending restart, so a new restart is scheduled.
      const delayMs = 1 + this.#random.below(CHANGE_MS_MAX) + (wasDown ? DOWN_MS : 0);
      this.#world.queue.after(delayMs, () => {
        if (replica.life === life) replica.start();
      });
    }
    if (agreed.step !== undefined) this.#look(number, config.value);
  }

  #look(number: number, config: ClusterConfig): void {
    this.#world.queue.after(LOOK_MS, () => {
      if (number !== this.#number) return;
      const statuses = new Map(this.#replicas.flatMap((replica) => {
        const { status } = replica;
        return status === undefined ? [] : [[replica.id, status] as const];
      }));
      this.#problem = stepProblem(this.#agreed, config, statuses);
      if (this.#problem === undefined) this.#take(afterStep(this.#agreed));
      else this.#look(number, config);
    });
  }
}
