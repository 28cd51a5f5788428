/** Adds clean stops to scenarios, and generates scenarios in which watches must resume after such stops. @module */
import { Random } from "../../base/random.ts";
import { withCalmCluster } from "./draw_backlogs.ts";
import { stepOf } from "./draw_expiry.ts";
import { type Fault, NO_FAULT, replicaName, type Scenario, type Step } from "./scenario.ts";

/** Share of the kills after a write that become clean stops. */
const CLEAN_PER_MILLE = 400;

const KEYSPACE = "tasks";
const KEYS = 4;
const WRITERS = 2;
const WATCHERS = 4;

/** The watches begin before the first stop. */
const WATCH_FROM_MS = 2000;
const STOPS_FROM_MS = 4000;
const STOPS_UNTIL_MS = 16_000;
const END_MS = 24_000;

export function withSomeKillsClean(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "clean stops");
  const faults = scenario.faults.map((fault): Fault =>
    fault.kind === "kill" && fault.onAck && random.chance(CLEAN_PER_MILLE)
      ? { ...fault, kind: "stop" }
      : fault
  );
  return { ...scenario, faults };
}

/**
 * Makes replicas stop one by one or all together, while programs write. Some programs end their watches during
 * the stops, and later resume from their cursors.
 */
export function withRestarts(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "restarts");
  const members = Array.from({ length: scenario.cluster.replicas }, (_, index) => replicaName(index));
  const replication = random.pick([3, members.length]);
  const watches = Array.from({ length: WATCHERS }, (_, index): Step => ({
    atMs: WATCH_FROM_MS + random.below(500),
    client: WRITERS + index,
    ...getOfAnyKey(random),
    watchMs: END_MS - WATCH_FROM_MS,
    watchesAll: random.chance(500),
    ...index > 0 && { awayMs: STOPS_UNTIL_MS + random.below(2000) },
  }));
  return {
    ...withCalmCluster(scenario, { [KEYSPACE]: { keys: "text", mode: "strong", replication } }),
    phases: { ...scenario.phases, faultsMs: END_MS, keepsCursors: true },
    clients: { ...scenario.clients, timeoutMs: 5000, idleMs: 0 },
    faults: stopsOf(random, members),
    steps: [...watches, ...writesOf(random)],
  };
}

function stopsOf(random: Random, members: readonly string[]): Fault[] {
  const faults: Fault[] = [];
  for (let atMs = STOPS_FROM_MS; atMs < STOPS_UNTIL_MS;) {
    const turns = random.chance(500) ? [members] : random.shuffle(members).map((id) => [id]);
    for (const replicas of turns) {
      const forMs = 100 + random.below(500);
      if (atMs < STOPS_UNTIL_MS) faults.push({ ...NO_FAULT, kind: "stop", replicas, atMs, forMs });
      atMs += forMs + 1000 + random.below(1500);
    }
  }
  return faults;
}

function writesOf(random: Random): Step[] {
  const steps: Step[] = [];
  for (let atMs = WATCH_FROM_MS / 2; atMs < END_MS; atMs += 1 + random.below(250)) {
    const step = { atMs, client: random.below(WRITERS), ...getOfAnyKey(random) };
    steps.push(random.chance(800) ? { ...step, op: "put", value: `t${atMs}` } : { ...step, op: "delete" });
  }
  return steps;
}

function getOfAnyKey(random: Random): Omit<Step, "atMs" | "client"> {
  return { ...stepOf(KEYSPACE, `k${random.below(KEYS)}`), level: "LINEARIZABLE" };
}
