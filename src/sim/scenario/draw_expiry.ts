/**
 * Adds values that expire to a scenario, and makes up to half of the clocks wrong (HAZARD H34). The values have
 * keyspaces, clients and random streams of their own, so the other requests and faults stay as they are.
 * @module
 */
import { Random } from "../../base/random.ts";
import type { Level } from "../../protocol/level.ts";
import type { Drawn } from "../faults/draw.ts";
import { configOf, type Fault, NO_FAULT, replicaName, type Scenario, type Step } from "./scenario.ts";

/**
 * The `clock_skew_max_ms` of these scenarios. A value may expire this much too early, so the setting must be
 * short compared with a run, or no early expiry could be detected.
 */
export const SKEW_MAX_MS = 5000;

/**
 * The largest error of the clocks that are meant to stay right. It is far below `SKEW_MAX_MS`, because replicas learn
 * each other's time from heartbeats, and a late heartbeat makes a clock look further off than it is.
 */
const RIGHT_MS_MAX = 500;

const ERRORS_MS = [8000, 20_000, 3_600_000];
const TTLS_MS = [1000, 8000, 15_000, 25_000, 600_000];

/** Number of keys in each keyspace. Each is put once, and then read `GET_COUNT` times. */
const KEY_COUNT = 10;
const GET_COUNT = 3;

const FIRST_CLIENT = 101;
const CLIENT_COUNT = 4;

/** Chance of a strong keyspace beside the eventual one. Its Raft group makes a run more expensive. */
const STRONG_PER_MILLE = 500;

/** Chance that a replica with a wrong clock restarts while it is cut off, and then gets a put. */
const ALONE_PER_MILLE = 400;

/** A keyspace whose values expire. */
export interface Expiring {
  readonly name: string;
  readonly table: Readonly<Record<string, unknown>>;
  readonly levels: readonly Level[];
}

const CACHE = "cache";

export const LOCKS: Expiring = {
  name: "locks",
  table: { keys: "text", replication: 3, mode: "strong" },
  levels: ["LINEARIZABLE"],
};

/** The scenario with values that expire. `kinds` are the faults that may be added. */
export function withExpiry(scenario: Scenario, kinds: readonly Drawn[]): Scenario {
  const { seed, cluster, phases: { faultsMs: endMs } } = scenario;
  const random = Random.of(seed, "expiry");
  const replicas = Array.from({ length: cluster.replicas }, (_, index) => replicaName(index));
  const keyspaces = [cacheOf(scenario), ...random.chance(STRONG_PER_MILLE) ? [LOCKS] : []];
  const wrong = random.shuffle(replicas).slice(0, random.between(1, Math.floor(replicas.length / 2)));
  const hasKinds = (...needed: Drawn[]): boolean => needed.every((kind) => kinds.includes(kind));
  const jumps = hasKinds("clock") ? drawJumps(Random.of(seed, "wrong clocks"), wrong, endMs) : [];
  const isAlone = hasKinds("clock", "partition", "kill") && random.chance(ALONE_PER_MILLE);
  const alone = isAlone ? restartAlone(jumps[0]!) : { faults: [], steps: [] };
  const steps = keyspaces.flatMap((keyspace) =>
    drawSteps(Random.of(seed, `expiry in ${keyspace.name}`), keyspace, { replicas, endMs })
  );
  return {
    ...scenario,
    cluster: {
      ...cluster,
      keyspace: {
        ...cluster.keyspace,
        ...Object.fromEntries(keyspaces.map((each) => [each.name, each.table])),
      },
    },
    clocks: scenario.clocks.map(nearlyRight),
    faults: [...scenario.faults.map(nearlyRight), ...jumps, ...alone.faults],
    steps: [...scenario.steps, ...steps, ...alone.steps],
  };
}

/**
 * The eventual keyspace whose values expire. It has anti-entropy only if `main` has it too, because
 * anti-entropy passes make a run slow.
 */
export function cacheOf({ cluster }: Scenario): Expiring {
  const config = configOf(cluster);
  const antiEntropy = config.ok && config.value.keyspaces.get("main")!.antiEntropy;
  const table = { keys: "text", replication: 3, anti_entropy: antiEntropy };
  return { name: CACHE, table, levels: ["ONE", "QUORUM", "QUORUM"] };
}

function nearlyRight<T extends { readonly skewMs: number }>(clock: T): T {
  return { ...clock, skewMs: Math.max(-RIGHT_MS_MAX, Math.min(RIGHT_MS_MAX, clock.skewMs)) };
}

/** Twice in a run, the `wrong` clocks jump ahead or back, and are corrected some seconds later. */
function drawJumps(random: Random, wrong: readonly string[], endMs: number): Fault[] {
  const halfMs = Math.floor(endMs / 2);
  return [0, halfMs].flatMap((fromMs) => {
    const atMs = fromMs + random.below(halfMs >> 1);
    const untilMs = atMs + random.between(2000, halfMs >> 1);
    const sign = random.pick([-1, 1]);
    return wrong.flatMap((id): Fault[] => {
      const jump = { ...NO_FAULT, kind: "clock", replicas: [id] } as const;
      // Mostly move the wrong clocks in the same direction. Replicas judge expiry by the median of their clocks,
      // which errors in opposite directions would not shift.
      const skewMs = (random.chance(800) ? sign : -sign) * random.pick(ERRORS_MS);
      return [{ ...jump, atMs, skewMs }, { ...jump, atMs: untilMs }];
    });
  });
}

/**
 * Generates faults and steps in which a replica is cut off when its clock jumps, restarts, and coordinates a
 * put before it has heard the time of any peer.
 */
function restartAlone({ atMs, replicas }: Fault): Pick<Scenario, "faults" | "steps"> {
  const client = FIRST_CLIENT + CLIENT_COUNT;
  const put = { ...stepOf(CACHE, "alone"), client, op: "put", value: "alone", ttlMs: 12_000 } as const;
  return {
    faults: [
      { ...NO_FAULT, kind: "partition", replicas, atMs, forMs: 2000 },
      { ...NO_FAULT, kind: "kill", replicas, atMs: atMs + 100, forMs: 200 },
    ],
    steps: [
      { ...put, atMs: atMs + 1000, coordinator: replicas[0]! },
      { ...stepOf(CACHE, "alone"), client, atMs: atMs + 7000, level: "ALL" },
    ],
  };
}

function drawSteps(
  random: Random,
  { name, levels }: Expiring,
  { replicas, endMs }: { readonly replicas: readonly string[]; readonly endMs: number },
): Step[] {
  return Array.from({ length: KEY_COUNT }, (_, index) => `${name} ${index}`).flatMap((key): Step[] => {
    const stepAt = (atMs: number): Step => ({
      ...stepOf(name, key),
      atMs,
      client: FIRST_CLIENT + random.below(CLIENT_COUNT),
      level: random.pick(levels),
      coordinator: random.pick(replicas),
    });
    const putMs = random.between(1000, endMs - SKEW_MAX_MS);
    const ttlMs = random.pick(TTLS_MS);
    const lastMs = Math.min(putMs + ttlMs, endMs);
    const gets = Array.from({ length: GET_COUNT }, () => stepAt(random.between(putMs, lastMs)));
    return [{ ...stepAt(putMs), op: "put", value: key, ttlMs }, ...gets];
  });
}

/** The default fields of a step, which make it a get at `ONE`. */
export function stepOf(keyspace: string, key: string): Omit<Step, "atMs" | "client"> {
  const plain = { value: "", valueChars: 0, escaped: false, ttlMs: 0, isBlind: true, trace: false };
  return { ...plain, op: "get", keyspace, key, level: "ONE", coordinator: "" };
}
