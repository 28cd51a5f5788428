/** Turns a scenario with programs into one with a lasting outage, in which only some of their calls can be served. @module */
import { Random } from "../../base/random.ts";
import { failFastDueMs } from "../../checker/calls/fail_fast.ts";
import { timeLimitsOf } from "../programs/time_limits.ts";
import { withCalmCluster } from "./draw_backlogs.ts";
import { type Fault, NO_FAULT, replicaName, type Scenario, type Stream } from "./scenario.ts";

/**
 * The keyspaces of streams (calls that a program makes at a steady rate). Steps use other keyspaces and programs,
 * because the checkers of a step's call must see every call of its client, and the calls of a stream are not recorded
 * one by one.
 */
const KEYSPACES = {
  everywhere: { keys: "text", partitioner: "all" },
  ring: { keys: "text", partitioner: "consistent-hash", replication: 2 },
  strong: { keys: "text", mode: "strong" },
} as const;
const CLIENT = 100;

/**
 * Streams begin before the outage, so that the library has recent writes whose order and visibility it must
 * preserve.
 */
const STREAMS_FROM_MS = 2500;
const OUTAGE_FROM_MS = 3500;
const OUTAGE_UNTIL_MS = 16_000;

/**
 * Limit on the steps. It is below `OPERATIONS_MIN` of `run_judges.ts`, so the run is not rejected as proving
 * nothing if most steps fail.
 */
const STEPS_MAX = 60;

/**
 * The choices for `request_timeout_ms`: the default, a lower value, and higher values. With the higher values,
 * a replica refuses a request later than a client without the cluster file expects.
 */
const REQUEST_TIMEOUTS_MS = [2000, 2000, 600, 5000, 5000, 5000, 20_000];

/**
 * The period in which the checker can verify that a client with `fail_fast` refuses calls at once. It begins when the
 * client must have noticed the outage. Afterwards the simulator pauses the client's program repeatedly.
 */
const REFUSING_MS = 2000;

export function withOutage(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "outage");
  const { phases, clients, cluster: { replicas } } = scenario;
  const keyspace = random.pick(["everywhere", "ring", "strong", "strong"] as const);
  const steps = scenario.steps.filter(({ atMs }) => atMs < OUTAGE_UNTIL_MS);
  const half = Math.ceil(replicas / 2);
  return {
    ...withCalmCluster(scenario, { [keyspace]: { replication: replicas, ...KEYSPACES[keyspace] } }),
    phases: { ...phases, faultsMs: OUTAGE_UNTIL_MS, okPerMilleMin: 0 },
    clients: {
      ...clients,
      timeoutMs: random.pick([1000, 3000, 5000]),
      defaultLimits: random.chance(600),
      failFast: Random.of(scenario.seed, "fail fast").chance(400),
      sessions: false,
      balancer: false,
      idleMs: 0,
    },
    faults: drawFaults(random, replicas, [1, 1, half, half, replicas - 1, replicas]),
    steps: steps.filter((_, index) => index % Math.ceil(steps.length / STEPS_MAX) === 0),
    streams: drawStreams(random, keyspace),
  };
}

/**
 * Adds an outage that lasts until after a client with `fail_fast` must have noticed it. Near the end of the outage,
 * the simulator begins to pause the client's program repeatedly. After a pause, the client must not refuse calls
 * because of an outage that has ended meanwhile.
 */
export function withFailFast(given: Scenario): Scenario {
  const random = Random.of(given.seed, "fail fast outage");
  const { replicas } = given.cluster;
  const keyspace = random.pick(["everywhere", "strong", "strong", "strong"] as const);
  const settings = { request_timeout_ms: random.pick(REQUEST_TIMEOUTS_MS) };
  const { steps, clients, phases } = withOutage(given);
  const scenario = {
    ...withCalmCluster(given, { [keyspace]: { replication: replicas, ...KEYSPACES[keyspace] } }, settings),
    clients: { ...clients, failFast: true, hasFile: random.chance(300) },
  };
  const half = Math.ceil(replicas / 2);
  const faults = drawFaults(random, replicas, keyspace === "strong" ? [half, half, replicas] : [replicas]);
  const beginMs = Math.max(...faults.map(({ atMs }) => atMs));
  const freezeFromMs = beginMs + failFastDueMs(timeLimitsOf(scenario)) + REFUSING_MS;
  const freezes = {
    freezeFromMs,
    freezeMs: random.pick([1000, 2000, 7000]),
    runMs: random.pick([0, 0, 5, 400]),
  };
  const high = keyspace === "strong" ? "LINEARIZABLE" : "QUORUM";
  const stream = {
    atMs: STREAMS_FROM_MS,
    client: CLIENT,
    keyspace,
    everyMs: 400,
    count: 1,
    keys: 1000,
    valueChars: 0,
  };
  return {
    ...scenario,
    phases: { ...phases, faultsMs: freezeFromMs + random.between(100, 4000) },
    faults,
    steps: steps.filter(({ atMs }) => atMs < freezeFromMs),
    streams: [
      { ...stream, op: random.pick(["put", "put", "get"] as const), level: high, ...freezes },
      ...random.chance(300) ? [{ ...stream, op: "get", level: "ONE" } as const] : [],
    ],
  };
}

/** Generates the lasting faults of an outage. The number of affected replicas is picked from `counts`. */
function drawFaults(random: Random, replicas: number, counts: readonly number[]): Fault[] {
  const first = random.below(replicas);
  const kinds = random.pick(
    [["kill"], ["kill"], ["pause"], ["partition"], ["kill", "pause", "partition"]] as const,
  );
  const faults = Array.from(
    { length: random.pick(counts) },
    (_, index) => ({
      ...NO_FAULT,
      kind: random.pick(kinds),
      atMs: OUTAGE_FROM_MS + random.below(300),
      replicas: [replicaName((first + index) % replicas)],
    }),
  );
  // Sometimes use a single fault for all affected replicas, so that after a partition they still reach each
  // other.
  const together = { ...faults[0]!, replicas: faults.flatMap((fault) => fault.replicas) };
  return faults.length < replicas && random.chance(300) ? [together] : faults;
}

/**
 * Generates the streams of calls for one keyspace: puts at a high consistency level, often many or large ones, and
 * some streams with few calls, most of which need fewer replicas.
 */
function drawStreams(random: Random, keyspace: keyof typeof KEYSPACES): Stream[] {
  const few = (op: Stream["op"], level: Stream["level"]): Stream => {
    const atMs = STREAMS_FROM_MS + random.below(400);
    return { atMs, client: CLIENT, keyspace, op, level, everyMs: 400, count: 1, keys: 1000, valueChars: 0 };
  };
  const high = keyspace === "strong" ? "LINEARIZABLE" : random.pick(["QUORUM", "ALL", "ALL"] as const);
  // Do not scan the keyspace `ring`: such a scan needs the replicas of all keys, and the checker does not
  // compute whether they are available.
  const reads = keyspace === "ring" ? ["get"] as const : ["get", "scan"] as const;
  const puts = random.pick([
    {},
    { everyMs: 40, count: 2 },
    { count: 12 },
    { count: 12, keys: 5 },
    { everyMs: 4000, count: 150 },
    { atMs: OUTAGE_FROM_MS + 5000, everyMs: OUTAGE_UNTIL_MS, count: 45, valueChars: 200_000 },
  ]);
  const others = [
    { ...few(random.pick(reads), high), count: 8 },
    ...keyspace === "strong" ? [] : [few("put", "ONE"), few("put", "QUORUM"), few("get", "QUORUM")],
  ];
  return [
    { ...few("put", high), ...puts },
    ...reads.map((op) => few(op, "ONE")),
    ...others.filter(() => random.chance(400)),
  ];
}
