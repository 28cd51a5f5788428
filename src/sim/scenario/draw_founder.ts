/** Makes a cluster grow from a single replica, the founder, which later loses its data directory. @module */
import { Random } from "../../base/random.ts";
import { NO_FAULT, replicaName, type Scenario } from "./scenario.ts";

const GROWTH_MS = 2500;

/** A cluster of one replica refuses to grow to more than this many members in one change. */
const FIRST_GROWTH_MAX = 3;

/** The time by which the cluster has grown to its full size. The scenario's earlier steps and faults are dropped. */
const GROWN_MS = 6000;

/**
 * Changes a scenario so that its cluster begins with `r1` alone, grows to the drawn members, and later wipes
 * `r1`.
 */
export function withFounder(scenario: Scenario): Scenario {
  const { seed, cluster, cluster: { replicas, spares, keyspace }, phases: { faultsMs } } = scenario;
  const random = Random.of(seed, "founder");
  const withCopies = (most: number): typeof keyspace =>
    Object.fromEntries(
      Object.entries(keyspace).map(([name, table]) => {
        // Leave out the default level, which may need more copies.
        const { replication = most, default_level: _level, ...rest } = table as Record<string, unknown>;
        return [name, { ...rest, replication: Math.min(Number(replication), most) }];
      }),
    );
  const members = Array.from({ length: replicas }, (_, index) => replicaName(index));
  const wipe = {
    kind: "wipe",
    atMs: random.between(GROWN_MS, faultsMs),
    forMs: random.between(1, 500),
  } as const;
  const first = { members: members.slice(0, FIRST_GROWTH_MAX), keyspace: withCopies(FIRST_GROWTH_MAX) };
  const growth = [...replicas > FIRST_GROWTH_MAX ? [first] : [], { members, keyspace }];
  const later = scenario.faults.filter((fault) => fault.atMs >= GROWN_MS);
  return {
    ...scenario,
    cluster: { ...cluster, replicas: 1, spares: spares + replicas - 1, keyspace: withCopies(1) },
    changes: [...growth, ...scenario.changes],
    faults: [
      ...growth.map((
        _,
        index,
      ) => ({ ...NO_FAULT, kind: "move", atMs: GROWTH_MS * (index + 1), change: index + 1 } as const)),
      ...later.map((fault) =>
        fault.change === 0 ? fault : { ...fault, change: fault.change + growth.length }
      ),
      { ...NO_FAULT, ...wipe, replicas: [members[0]!] },
    ],
    steps: scenario.steps.filter(({ atMs }) => atMs >= GROWN_MS),
  };
}
