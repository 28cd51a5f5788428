/** Draws the data format with which a cluster begins, and the time of `upgrade finish`. @module */
import { Random } from "../../base/random.ts";
import { BASE_FORMAT, FORMAT } from "../../protocol/format.ts";
import type { Scenario } from "./scenario.ts";

/** The chance that a cluster begins with the old format, and gets the new one during the run. */
const UPGRADE_PER_MILLE = 100;

/** The slowest sync for which the manual promises speed. */
const PROMPT_SYNC_MS = 50;

export function withFormat(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "format");
  if (FORMAT === BASE_FORMAT || !random.chance(UPGRADE_PER_MILLE)) return scenario;
  const upgradeMs = Math.floor(scenario.phases.faultsMs * random.between(10, 70) / 100);
  const upgraded = withOldFormat(scenario, upgradeMs);
  return upgraded.cluster.upgradeMs === undefined ? scenario : upgraded;
}

/** Makes the cluster begin with the old format, and raises it from `upgradeMs` on, if the scenario allows that. */
export function withOldFormat(scenario: Scenario, upgradeMs: number | undefined): Scenario {
  const { cluster: { upgradeMs: _, ...cluster }, faults, phases } = scenario;
  // The judges do not follow a change beside edited files, or one that a cluster without a file may force.
  const mayChange = !cluster.withoutFile && !faults.some(({ kind }) => kind === "reconfigure");
  // Leave out the upgrade of a healthy cluster with very slow disks. No call may fail in a healthy cluster, but strong
  // writes pause while the followers store the format.
  const wouldTimeOut = phases.healthy &&
    faults.some(({ kind, lastMs }) => kind === "slow_disk" && lastMs > PROMPT_SYNC_MS);
  const isRaised = mayChange && !wouldTimeOut && upgradeMs !== undefined;
  return { ...scenario, cluster: { ...cluster, oldFormat: true, ...(isRaised && { upgradeMs }) } };
}
