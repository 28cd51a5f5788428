/**
 * Steps wall clocks by seconds, hours or days: forward or back, one or all (HAZARDS H9, H35). After a step back,
 * or the correction of a step forward, stamps are ahead of the wall clocks for the rest of the run.
 * @module
 */
import { Random } from "../../base/random.ts";
import { type Fault, NO_FAULT, replicaName, type Scenario } from "./scenario.ts";

/** Share of the seeds whose clocks are stepped. */
const STEPS_PER_MILLE = 300;

/** Share of the healthy seeds with a lease in which the clocks step under it. */
const UNDER_LEASE_PER_MILLE = 300;

/** The size of a clock step is one of these units, multiplied by 1 to `UNITS_MAX`. */
const UNITS_MS = [1000, 10_000, 3_600_000, 86_400_000];
const UNITS_MAX = 9;

const ALL_CLOCKS_PER_MILLE = 600;

/** Chance that a step is undone some seconds later. */
const CORRECTED_PER_MILLE = 400;

/**
 * The possible spreads of the times at which the clocks are stepped, because real machines are not set at the
 * same moment.
 */
const STAGGERS_MS = [0, 0, 300, 2000];

const FIRST_MS = 2000;
const FREEZE_INTERVAL_MS = 5000;

/**
 * Adds up to three clock steps to some scenarios. Requires: no value expires, because expiry needs most clocks
 * to be right.
 */
export function withClockSteps(scenario: Scenario): Scenario {
  const { seed, cluster, phases: { faultsMs } } = scenario;
  const random = Random.of(seed, "clock steps");
  if (!random.chance(STEPS_PER_MILLE)) return scenario;
  const ids = Array.from({ length: cluster.replicas + cluster.spares }, (_, index) => replicaName(index));
  const count = random.pick([1, 1, 2, 3]);
  // Step the clocks only in the first two thirds of the fault phase, so that the faults of the last third run
  // with the resulting skew.
  const spanMs = Math.floor((faultsMs * 2 / 3 - FIRST_MS) / count);
  const steps = Array.from(
    { length: count },
    (_, index) => drawStep(random, ids, FIRST_MS + index * spanMs, spanMs),
  );
  const freezes = drawFreezes(random, ids.slice(0, cluster.replicas), steps.at(-1)!);
  // Put the pauses from `drawFreezes` first, because `draw_programs.ts` generates writes during only the first two
  // long pauses in the list of faults.
  return { ...scenario, faults: [...freezes, ...scenario.faults, ...steps.flat()] };
}

/**
 * In some scenarios, steps most or all clocks forward while a program holds a lease, by more than its time to live.
 * Requires: the scenario comes from `withBacklogs`.
 */
export function withStepUnderLease(scenario: Scenario): Scenario {
  const { seed, cluster, backlogs = [] } = scenario;
  const random = Random.of(seed, "step under lease");
  const holder = backlogs.find(({ lease }) => lease !== "none");
  if (holder === undefined || !random.chance(UNDER_LEASE_PER_MILLE)) return scenario;
  const ids = Array.from({ length: cluster.replicas }, (_, index) => replicaName(index));
  const step: Fault = {
    ...NO_FAULT,
    kind: "clock",
    replicas: random.shuffle(ids).slice(0, random.pick([ids.length, (ids.length >> 1) + 1])),
    atMs: holder.atMs + random.below(random.pick([100, 1000])),
    skewMs: holder.ttlMs + random.pick(UNITS_MS),
  };
  // Write only to the holder's strong keyspace. An eventual keyspace may refuse writes after a step, and in a
  // healthy cluster no call may fail.
  return {
    ...scenario,
    faults: [...scenario.faults, step],
    steps: scenario.steps.filter(({ op }) => op === "get"),
    backlogs: backlogs.filter(({ keyspace }) => keyspace === holder.keyspace),
  };
}

/**
 * Pauses two replicas, one after the other, following a clock step, so that writes time out while the step is
 * in effect.
 */
function drawFreezes(random: Random, ids: readonly string[], step: readonly Fault[]): Fault[] {
  const steppedMs = Math.max(...step.map(({ atMs }) => atMs));
  return random.shuffle(ids).slice(0, 2).map((id, index) => ({
    ...NO_FAULT,
    kind: "pause",
    replicas: [id],
    atMs: steppedMs + index * FREEZE_INTERVAL_MS + random.below(1500),
    forMs: random.between(1500, 3000),
  }));
}

function drawStep(random: Random, ids: readonly string[], fromMs: number, spanMs: number): Fault[] {
  const stepped = random.chance(ALL_CLOCKS_PER_MILLE) ? ids : [random.pick(ids)];
  const skewMs = random.pick([-1, 1]) * random.between(1, UNITS_MAX) * random.pick(UNITS_MS);
  const staggerMs = random.pick(STAGGERS_MS);
  const beginMs = fromMs + random.below(spanMs >> 1);
  const correctedMs = random.chance(CORRECTED_PER_MILLE) ? random.between(100, spanMs >> 1) : undefined;
  return stepped.flatMap((id) => {
    const atMs = beginMs + random.between(0, staggerMs);
    const step: Fault = { ...NO_FAULT, kind: "clock", replicas: [id], atMs, skewMs };
    return correctedMs === undefined ? [step] : [step, { ...step, atMs: atMs + correctedMs, skewMs: 0 }];
  });
}
