/**
 * In some scenarios, turns the first backlog (many writes that a program begins at once) into calls of `update`,
 * which together take longer than the time limit of a single call.
 * @module
 */
import { Random } from "../../base/random.ts";
import type { Backlog, Scenario } from "./scenario.ts";

const UPDATES_PER_MILLE = 400;

/**
 * Limits on the number of updates of one key, and on their total sync time. Updates of one key run
 * sequentially, so each waits for a sync of its own.
 */
const TURNS = { countMax: 200, syncsMs: 10_000 };

/**
 * The settings for a slow network. With this delay between replicas, one read fits into the time limit several
 * times, but a queue of thousands of reads does not.
 */
const DISTANT = { nearMs: 80, timeoutMs: 1000, stepTimeoutMs: 5000 };

/**
 * The client number of the program that `withFreeze` pauses for several seconds. No step uses this number, because
 * the time limits of steps would expire during the pause.
 */
const FREEZING_CLIENT = 100;

/**
 * In some scenarios, replaces the writes of `backlogs[0]`, which a program begins at once, with calls of `update`.
 * Requires: the scenario comes from `withBacklogs`.
 */
export function withUpdates(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "updates");
  if (!random.chance(UPDATES_PER_MILLE)) return scenario;
  const updates = { ...scenario.backlogs![0]!, op: "update", keyspace: "jobs", valueChars: 0 } as const;
  return random.pick([onFewKeys, onFewKeys, onManyKeys, onManyKeys, withFreeze])(scenario, updates, random);
}

function onFewKeys(scenario: Scenario, updates: Backlog, random: Random): Scenario {
  const syncMs = scenario.faults[0]?.lastMs ?? 0;
  const turns = Math.min(TURNS.countMax, Math.floor(TURNS.syncsMs / syncMs));
  const keys = random.pick([1, 1, 3]);
  return withFirst(scenario, { ...updates, count: keys * turns, keys });
}

/** Each update has a key of its own. Half of the scenarios get a slow network in place of slow disks. */
function onManyKeys(scenario: Scenario, updates: Backlog, random: Random): Scenario {
  const { clients, network, steps } = scenario;
  const count = random.between(1500, 2500);
  const backlog = { ...updates, count, keys: count, hasReads: false };
  if (random.chance(500)) return withFirst(scenario, backlog);
  return {
    ...scenario,
    network: { ...network, nearMs: DISTANT.nearMs },
    clients: { ...clients, defaultLimits: false, timeoutMs: DISTANT.timeoutMs },
    faults: [],
    steps: steps.map((step) => ({ ...step, timeoutMs: step.timeoutMs || DISTANT.stepTimeoutMs })),
    backlogs: [{ ...backlog, lease: "none", busyMs: 0 }],
  };
}

/**
 * Freezes the program just after it has begun its updates. It uses the default time limit, which does not count
 * the time of a freeze, and holds no lease, which would expire during the freeze.
 */
function withFreeze(scenario: Scenario, updates: Backlog, random: Random): Scenario {
  const count = random.between(200, 600);
  const freezeMs = random.pick([4900, 6000, 12_000]);
  return withFirst(
    { ...scenario, clients: { ...scenario.clients, defaultLimits: true } },
    {
      ...updates,
      client: FREEZING_CLIENT,
      count,
      keys: random.pick([count, 50]),
      lease: "none",
      busyMs: 0,
      freezeMs,
    },
  );
}

function withFirst(scenario: Scenario, backlog: Backlog): Scenario {
  return { ...scenario, backlogs: [backlog, ...scenario.backlogs!.slice(1)] };
}
