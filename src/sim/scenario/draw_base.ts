/**
 * Generates what most random scenarios begin with: the size of the cluster, the quality of its network, disks and
 * clocks, the requests and the faults. Most parts have their own random streams.
 * @module
 */
import { Random } from "../../base/random.ts";
import { requiredCount } from "../../protocol/level.ts";
import { drawClientSteps, type StepKeyspace, type StepProfile } from "../clients/steps.ts";
import { drawFaults, type Drawn, DRAWN_FAULTS, drawRestore } from "../faults/draw.ts";
import { ConfigDraw, editsOf, type Tables, type Values } from "./draw_config.ts";
import { SKEW_MAX_MS as EXPIRY_SKEW_MAX_MS } from "./draw_expiry.ts";
import { drawMoves, type DrawnChanges } from "./draw_moves.ts";
import type { DrawOptions, LevelPair } from "./draw_options.ts";
import {
  type ClientProfile,
  type ClockProfile,
  configsOf,
  DEFAULT_GOALS,
  type DiskProfile,
  type NetworkProfile,
  replicaName,
  type Scenario,
  type Step,
} from "./scenario.ts";

const PHASES = { faultsMs: 35_000, calmMs: 15_000, readsMs: 10_000, okPerMilleMin: 650 } as const;

/** Time after which clients start. Most replicas are connected by then. */
const FIRST_STEP_MS = 500;

/**
 * Share of seeds that use sessions. The other seeds run without sessions. Why: a request in a session may
 * wait for more replicas, which hides other behaviour.
 */
export const SESSIONS_PER_MILLE = 400;

/** Share of seeds with an additional strong keyspace. */
const STRONG_PER_MILLE = 400;
const STRONG_WITH_LIBRARY_PER_MILLE = 600;

/** Chance that directories are put back from copies, in a seed without moves. */
const RESTORES_PER_MILLE = 430;

/**
 * Chance that an eventual keyspace in a seed with programs gets the options that exercise the library most. The
 * library batches only text keys, and gives its strongest guarantees if every replica holds each key and
 * coordinates the requests that it receives.
 */
const SUITS_LIBRARY_PER_MILLE = 650;

/** The largest error of a clock. */
const SKEW_MS_MAX = 20_000;

/**
 * Pairs of write and read levels. With many of these pairs, read and write quorums overlap, so reads must see
 * earlier writes.
 */
export const LEVEL_PAIRS: readonly LevelPair[] = [
  [["TWO"], ["THREE"]],
  [["QUORUM"], ["QUORUM"]],
  [["ONE"], ["ALL"]],
  [["THREE"], ["TWO"]],
  [["ONE"], ["ONE"]],
  [["ONE", "TWO"], ["THREE", "ALL"]],
  [["ONE", "TWO", "QUORUM", "ALL"], ["ONE", "TWO", "QUORUM", "ALL"]],
];

/** Text keys, some with characters that sort differently in UTF-8 and UTF-16, or that JSON escapes. */
const TEXT_KEYS = ["a", "z".repeat(200), "é", "😀", "\uffee", 'say "hi"', "tab\there", "0", "ключ", " "];

/**
 * The step between consecutive byte keys, modulo 256. It is odd, so no key repeats, and large, so that even a
 * few keys fall into the ranges of all replicas.
 */
const BYTE_STRIDE = 67;

/** The small numbers of keys, any of which every keyspace may get. */
const FEW_KEYS = [1, 2, 4, 8];

/** The name of the additional strong keyspace. */
const LEDGER = "ledger";

/** A keyspace that clients use from `fromMs` on, until it is replaced by a later keyspace with the same name. */
interface DrawnKeyspace extends StepKeyspace {
  readonly fromMs: number;
}

/** Generates the base of a scenario. `stepFactor` multiplies the number of its steps. */
export function drawBase(seed: number, options: DrawOptions, stepFactor: number): Scenario {
  const random = Random.of(seed, "scenario");
  const sessions = options.sessions ?? Random.of(seed, "sessions").chance(SESSIONS_PER_MILLE);
  const { cluster, keyspaces, ...drawn } = drawCluster(seed, options);
  const { changes } = drawn;
  const configs = configsOf({ cluster, changes });
  const names = Array.from({ length: cluster.replicas + cluster.spares }, (_, index) => replicaName(index));
  // Draw no faults that lose data if keys may have very few copies: a single copy, or a Raft group of two, does
  // not survive the loss of a disk.
  const mayLose = options.copiesMin !== 1;
  const isAllowed = (kind: Drawn): boolean => {
    if (kind === "reconfigure") return !options.moves;
    return mayLose || (kind !== "wipe" && kind !== "rot");
  };
  const kinds = DRAWN_FAULTS.filter((kind) => random.chance(400) && isAllowed(kind));
  // In some scenarios, two clocks differ by more than `clock_skew_max_ms`.
  const limitMs = Math.min(...configs.map(({ settings }) => settings.clockSkewMaxMs));
  const wideMs = Math.min(SKEW_MS_MAX, Math.floor(limitMs * random.pick([0.3, 0.3, 0.6])));
  const skewMsMax = random.pick([0, 5, 500, wideMs]);
  const faults = drawFaults(seed, {
    kinds: options.faults ?? kinds,
    replicas: names,
    pauseMs: random.pick([1500, 3000, 5000, 8000]),
    skewMsMax,
    endMs: PHASES.faultsMs,
    changeCount: changes.length,
    moveTimesMs: drawn.faults.filter(({ kind }) => kind !== "edit").map(({ atMs }) => atMs),
  });
  const mayRestore = options.faults === undefined && !options.moves && mayLose &&
    Random.of(seed, "restores").chance(RESTORES_PER_MILLE);
  if (options.restores ?? mayRestore) {
    faults.push(...drawRestore(seed, { replicas: names, endMs: PHASES.faultsMs }));
  }
  // Clients use a keyspace only after the change that adds it.
  const timeOf = (change: number): number => {
    if (change === 0) return 0;
    const fault = [...drawn.faults, ...faults].find((each) => each.change === change);
    return (fault?.atMs ?? Infinity) + (options.moves ? 200 : 4000);
  };
  const eventual = configs.flatMap((config) => [...config.keyspaces.values()])
    .filter(({ mode }) => mode === "eventual");
  return {
    name: `seed ${seed}`,
    seed,
    phases: { ...PHASES, ...options.extremes && { safetyOnly: true } },
    cluster,
    changes,
    network: drawNetwork(Random.of(seed, "network"), names),
    disk: drawDisk(random),
    clients: drawClients(random, { sessions }),
    clocks: drawClocks(Random.of(seed, "clocks"), names, skewMsMax),
    faults: [...drawn.faults, ...faults],
    steps: drawSteps(
      seed,
      names,
      keyspaces.map(({ change, ...keyspace }) => ({ ...keyspace, fromMs: timeOf(change) })),
      {
        levels: options.levels,
        sessions,
        hasDeletes: options.hasDeletes,
        stepFactor,
        copies: Math.min(cluster.replicas, ...eventual.map(({ replication }) => replication)),
      },
    ),
    goals: DEFAULT_GOALS,
  };
}

/** A cluster with its changes, and the keyspaces of its clients, each with the change that creates it, or 0. */
interface DrawnCluster extends Pick<Scenario, "cluster" | "changes" | "faults"> {
  readonly keyspaces: readonly (StepKeyspace & { readonly change: number })[];
}

function drawCluster(seed: number, options: DrawOptions): DrawnCluster {
  const random = Random.of(seed, "cluster");
  const replicas = random.pick([4, 4, 4, 3, 5]);
  const draw = new ConfigDraw(Random.of(seed, "configuration"), {
    extremes: options.extremes === true,
    copiesMin: options.copiesMin ?? replicas - 1,
    fixed: fixedBy(options),
  });
  const withKeyspace = (tables: Tables, name: string): Tables => {
    const suitsLibrary = options.library === true && random.chance(SUITS_LIBRARY_PER_MILLE);
    const suited = { keys: "text", partitioner: "all", coordination: "asked", replication: replicas };
    const given = options.mode === "strong" || !suitsLibrary ? {} : suited;
    return draw.withKeyspace(tables, name, {
      mode: options.mode ?? "eventual",
      leader_lease: options.lease,
      ...given,
    });
  };
  let first = withKeyspace(draw.first(replicas), "main");
  if (random.chance(300)) first = withKeyspace(first, "items");
  const hasLedger = random.chance(options.library ? STRONG_WITH_LIBRARY_PER_MILLE : STRONG_PER_MILLE);
  if (options.mode === undefined && (hasLedger || options.regions)) {
    first = draw.withKeyspace(first, LEDGER, { mode: "strong", keys: "text" });
  }
  const isAddedStrong = options.moves && options.mode === undefined && random.chance(300);
  const all = isAddedStrong
    ? draw.withKeyspace(first, "added", { mode: "strong" })
    : withKeyspace(first, "added");
  const { spares, changes, faults, created } = options.moves
    ? drawMoves(Random.of(seed, "moves"), { ...options, draw, tables: all, added: "added" })
    : drawEdits(draw, all);
  const { keyspace, settings } = first;
  const declared = Object.entries(keyspace).map(([name, table]) => ({ name, table, change: 0 }));
  return {
    cluster: { replicas, spares, withoutFile: options.withoutFile === true, keyspace, settings },
    changes,
    faults,
    keyspaces: [...declared, ...created].map(({ name, table, change }) => ({
      ...drawKeys(random, name, table, options),
      change,
    })),
  };
}

/** The values that the options give to keys of keyspaces and to settings, for the whole run. */
function fixedBy(options: DrawOptions): Record<string, unknown> {
  return {
    partitioner: options.partitioner,
    read_repair: options.readRepair,
    hinted_handoff: options.hintedHandoff,
    anti_entropy: options.antiEntropy,
    coordination: options.coordination,
    siblings: options.siblings,
    tombstone_grace_ms: options.graceMs,
    // Keep hints for an hour in a cluster without a cluster file. There this setting also limits how long a member
    // that was removed while unreachable may come back, and pass on the writes that only it has.
    hint_age_max_ms: options.withoutFile ? 3_600_000 : undefined,
    clock_skew_max_ms: options.expiry ? EXPIRY_SKEW_MAX_MS : undefined,
  };
}

/**
 * The two changes that `reconfigure` faults apply to a cluster without moves. The first alters some settings, and the
 * second adds a keyspace.
 */
function drawEdits(draw: ConfigDraw, tables: Tables): DrawnChanges {
  const table = tables.keyspace["added"]!;
  return {
    spares: 0,
    changes: [{ settings: editsOf(tables, draw.withOtherSettings(tables)) }, { keyspace: { added: table } }],
    faults: [],
    created: [{ name: "added", table, change: 2 }],
  };
}

function drawKeys(random: Random, name: string, table: Values, { moves }: DrawOptions): StepKeyspace {
  const siblings = table["siblings"] === true;
  // Prefer many keys if keys move, because that exposes most bugs of moves. But use few keys with siblings, so
  // that clients often write a key that they have read, and in the strong keyspace, because the linearizability
  // checker finds most violations on keys with many requests.
  const needsFew = siblings || name === LEDGER;
  const many = moves ? [60, 60, 60, 250, 250, 250] : [60, 250];
  const keys = Array.from(
    { length: random.pick(needsFew ? FEW_KEYS : [...FEW_KEYS, ...many]) },
    (_, index) => table["keys"] === "text" ? TEXT_KEYS[index] ?? `key ${index}` : index * BYTE_STRIDE % 256,
  );
  return { name, keys, siblings, isStrong: table["mode"] === "strong" };
}

export function drawNetwork(random: Random, names: readonly string[]): NetworkProfile {
  const nearMs = random.pick([0.5, 2, 10, 40]);
  return {
    sites: random.chance(600) ? [] : names.map(() => random.pick(["here", "there"])),
    nearMs,
    farMs: random.pick([20, 60, 120]),
    // Message loss is at most 2%. Why: together with the faults, a higher rate would make more than half of
    // the requests fail in some runs.
    lossPerMille: random.pick([0, 0, 5, 20]),
    duplicatePerMille: random.pick([0, 10, 50]),
    stragglerPerMille: random.pick([0, 0, 5, 20]),
  };
}

export function drawClocks(random: Random, names: readonly string[], skewMsMax: number): ClockProfile[] {
  const driftPpmMax = random.pick([0, 100, 1000]);
  return names.map((replica) => ({
    replica,
    skewMs: random.between(-skewMsMax, skewMsMax),
    driftPpm: random.between(-driftPpmMax, driftPpmMax),
  }));
}

export function drawDisk(random: Random): DiskProfile {
  const traits = random.pick([{}, { birthTimes: true }, { birthTimes: true, shortWritesPerMille: 100 }]);
  return { syncFirstMs: 1, syncLastMs: 3, shortWritesPerMille: 0, ...traits };
}

export function drawClients(
  random: Random,
  given: Pick<ClientProfile, "sessions">,
): ClientProfile {
  return { timeoutMs: random.pick([1000, 3000, 6000]), backOffMs: 400, ...given };
}

/** Draws the mix of requests, which all clients of a run share. */
export function drawHabits(
  random: Random,
  hasDeletes?: boolean,
): Pick<StepProfile, "getPerMille" | "deletePerMille" | "valueChars" | "wanderPerMille"> {
  const getPerMille = random.pick([300, 500, 700]);
  // Draw even if `hasDeletes` decides, so that the option changes no later draw.
  const drawsDeletes = random.pick([false, true]);
  return {
    getPerMille,
    deletePerMille: (hasDeletes ?? drawsDeletes) ? 100 : 0,
    valueChars: random.pick([8, 8, 200, 4000]),
    wanderPerMille: random.pick([0, 50, 300]),
  };
}

function drawSteps(
  seed: number,
  replicas: readonly string[],
  keyspaces: readonly DrawnKeyspace[],
  { levels, sessions, hasDeletes, stepFactor, copies }: {
    readonly stepFactor: number;
    /** The fewest copies that an eventual keyspace ever has. */
    readonly copies: number;
    readonly levels: LevelPair | undefined;
    readonly sessions: boolean;
    readonly hasDeletes: boolean | undefined;
  },
): Step[] {
  const random = Random.of(seed, "workload");
  const profile = drawHabits(random, hasDeletes);
  // All clients with sessions sometimes change their coordinator, because sessions must work across
  // coordinators.
  const wanderPerMille = sessions ? Math.max(profile.wanderPerMille, 100) : profile.wanderPerMille;
  const drawn = random.pick(
    LEVEL_PAIRS.filter(([writes, reads]) =>
      [...writes, ...reads].every((level) => requiredCount(level, copies) <= copies)
    ),
  );
  const [writeLevels, readLevels] = levels ?? drawn;
  const clientCount = random.between(3, 8);
  const stepCount = stepFactor * random.pick([330, 330, 420, 600, 1000]);
  const meanMs = (PHASES.faultsMs - FIRST_STEP_MS) / (stepCount / clientCount);
  const steps: Step[] = [];
  for (let client = 0; client < clientCount; client++) {
    const own = Random.of(seed, `workload of client ${client}`);
    const drawn = drawClientSteps(own, {
      ...profile,
      wanderPerMille,
      client,
      replicas,
      levelsOf: (op) => op === "get" ? readLevels : writeLevels,
      keyspacesAt: (
        atMs,
      ) => [
        ...new Map(keyspaces.filter(({ fromMs }) => fromMs <= atMs).map((each) => [each.name, each]))
          .values(),
      ],
      nextValue: () => `v${steps.length + 1}`,
      firstMs: FIRST_STEP_MS,
      meanMs,
      tracePerMille: 100,
    });
    for (const step of drawn) {
      if (step.atMs >= PHASES.faultsMs) break;
      steps.push(step);
    }
  }
  return steps;
}
