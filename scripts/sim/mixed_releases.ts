/** Runs in which each start of a replica uses this checkout or the previous release, on the same disk. @module */
import { Random } from "../../src/base/random.ts";
import { NO_FAULT, replicaName, type Scenario } from "../../src/sim/scenario/scenario.ts";
import { runScenario } from "../../src/sim/simulation.ts";
import { type Release, type ReleaseOf, THIS_RELEASE } from "../../src/sim/world/release.ts";
import { previousRelease } from "./previous_release.ts";

/** The chance that a restart is an upgrade or a downgrade. */
const SWITCH_PER_MILLE = 750;
/** How long each replica is down in a rolling restart. */
const RESTART_MS = 200;

/** Every second replica begins with the previous release, and most restarts switch to the other release. */
export async function mixedReleases({ seed, cluster }: Scenario): Promise<ReleaseOf> {
  const previous = await previousRelease();
  const ids = Array.from({ length: cluster.replicas + cluster.spares }, (_, index) => replicaName(index));
  const parity = Random.of(seed, "releases").below(2);
  return (id, startCount) => {
    const random = Random.of(seed, `releases of ${id}`);
    let isPrevious = ids.indexOf(id) % 2 === parity;
    for (let restart = 1; restart < startCount; restart++) {
      if (random.chance(SWITCH_PER_MILLE)) isPrevious = !isPrevious;
    }
    return isPrevious ? previous : THIS_RELEASE;
  };
}

/** Adds a restart of each replica in turn, unless the judges of the scenario rely on its own faults. */
export function withRollingRestart(scenario: Scenario): Scenario {
  const { phases, streams, cluster: { replicas }, faults } = scenario;
  // Leave out the step of the clocks under a lease, because a leader of 0.15.0 lets the lease expire.
  if (phases.healthy) return { ...scenario, faults: faults.filter(({ kind }) => kind !== "clock") };
  if (phases.cleansUp || phases.quietMs !== undefined || streams !== undefined) {
    return scenario;
  }
  // These restart by themselves.
  if (phases.keepsCursors) return scenario;
  const restarts = Array.from({ length: replicas }, (_, index) => ({
    ...NO_FAULT,
    kind: index % 2 === 0 ? "stop" as const : "kill" as const,
    replicas: [replicaName(index)],
    atMs: Math.floor(phases.faultsMs * (index + 2) / (replicas + 2)),
    forMs: RESTART_MS,
  }));
  return { ...scenario, faults: [...faults, ...restarts] };
}

/** Runs a scenario on each release alone, and returns a line for each result. */
export async function describeEachAlone(scenario: Scenario): Promise<string[]> {
  const previous = await previousRelease();
  return [
    `on ${previous.QUARTET_VERSION} alone: ${await outcomeOn(previous, scenario)}`,
    `on this checkout alone: ${await outcomeOn(THIS_RELEASE, scenario)}`,
  ];
}

async function outcomeOn(release: Release, scenario: Scenario): Promise<string> {
  try {
    const [first] = (await runScenario(scenario, { releaseOf: () => release })).findings;
    return first === undefined ? "passes" : `fails: ${first.sentence}`;
  } catch (cause) {
    return `fails: the run ended with an error: ${cause}`;
  }
}
