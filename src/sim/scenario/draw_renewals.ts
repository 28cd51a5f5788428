/** Adds puts that change the TTL of a key, so that its entry in the expiry index must move. @module */
import { Random } from "../../base/random.ts";
import { cacheOf, type Expiring, LOCKS, stepOf } from "./draw_expiry.ts";
import { LASTING_TTL_MS, replicaName, type Scenario, type Step } from "./scenario.ts";

/** Chance that the puts of a scenario get lasting TTLs, and the share of its puts that then get one. */
const LASTING_PER_MILLE = 700;
const LASTING_PUTS_PER_MILLE = 700;

/** Chance that keys are renewed in a strong keyspace too. Its Raft group makes a run more expensive. */
const STRONG_PER_MILLE = 500;

const KEY_COUNT = 6;
const FIRST_CLIENT = 121;
const SHORT_TTLS_MS = [300, 1000, 2500];

/** The last TTL of a key. It exceeds the run by more than any `clock_skew_max_ms` that is usually drawn. */
const LAST_TTL_MS = 600_000;

/**
 * Gives most puts a TTL that outlasts the run. That costs no further requests and excuses no loss, and takes expiry times
 * through moves, repairs and snapshots.
 */
export function withLastingTtls(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "lasting TTLs");
  // Leave out programs, whose library would no longer join their puts into batches.
  if (scenario.clients.library || !random.chance(LASTING_PER_MILLE)) return scenario;
  const steps = scenario.steps.map((step) => {
    const getsTtl = step.op === "put" && step.ttlMs === 0 && random.chance(LASTING_PUTS_PER_MILLE);
    return getsTtl ? { ...step, ttlMs: LASTING_TTL_MS + random.below(100_000) } : step;
  });
  return { ...scenario, steps };
}

/**
 * Adds keys that are put with short TTLs, renewed at about the time at which they expire, and at last kept for long.
 * They have keyspaces and clients of their own, because fewer checkers apply where values expire.
 */
export function withRenewals(scenario: Scenario): Scenario {
  const { seed, cluster, clients, phases, faults } = scenario;
  const hasMoves = cluster.spares > 0 || faults.some(({ kind }) => kind === "move");
  if (hasMoves || cluster.withoutFile || clients.library || phases.safetyOnly) return scenario;
  const random = Random.of(seed, "renewals");
  const hasStrong = LOCKS.name in cluster.keyspace || random.chance(STRONG_PER_MILLE);
  const keyspaces = [cacheOf(scenario), ...hasStrong ? [LOCKS] : []];
  const steps = keyspaces.flatMap((keyspace) =>
    Array.from({ length: KEY_COUNT }, (_, index) => drawKey(random, scenario, { keyspace, index })).flat()
  );
  const tables = Object.fromEntries(keyspaces.map(({ name, table }) => [name, table]));
  return {
    ...scenario,
    cluster: { ...cluster, keyspace: { ...cluster.keyspace, ...tables } },
    steps: [...scenario.steps, ...steps],
  };
}

function drawKey(
  random: Random,
  { cluster, phases: { faultsMs } }: Scenario,
  { keyspace, index }: { readonly keyspace: Expiring; readonly index: number },
): Step[] {
  const stepAt = (atMs: number): Step => ({
    ...stepOf(keyspace.name, `renewed ${index}`),
    atMs,
    client: FIRST_CLIENT + index,
    level: keyspace.levels.at(-1)!,
    coordinator: replicaName(random.below(cluster.replicas)),
  });
  const steps: Step[] = [];
  let atMs = random.between(1000, Math.floor(faultsMs / 2));
  for (let count = random.between(1, 3); count > 0; count--) {
    const ttlMs = random.pick(SHORT_TTLS_MS);
    steps.push({ ...stepAt(atMs), op: "put", value: `renewal ${index}.${count}`, ttlMs });
    atMs += random.pick([ttlMs / 2, ttlMs - random.below(50), ttlMs + random.below(200)]);
  }
  steps.push({ ...stepAt(atMs), op: "put", value: `renewal ${index}.0`, ttlMs: LAST_TTL_MS });
  return [...steps, stepAt(atMs + 1500), stepAt(random.between(atMs + 1500, faultsMs))];
}
