/** A TCP load balancer in front of all replicas, which checks `/readyz/majority`. @module */
import type { SimReplica } from "./sim_replica.ts";

/** The address of the balancer. */
export const BALANCER = "balancer";

export class SimBalancer {
  /** The balancer silently drops a connection that is idle for longer than this time. Neither end is notified. */
  readonly idleMsMax: number;
  readonly #replicas: readonly SimReplica[];
  #turn = 0;

  constructor(replicas: readonly SimReplica[], idleMsMax: number) {
    this.#replicas = replicas;
    this.idleMsMax = idleMsMax;
  }

  /** Picks the replica for a new connection by round robin; undefined if no replica passes the health check. */
  pick(): SimReplica | undefined {
    const healthy = this.#replicas.filter(isHealthy);
    return healthy[this.#turn++ % healthy.length];
  }

  /**
   * Whether `replica` is running but sees no majority, while the balancer would send a new connection to a
   * replica that sees a majority.
   */
  wouldAvoid(replica: SimReplica): boolean {
    return replica.isReady && !replica.seesMajority && this.#replicas.some(isHealthy);
  }
}

function isHealthy(replica: SimReplica): boolean {
  return replica.isReady && !replica.isPaused && replica.counts && replica.seesMajority;
}
