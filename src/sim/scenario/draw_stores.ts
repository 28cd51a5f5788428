/** Scales the stores down, so that the little data of a run is flushed often and fills several levels. @module */
import { Random } from "../../base/random.ts";
import type { Scenario } from "./scenario.ts";

/** Chance that small syncs end at once, as they do on a fast disk (`storage/sync_pace.ts`). */
const BLOCKING_PER_MILLE = 200;

const MEMTABLE_BYTES = [2048, 4096, 8192];

/** A memtable holds at least this many of the largest values. Otherwise each write would wait for a flush. */
const VALUES_PER_MEMTABLE = 12;

export function withSmallStores(scenario: Scenario): Scenario {
  const { seed, cluster, phases, disk, steps, backlogs = [], streams = [] } = scenario;
  // Leave out the scenarios with thousands of writes, and those that are sized to fill the memory or the disk.
  const isLoaded = backlogs.length + streams.length > 0;
  const isSized = cluster.memoryBytes !== undefined || phases.cleansUp || phases.quietMs !== undefined;
  if (isLoaded || isSized) return scenario;
  const random = Random.of(seed, "small stores");
  const valueChars = Math.max(0, ...steps.map((step) => step.valueChars));
  const memtableBytes = Math.max(random.pick(MEMTABLE_BYTES), VALUES_PER_MEMTABLE * valueChars);
  return {
    ...scenario,
    disk: {
      ...disk,
      memtableBytes,
      ...random.chance(BLOCKING_PER_MILLE) && { blockingSyncs: true },
    },
  };
}
