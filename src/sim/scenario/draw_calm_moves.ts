/** Turns a scenario with programs into one whose keys move in a healthy cluster, while programs read what they write. @module */
import { Random } from "../../base/random.ts";
import { withCalmCluster } from "./draw_backlogs.ts";
import { stepOf } from "./draw_expiry.ts";
import { type Fault, NO_FAULT, replicaName, type Scenario, type Step } from "./scenario.ts";

const KEYSPACE = "moving";
const MOVES_AT_MS = [2000, 5000];
const END_MS = 8000;
const PROGRAMS = 6;
const KEYS = 8;

/** The range of sync times. It is wide, so that a get can arrive before the other replicas have stored a write. */
const SYNCS = { firstMs: 5, lastMs: 60 };
const PAIR_INTERVAL_MS = 80;

export function withCalmMoves(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "calm moves");
  const members = Array.from({ length: scenario.cluster.replicas }, (_, index) => replicaName(index));
  const coordination = random.pick(["asked", "spread"]);
  const [first, ...later] = random.shuffle([1, 2, members.length]).map((replication) => ({
    [KEYSPACE]: { keys: "text", partitioner: "consistent-hash", coordination, replication },
  }));
  const moves = MOVES_AT_MS.map((atMs, index): Fault => ({
    ...NO_FAULT,
    kind: "move",
    atMs,
    change: index + 1,
  }));
  return {
    ...withCalmCluster(scenario, first!),
    phases: { ...scenario.phases, faultsMs: END_MS, healthy: true },
    clients: { ...scenario.clients, timeoutMs: 5000, idleMs: 0 },
    changes: later.map((keyspace) => ({ members, keyspace })),
    faults: [
      { ...NO_FAULT, kind: "slow_disk", atMs: MOVES_AT_MS[0]!, replicas: members, ...SYNCS },
      ...moves,
    ],
    steps: Array.from({ length: PROGRAMS }, (_, client) => pairsOf(random, client)).flat(),
  };
}

/** The writes of one program, each followed at once by a get of its key. */
function pairsOf(random: Random, client: number): Step[] {
  const steps: Step[] = [];
  for (let atMs = MOVES_AT_MS[0]!; atMs < END_MS; atMs += PAIR_INTERVAL_MS) {
    const step = { ...stepOf(KEYSPACE, `${client}.${random.below(KEYS)}`), atMs, client };
    steps.push(
      random.chance(800) ? { ...step, op: "put", value: `m${client}.${atMs}` } : { ...step, op: "delete" },
      { ...step, op: "get", level: random.pick(["ONE", "ONE", "QUORUM"]) },
    );
  }
  return steps;
}
