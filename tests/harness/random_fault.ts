/** Injects faults that a test has drawn at random. @module */
import type { SimCluster } from "../../src/sim/sim_cluster.ts";

/** Injects a fault, and accepts that an earlier fault may have made it impossible, for example by killing its replica. */
export function attemptFault(cluster: SimCluster, fault: Parameters<SimCluster["fault"]>[0]): void {
  try {
    cluster.fault(fault);
  } catch (error) {
    if (!(error instanceof Error && error.message.includes(" skipped "))) throw error;
  }
}
