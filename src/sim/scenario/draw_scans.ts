/** Adds the scanner of `clients/scanner.ts` to some scenarios. @module */
import { Random } from "../../base/random.ts";
import type { Scenario } from "./scenario.ts";

const SCANS_PER_MILLE = 600;

/**
 * Adds the scanner to some scenarios, but never if a key may vanish and reappear, which the scanner would
 * report. That can happen if values expire, because one replica's clock may consider a value expired and
 * another's not, and in a cluster without a cluster file, whose quorums need not overlap.
 */
export function withScans(scenario: Scenario): Scenario {
  const { seed, cluster, clients, steps } = scenario;
  if (cluster.withoutFile || steps.some(({ ttlMs }) => ttlMs > 0)) return scenario;
  if (!Random.of(seed, "has scans").chance(SCANS_PER_MILLE)) return scenario;
  return { ...scenario, clients: { ...clients, scans: true } };
}
