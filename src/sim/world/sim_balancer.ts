/** A TCP load balancer in front of all replicas, which checks `/readyz/majority`. @module */
import type { SimReplica } from "./sim_replica.ts";

/** The address of the balancer. */
export const BALANCER = "balancer";

export class SimBalancer {
  /** The balancer forgets a connection that is idle for longer, and tells neither end. */
  readonly idleMsMax: number;
  readonly #replicas: readonly SimReplica[];
  #turn = 0;

  constructor(replicas: readonly SimReplica[], idleMsMax: number) {
    this.#replicas = replicas;
    this.idleMsMax = idleMsMax;
  }

  /** The replica for a new connection, in turns; undefined if none passes the health check. */
  pick(): SimReplica | undefined {
    const healthy = this.#replicas.filter(isHealthy);
    return healthy[this.#turn++ % healthy.length];
  }

  /** Whether this replica runs without a majority, while a new connection would reach one with a majority. */
  wouldAvoid(replica: SimReplica): boolean {
    return replica.isReady && !replica.seesMajority && this.#replicas.some(isHealthy);
  }
}

function isHealthy(replica: SimReplica): boolean {
  return replica.isReady && !replica.isPaused && replica.counts && replica.seesMajority;
}
