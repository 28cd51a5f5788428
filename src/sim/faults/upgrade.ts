/** Simulates an operator who runs `upgrade finish` in a cluster that began with the old data format. @module */
import type { ClusterConfig } from "../../config/cluster.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { BASE_FORMAT, FORMAT } from "../../protocol/format.ts";
import type { ConfigurationWatch } from "../configuration_watch.ts";
import type { Scenario } from "../scenario/scenario.ts";
import { THIS_RELEASE } from "../world/release.ts";
import type { SimReplica } from "../world/sim_replica.ts";
import type { SimWorld } from "../world/sim_world.ts";

const RETRY_MS = 300;

/** The ids of the requests count down from here, so that they differ from those of `Moves`. */
const FIRST_REQUEST = -1_000_000;

export class Upgrade {
  readonly #world: SimWorld;
  readonly #replicas: readonly SimReplica[];
  readonly #watch: ConfigurationWatch;
  readonly #scenario: Scenario;
  #requestId = FIRST_REQUEST;

  constructor(
    world: SimWorld,
    replicas: readonly SimReplica[],
    watch: ConfigurationWatch,
    scenario: Scenario,
  ) {
    this.#world = world;
    this.#replicas = replicas;
    this.#watch = watch;
    this.#scenario = scenario;
    const { oldFormat, upgradeMs } = scenario.cluster;
    world.foundsOldFormat = oldFormat === true;
    if (upgradeMs !== undefined) world.queue.after(upgradeMs, () => this.#finish());
  }

  /** Checks that only the operator raises the format. */
  onUsed(id: ReplicaId, { format = BASE_FORMAT }: Partial<ClusterConfig>): void {
    const hasAsked = this.#requestId < FIRST_REQUEST;
    if (!this.#world.foundsOldFormat || hasAsked || format <= BASE_FORMAT) return;
    this.#world.violate(
      "configuration",
      `${id} uses format ${format}, although nobody has finished the upgrade`,
    );
  }

  /** Repeats the request until the cluster has the format, or the faults end. Waits while an old release runs. */
  #finish(): void {
    const world = this.#world;
    const { number, value: { content, format = BASE_FORMAT } } = this.#watch.newest;
    world.isUpgraded = true;
    if (format === FORMAT || world.queue.nowMs > this.#scenario.phases.faultsMs) {
      return;
    }
    world.queue.after(RETRY_MS, () => this.#finish());
    if (this.#replicas.some(({ isDown, release }) => !isDown && release !== THIS_RELEASE)) return;
    const ready = this.#replicas.filter(({ isReady, isMember }) => isReady && isMember);
    const id = this.#requestId--;
    ready.at(id % ready.length)?.request(
      id,
      { op: "configure", number, content, format: FORMAT },
      {
        onLost: () => {},
        onReply: (result) => world.trace(`upgrade finish: ${result.ok ? "made" : result.failure.message}`),
      },
    );
  }
}
