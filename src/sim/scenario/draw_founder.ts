/**
 * Lets a cluster grow from one replica. The founder keeps the file of its first days, which names no other member, and
 * later loses its directory.
 * @module
 */
import { Random } from "../../base/random.ts";
import { NO_FAULT, replicaName, type Scenario } from "./scenario.ts";

/**
 * Only strong keyspaces wait for unknown peers, and only the peers can tell the founder that it has a cluster. So no
 * fault keeps them away.
 */
export const FOUNDER = { mode: "strong", faults: ["slow_disk", "short_writes"] } as const;

const GROWTH_MS = 2500;

/** The time at which the cluster has its drawn members, and the rest of the scenario begins. */
const GROWN_MS = 6000;

/** The scenario, in a cluster that begins with `r1` alone. */
export function withFounder(scenario: Scenario): Scenario {
  const { seed, cluster, cluster: { replicas, spares, keyspace }, phases: { faultsMs } } = scenario;
  const random = Random.of(seed, "founder");
  const single = Object.entries(keyspace).map((
    [name, table],
  ) => [name, { ...table as object, replication: 1 }]);
  const members = Array.from({ length: replicas }, (_, index) => replicaName(index));
  const wipe = {
    kind: "wipe",
    atMs: random.between(GROWN_MS, faultsMs),
    forMs: random.between(1, 500),
  } as const;
  const later = scenario.faults.filter(({ atMs }) => atMs >= GROWN_MS);
  return {
    ...scenario,
    cluster: { ...cluster, replicas: 1, spares: spares + replicas - 1, keyspace: Object.fromEntries(single) },
    changes: [{ members, keyspace }, ...scenario.changes],
    faults: [
      { ...NO_FAULT, kind: "move", atMs: GROWTH_MS, change: 1 },
      ...later.map((fault) => fault.change === 0 ? fault : { ...fault, change: fault.change + 1 }),
      { ...NO_FAULT, ...wipe, replicas: [members[0]!] },
    ],
    steps: scenario.steps.filter(({ atMs }) => atMs >= GROWN_MS),
  };
}
