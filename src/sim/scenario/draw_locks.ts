/**
 * Adds clients that contend for expiring keys of a strong keyspace, as the users of a lock do. They also read at `ONE`.
 *
 * Each round has a key of its own, which keeps the search for a linearization short. All clients find the key absent, so
 * their puts become compare-and-sets. One client takes the key for a short time. At about the end of that time it may
 * renew or release the key, while the others try to take it.
 * @module
 */
import { Random } from "../../base/random.ts";
import { LOCKS, SKEW_MAX_MS, stepOf } from "./draw_expiry.ts";
import { replicaName, type Scenario, type Step } from "./scenario.ts";

const CLIENTS = [111, 112, 113, 114];

const FIRST_MS = 2000;
const ROUND_MS = 2500;

/** The time allowed for one request, before the step that depends on it is due. */
const REQUEST_MS = 300;

/**
 * The TTLs for the put that takes the key first. With the short TTLs, a client's request finds the value expired
 * before the leader's periodic sweep has removed it. With the longest, the sweep may come first.
 */
const OWNER_TTLS_MS = [100, 200, 300, 1200];

/**
 * The TTLs of the contending puts; 0 is permanent. The other TTLs exceed `SKEW_MAX_MS`, because a value may
 * expire that much too early, so the loss of a shorter-lived value would not be a violation.
 */
const RIVAL_TTLS_MS = [0, 2 * SKEW_MAX_MS, 2 * SKEW_MAX_MS, 3 * SKEW_MAX_MS, 600_000];

type PartialStep = Pick<Step, "atMs" | "client"> & Partial<Step>;

/** Adds the contending clients to a scenario. Requires: the scenario comes from `withExpiry`. */
export function withLocks(scenario: Scenario): Scenario {
  const { seed, cluster, phases: { faultsMs } } = scenario;
  const random = Random.of(seed, "locks");
  const steps: Step[] = [];
  for (let fromMs = FIRST_MS; fromMs + ROUND_MS <= faultsMs; fromMs += ROUND_MS) {
    for (const step of drawRound(random, fromMs)) {
      steps.push({
        ...stepOf(LOCKS.name, `lock at ${fromMs}`),
        level: "LINEARIZABLE",
        isBlind: false,
        value: step.op === "put" ? `claim ${steps.length}` : "",
        coordinator: replicaName(random.below(cluster.replicas)),
        ...step,
      });
    }
  }
  return {
    ...scenario,
    cluster: { ...cluster, keyspace: { ...cluster.keyspace, [LOCKS.name]: LOCKS.table } },
    steps: [...scenario.steps, ...steps],
  };
}

function drawRound(random: Random, fromMs: number): PartialStep[] {
  const owner = random.pick(CLIENTS);
  const ttlMs = random.pick(OWNER_TTLS_MS);
  const takenMs = fromMs + REQUEST_MS;
  const raceMs = takenMs + ttlMs + random.below(random.pick([20, 200, 700]));
  const spreadMs = random.pick([1, 1, 5, 50]);
  return [
    ...CLIENTS.map((client) => ({ client, atMs: fromMs })),
    { client: owner, atMs: takenMs, op: "put", ttlMs },
    ...CLIENTS.flatMap((client): PartialStep[] => {
      const atMs = raceMs + random.below(spreadMs);
      const op = client === owner ? random.pick(["put", "put", "put", "get", "delete"] as const) : "put";
      return [
        { client, atMs, op, ttlMs: op === "put" ? random.pick(RIVAL_TTLS_MS) : 0 },
        // This get begins as soon as the client is free, when followers may still lack its write.
        { client, atMs: atMs + 1, level: "ONE" },
      ];
    }),
    { client: owner, atMs: raceMs + REQUEST_MS },
  ];
}
