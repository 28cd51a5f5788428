/** Turns a scenario with programs into one with a healthy cluster, in which programs begin thousands of calls at once. @module */
import { Random } from "../../base/random.ts";
import type { Values } from "./draw_config.ts";
import { type Backlog, type Fault, LEASES, NO_FAULT, replicaName, type Scenario } from "./scenario.ts";
import { WATCH_CHANGES_MAX } from "../../protocol/limits.ts";

/**
 * The keyspaces of backlogs (the thousands of calls that a program begins at once). Steps use other keyspaces,
 * because the checkers of a step's call must see every call that the library has queued for the same keyspace, and
 * the calls of a backlog are not recorded one by one.
 */
const KEYSPACES = {
  bulk: { keys: "text", partitioner: "all", coordination: "asked", default_level: "QUORUM" },
  jobs: { keys: "text", mode: "strong" },
} as const;

const SETTINGS = { segment_bytes: 8_388_608, value_bytes_max: 262_144 };
const SMALL_SEGMENTS = { ...SETTINGS, segment_bytes: 1_048_576 };

/** The default of `request_timeout_ms`, which these scenarios keep. */
const REQUEST_TIMEOUT_MS = 2000;

/**
 * Segments are small only if a sync takes at most this share of a call's time limit. The large values of the backlogs
 * and of `withOverwrites` fill small segments, and each segment takes four syncs.
 */
const SMALL_SEGMENTS_SYNC_PART_MAX = 0.02;

/** About this many steps are kept beside the backlogs, which is enough for the checkers of histories. */
const STEPS_MAX = 250;

/**
 * The possible durations of a sync, as shares of a call's time limit. They are so small that a single call fits
 * into the limit several times.
 */
const SYNC_PARTS = [0, 0.02, 0.06, 0.1];
const SYNC_MS_MAX = 350;

/**
 * With siblings, a sync takes at most this share of a call's time limit, and of `request_timeout_ms`. A delete of
 * siblings may wait for ten syncs in a row: four for each of its two writes, and two for a read repair. So may a put of
 * a key at `siblings_max`, which several replicas refuse in turn.
 */
const SIBLINGS_SYNC_PART_MAX = 0.08;

/**
 * Programs are made busy only if their time limit is at least this long, because a busy program may stand still
 * several times during a single call.
 */
const BUSY_LIMIT_MS_MIN = 3000;

/** The most writes of the first backlog, and of the second. */
const COUNTS_MAX = [2400, 600];

/** The values of a backlog add up to about this length, if they are large. */
const LARGE_CHARS = 2_000_000;

/**
 * If syncs take longer than `syncMsAbove`, the strong backlogs write only `count` large values in all. A leader
 * has at most four appends in flight, so more values would not commit within the time limit.
 */
const SLOW_STRONG = { syncMsAbove: 20, count: 8 };

const SLOW_FROM_MS = 2000;

/**
 * The client number and start time of the program that `withOverwrites` adds. It is a new client, so it does not yet
 * send its writes directly to the leader. It writes before the other backlogs begin.
 */
const OVERWRITES = { client: 101, atMs: 1600 };

const PLAIN_BACKLOG = {
  keyspace: "jobs",
  valueChars: 0,
  hasReads: false,
  lease: "none",
  ttlMs: 10_000,
  busyMs: 0,
} as const;

/**
 * The program of `withSlowWatcher`. It writes sequentially, so it is added only if the disks are fast and the
 * network delay is at most `nearMsMax`.
 */
const SLOW_WATCHER = { client: 102, nearMsMax: 10 };

export function withBacklogs(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "backlogs");
  const { cluster, clients, phases } = scenario;
  const timeoutMs = random.pick([1000, 1000, 3000, 5000]);
  const hasSiblings = Object.values(cluster.keyspace).some((table) => (table as Values).siblings === true);
  const syncMsMax = hasSiblings
    ? SIBLINGS_SYNC_PART_MAX * Math.min(timeoutMs, REQUEST_TIMEOUT_MS)
    : SYNC_MS_MAX;
  const syncMs = Math.min(syncMsMax, timeoutMs * random.pick(SYNC_PARTS));
  const isBusy = timeoutMs >= BUSY_LIMIT_MS_MIN && random.chance(600);
  const keptPerMille = Math.min(1000, Math.floor(1000 * STEPS_MAX / scenario.steps.length));
  // Leave out the steps that pause their program, because a pause may outlast a call's time limit or a lease.
  const steps = scenario.steps.filter(({ pauseMs }) => !pauseMs && random.chance(keptPerMille));
  const bulk = { ...KEYSPACES.bulk, replication: cluster.replicas };
  const backlogCount = random.between(1, 2);
  const backlogs = Array.from({ length: backlogCount }, (_, index) => ({
    ...drawBacklog(random, { timeoutMs, syncMs, backlogCount, countMax: COUNTS_MAX[index]! }),
    busyMs: isBusy ? phases.faultsMs : 0,
  }));
  const mayBeSmall = syncMs <= SMALL_SEGMENTS_SYNC_PART_MAX * timeoutMs;
  const settings = mayBeSmall && random.chance(600) ? SMALL_SEGMENTS : SETTINGS;
  return {
    ...withCalmCluster(scenario, { ...KEYSPACES, bulk }, settings),
    phases: { ...phases, healthy: true },
    clients: { ...clients, timeoutMs, idleMs: 0 },
    faults: syncMs === 0 ? [] : [slowDisks(cluster.replicas, syncMs)],
    steps,
    backlogs,
  };
}

/**
 * Adds a program that overwrites strong keys while its puts of large values to these keys are still in flight.
 * Requires: the scenario comes from `withBacklogs`.
 */
export function withOverwrites(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "overwrites");
  const keys = random.between(4, 6);
  const overwrites: Backlog = {
    ...PLAIN_BACKLOG,
    ...OVERWRITES,
    op: "overwrite",
    count: keys * random.between(2, 3),
    keys,
    valueChars: 100_000,
  };
  return { ...scenario, backlogs: [...scenario.backlogs!, overwrites] };
}

/**
 * Adds a watch whose handler makes more changes to other keys than a replica keeps for watches. Requires: the
 * scenario comes from `withBacklogs`.
 */
export function withSlowWatcher(scenario: Scenario): Scenario {
  const { seed, faults, network, backlogs } = scenario;
  if (faults.length > 0 || network.nearMs > SLOW_WATCHER.nearMsMax) return scenario;
  const random = Random.of(seed, "slow watcher");
  const watcher: Backlog = {
    ...PLAIN_BACKLOG,
    atMs: SLOW_FROM_MS + random.below(3000),
    client: SLOW_WATCHER.client,
    op: "watch",
    count: WATCH_CHANGES_MAX + random.between(500, 2000),
    keys: 128,
  };
  return { ...scenario, backlogs: [...backlogs!, watcher] };
}

/** Adds keyspaces, and gives the cluster default settings, correct clocks and a quick network that loses nothing. */
export function withCalmCluster(
  scenario: Scenario,
  keyspaces: Readonly<Record<string, unknown>>,
  settings: Values = {},
): Scenario {
  const { cluster, network } = scenario;
  return {
    ...scenario,
    cluster: {
      ...cluster,
      keyspace: { ...cluster.keyspace, ...keyspaces },
      settings: { ...SETTINGS, ...settings },
    },
    changes: [],
    network: {
      ...network,
      sites: [],
      nearMs: Math.min(network.nearMs, 10),
      lossPerMille: 0,
      stragglerPerMille: 0,
    },
    clocks: [],
  };
}

function slowDisks(count: number, syncMs: number): Fault {
  const replicas = Array.from({ length: count }, (_, index) => replicaName(index));
  return { ...NO_FAULT, kind: "slow_disk", atMs: SLOW_FROM_MS, replicas, firstMs: syncMs, lastMs: syncMs };
}

function drawBacklog(
  random: Random,
  { timeoutMs, syncMs, backlogCount, countMax }: Record<
    "timeoutMs" | "syncMs" | "backlogCount" | "countMax",
    number
  >,
): Omit<Backlog, "busyMs"> {
  const op = random.pick(["put", "increment", "transaction"] as const);
  const isStrong = op !== "put" || random.chance(300);
  const valueChars = op === "increment" ? 0 : random.pick([0, 0, 0, 20_000, 200_000]);
  const largeCount = isStrong && syncMs > SLOW_STRONG.syncMsAbove
    ? SLOW_STRONG.count / backlogCount
    : LARGE_CHARS / valueChars;
  return {
    atMs: SLOW_FROM_MS + random.between(100, 3000),
    client: random.below(2),
    keyspace: isStrong ? "jobs" : "bulk",
    op,
    count: valueChars > 0 ? largeCount : random.between(countMax / 2, countMax),
    keys: random.pick([1, 5, 5, 50]),
    valueChars,
    hasReads: random.chance(400),
    lease: isStrong ? random.pick([...LEASES, "lock"]) : "none",
    ttlMs: random.pick([2 * timeoutMs, 10_000]),
  };
}
