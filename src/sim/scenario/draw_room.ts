/**
 * Generates scenarios that test the background work and the resource use of a cluster: a fault that outlasts
 * the requests, a member that misses many writes, or dozens of strong keyspaces with little memory or disk space.
 * The size settings are about a hundredth of their defaults, which keeps the runs cheap.
 * @module
 */
import { Random } from "../../base/random.ts";
import { LAG_WAIT_MS } from "../../replica/strong/needed_entries.ts";
import { DEFAULT_GOALS, type Fault, NO_FAULT, replicaName, type Scenario, type Step } from "./scenario.ts";

/** The faults that outlast the requests. */
export const LASTING_FAULTS = ["full_follower", "full_replica", "kill", "pause", "partition"] as const;

export type LastingFault = typeof LASTING_FAULTS[number];

/** The resource that the keyspaces of `drawCrowded` run short of. */
export type Shortage = "memory" | "disk";

const SEGMENT_BYTES = 65_536;
const SETTINGS = {
  segment_bytes: SEGMENT_BYTES,
  value_bytes_max: 8192,
  store_memory_bytes: 4 * SEGMENT_BYTES,
};
const LARGE_CHARS = 8000;

/** The earliest time of a fault. The leaders have been elected by then. */
const FAULT_MS = 2000;
const FIRST_STEP_MS = 2500;

/** How long the fault lasts after the requests. A full disk gets more time, because its retries back off slowly. */
const QUIET_MS = { full: 120_000, away: 40_000 };

/** Generates a scenario in which one member has a full disk or is unreachable until long after the last request. */
export function drawLasting(seed: number, given?: LastingFault): Scenario {
  const random = Random.of(seed, "lasting");
  const drawn = random.pick([...LASTING_FAULTS, "full_follower", "full_replica"] as const);
  const kind = given ?? drawn;
  const replicas = random.pick([3, 3, 4]);
  const isFull = kind === "full_follower" || kind === "full_replica";
  const keyspace = {
    ...kind !== "full_replica" && { ledger: { keys: "text", mode: "strong", replication: replicas } },
    ...kind !== "full_follower" && { main: drawEventual(random, replicas) },
  };
  const names = Object.keys(keyspace);
  const deletePerMille = random.pick([0, 100]);
  const steps = Array.from({ length: 160 }, (_, index): Step => {
    const name = random.pick(names);
    const level = name === "ledger" ? "LINEARIZABLE" : "QUORUM";
    const client = index % 8;
    // Spread the clients evenly over the replicas for a partition. A client stays with a replica that is cut
    // off, because the replica still answers, so a random choice could leave most clients there.
    const coordinator = kind === "partition" ? replicaName(client % replicas) : "";
    const step = { atMs: FIRST_STEP_MS + 50 * index, client, coordinator, keyspace: name, level } as const;
    if (random.chance(deletePerMille)) {
      return stepOf({ ...step, op: "delete", key: `key ${random.below(index + 1)}` });
    }
    const valueChars = isFull ? LARGE_CHARS : 200;
    return stepOf({ ...step, op: "put", key: `key ${index}`, value: `v${index}`, valueChars });
  });
  const hasLeader = names.includes("ledger");
  const roles = ["follower", isFull ? "follower" : "leader"];
  const victim = hasLeader ? random.pick(roles) : replicaName(0);
  const fault = isFull
    ? fullDisk([victim], random.between(4, 8))
    : { ...NO_FAULT, kind, atMs: FAULT_MS + random.below(4000), replicas: [victim] };
  const scenario = plainScenario(seed, {
    replicas,
    spares: 0,
    withoutFile: false,
    keyspace,
    settings: SETTINGS,
  });
  const phases = { ...scenario.phases, faultsMs: 14_000, quietMs: isFull ? QUIET_MS.full : QUIET_MS.away };
  return { ...scenario, phases, faults: [fault], steps };
}

/**
 * A member of a strong keyspace misses more writes than a log usually keeps, and another fault follows its return.
 * Mostly the member is away for so long that a snapshot must replace its copy. The faults of other scenarios are too
 * short for that.
 */
export function drawAbsence(seed: number): Scenario {
  const random = Random.of(seed, "absence");
  const steps = Array.from({ length: 200 }, (_, index): Step => {
    const step = {
      atMs: FIRST_STEP_MS + 150 * index,
      client: index % 8,
      keyspace: "ledger",
      key: `key ${random.below(30)}`,
      level: "LINEARIZABLE",
    } as const;
    const op = random.pick(["put", "put", "put", "get", "delete"] as const);
    return stepOf({ ...step, op, ...op === "put" && { value: `v${index}`, valueChars: LARGE_CHARS / 2 } });
  });
  const replicas = random.pick([3, 3, 5]);
  const faultOf = (victim: string, atMs: number, forMs: number): Fault => {
    const kind = random.pick(["kill", "pause", "partition"] as const);
    return { ...NO_FAULT, kind, replicas: [victim], atMs, forMs };
  };
  const absent = replicaName(random.below(replicas));
  const leftMs = FAULT_MS + random.between(2000, 5000);
  const awayMs = LAG_WAIT_MS +
    (random.chance(750) ? random.between(3000, 6000) : -random.between(3000, 10_000));
  const nextMs = leftMs + awayMs + random.below(random.pick([100, 1000]));
  const faults = [
    faultOf(absent, leftMs, awayMs),
    faultOf(random.pick([absent, "leader"]), nextMs, random.between(100, 3000)),
  ];
  const keyspace = { ledger: { keys: "text", mode: "strong", replication: replicas } };
  const cluster = { replicas, spares: 0, withoutFile: false, keyspace, settings: SETTINGS };
  return { ...plainScenario(seed, cluster), faults, steps };
}

function drawEventual(random: Random, replicas: number): Record<string, unknown> {
  return {
    keys: "text",
    ...random.pick([
      { partitioner: "all", replication: replicas },
      { partitioner: "consistent-hash", replication: 3 },
    ]),
    hinted_handoff: random.chance(700),
  };
}

/**
 * Dozens of strong keyspaces get large values. Where memory is short, each has one key, which is replaced again and
 * again. Where the disk is short, all get new keys at the same moments.
 */
export function drawCrowded(seed: number, given?: Shortage): Scenario {
  const random = Random.of(seed, "crowded");
  const drawn = random.pick(["memory", "disk"] as const);
  const isMemory = (given ?? drawn) === "memory";
  const replicas = random.pick([1, 1, 1, 3]);
  const names = Array.from({ length: random.between(24, 36) }, (_, index) => `tenant${index}`);
  const keyspace = Object.fromEntries(names.map((name) => [name, { keys: "text", mode: "strong" }]));
  const steps = names.flatMap((name, client) =>
    Array.from({ length: isMemory ? 7 : 5 }, (_, round) =>
      stepOf({
        atMs: FIRST_STEP_MS + (isMemory ? 200 * client + 150 * round : 0),
        client,
        op: "put",
        keyspace: name,
        key: isMemory ? "state" : `key ${round}`,
        level: "LINEARIZABLE",
        value: `v${client}.${round}`,
        valueChars: LARGE_CHARS,
      }))
  );
  const scenario = plainScenario(seed, {
    replicas,
    spares: 0,
    withoutFile: false,
    keyspace,
    settings: isMemory ? { ...SETTINGS, segment_bytes: 4 * SEGMENT_BYTES } : SETTINGS,
    // Leave memory for six large values in each keyspace. Each keyspace gets seven, so its Raft log cannot keep them
    // all.
    ...isMemory && { memoryBytes: SETTINGS.store_memory_bytes + names.length * 6 * LARGE_CHARS },
  });
  const all = Array.from({ length: replicas }, (_, index) => replicaName(index));
  return {
    ...scenario,
    phases: { ...scenario.phases, faultsMs: 14_000, calmMs: 5000, cleansUp: true },
    faults: isMemory ? [] : [fullDisk(all, random.between(6, 10))],
    steps,
  };
}

function plainScenario(seed: number, cluster: Scenario["cluster"]): Scenario {
  const nearMs = Random.of(seed, "network").pick([0.5, 2, 10]);
  return {
    name: `seed ${seed}`,
    seed,
    phases: { faultsMs: 35_000, calmMs: 15_000, readsMs: 10_000, okPerMilleMin: 0 },
    cluster,
    changes: [],
    network: { sites: [], nearMs, farMs: 60, lossPerMille: 0, duplicatePerMille: 0, stragglerPerMille: 0 },
    disk: { syncFirstMs: 1, syncLastMs: 3, shortWritesPerMille: 0 },
    clients: { timeoutMs: 1000, backOffMs: 100, sessions: false },
    clocks: [],
    faults: [],
    steps: [],
    goals: DEFAULT_GOALS,
  };
}

/** A fault that leaves the disks room for only `segments` more log segments, until the faults end. */
function fullDisk(replicas: readonly string[], segments: number): Fault {
  const growthBytes = segments * SEGMENT_BYTES;
  return {
    ...NO_FAULT,
    kind: "full_disk",
    atMs: FAULT_MS,
    replicas,
    growthBytes,
    bytes: Number.MAX_SAFE_INTEGER,
  };
}

function stepOf(
  given: Pick<Step, "atMs" | "client" | "op" | "keyspace" | "key" | "level"> & Partial<Step>,
): Step {
  return {
    value: "",
    valueChars: 0,
    escaped: false,
    ttlMs: 0,
    isBlind: true,
    trace: false,
    coordinator: "",
    ...given,
  };
}
