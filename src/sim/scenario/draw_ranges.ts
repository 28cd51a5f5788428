/** Adds the programs of `programs/ranges.ts` to most scenarios with a strong keyspace, and `programs/queue.ts` to some. @module */
import { Random } from "../../base/random.ts";
import { configsOf, type Scenario } from "./scenario.ts";

const RANGES_PER_MILLE = 900;
const QUEUE_PER_MILLE = 500;

export function withRanges(scenario: Scenario): Scenario {
  const { seed, cluster, phases, clients, streams } = scenario;
  // Leave out the scenarios whose judges measure a load, or rely on the amount of data.
  const isMeasured = phases.healthy || phases.keepsCursors || streams !== undefined;
  const isSized = cluster.memoryBytes !== undefined || phases.cleansUp || phases.quietMs !== undefined;
  if (isMeasured || isSized || rangeKeyspaceOf(scenario) === undefined) return scenario;
  if (!Random.of(seed, "has ranges").chance(RANGES_PER_MILLE)) return scenario;
  const queue = Random.of(seed, "has a queue").chance(QUEUE_PER_MILLE);
  return { ...scenario, clients: { ...clients, ranges: true, ...(queue && { queue }) } };
}

/** The first keyspace of the steps that is strong and has text keys in all configurations. */
export function rangeKeyspaceOf(scenario: Scenario): string | undefined {
  const configs = configsOf(scenario);
  return [...new Set(scenario.steps.map(({ keyspace }) => keyspace))].find((name) =>
    configs.every(({ keyspaces }) =>
      keyspaces.get(name)?.mode === "strong" && keyspaces.get(name)!.keys === "text"
    )
  );
}
