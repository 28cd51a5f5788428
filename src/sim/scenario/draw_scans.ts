/** Adds the scanner of `clients/scanner.ts` to some scenarios. @module */
import { Random } from "../../base/random.ts";
import type { Scenario } from "./scenario.ts";

const SCANS_PER_MILLE = 600;

/**
 * Leaves out scenarios in which a key may vanish and return: a value can expire by one clock and not by the next, and the
 * quorums of a cluster without a file need not overlap.
 */
export function withScans(scenario: Scenario): Scenario {
  const { seed, cluster, clients, steps } = scenario;
  if (cluster.withoutFile || steps.some(({ ttlMs }) => ttlMs > 0)) return scenario;
  if (!Random.of(seed, "has scans").chance(SCANS_PER_MILLE)) return scenario;
  return { ...scenario, clients: { ...clients, scans: true } };
}
