/**
 * Generates a random scenario from a seed: the size of the cluster, the quality of its network, disks and
 * clocks, the requests and the faults. Most parts have their own random streams.
 * @module
 */
import { Random } from "../../base/random.ts";
import type { Coordination, KeyspaceConfig } from "../../config/keyspace.ts";
import { type Partitioner, PARTITIONERS } from "../../membership/partitioner.ts";
import { type Level, requiredCount } from "../../protocol/level.ts";
import { drawClientSteps, type StepKeyspace, type StepProfile } from "../clients/steps.ts";
import { drawFaults, type Drawn, DRAWN_FAULTS, drawRestore } from "../faults/draw.ts";
import { withClockSteps } from "./draw_clock_steps.ts";
import { withExpiry } from "./draw_expiry.ts";
import { FOUNDER, withFounder } from "./draw_founder.ts";
import { drawMoves } from "./draw_moves.ts";
import { withPrograms } from "./draw_programs.ts";
import { withRegions } from "./draw_regions.ts";
import { withSickness } from "./draw_sickness.ts";
import { withWander } from "./draw_wander.ts";
import {
  type ClientProfile,
  type ClockProfile,
  type ClusterPlan,
  DEFAULT_GOALS,
  type DiskProfile,
  type NetworkProfile,
  replicaName,
  type Scenario,
  type Step,
} from "./scenario.ts";

/** The consistency levels for writes and for reads, in that order. */
export type LevelPair = readonly [readonly Level[], readonly Level[]];

/** Options for generating a scenario. Most options override a random choice. */
export interface DrawOptions {
  /** The kinds of faults. */
  readonly faults?: readonly Drawn[];
  /** The levels of writes and reads. */
  readonly levels?: LevelPair;
  readonly readRepair?: KeyspaceConfig["readRepair"];
  readonly partitioner?: Partitioner;
  readonly antiEntropy?: boolean;
  readonly hintedHandoff?: boolean;
  readonly coordination?: Coordination;
  readonly siblings?: boolean;
  readonly mode?: KeyspaceConfig["mode"];
  /** Whether replicas join and leave, and keys move. By default never with `faults`, `expiry` or `restores`. */
  readonly moves?: boolean;
  /** Whether the cluster has no file, and so changes its members even without a majority. Needs `moves`. */
  readonly withoutFile?: boolean;
  /** Whether the cluster grows from one replica, which later loses its directory. Needs `moves`. */
  readonly founder?: boolean;
  /** Whether a directory is put back from an older copy. */
  readonly restores?: boolean;
  /** Whether clients use sessions. */
  readonly sessions?: boolean;
  /** Whether clients are programs that use the library. By default only if no option but `moves` is given. */
  readonly library?: boolean;
  /** Whether replicas are far apart, and refilled. By default only if no option but `moves` is given. */
  readonly regions?: boolean;
  /** Whether clients delete keys. */
  readonly hasDeletes?: boolean;
  /** Whether values expire while some clocks are wrong. By default never with `moves` or `mode`. */
  readonly expiry?: boolean;
  /** The grace period of tombstones. */
  readonly graceMs?: number;
}

const PHASES = { faultsMs: 35_000, calmMs: 15_000, readsMs: 10_000, okPerMilleMin: 650 } as const;

/** Time after which clients start. Most replicas are connected by then. */
const FIRST_STEP_MS = 500;

/** A low value of `clock_skew_max_ms`, which the clock skew exceeds in some scenarios. */
const CLOCK_SKEW_STRICT_MS = 5000;

const VALUE_BYTES_MAX = 4096;

/**
 * Share of seeds that use sessions. The other seeds run without sessions. Why: a request in a session may
 * wait for more replicas, which hides other behaviour.
 */
export const SESSIONS_PER_MILLE = 400;

/** Share of seeds with an additional strong keyspace. */
const STRONG_PER_MILLE = 400;
const STRONG_WITH_LIBRARY_PER_MILLE = 600;

/** Share of seeds in which members, keyspaces and replication factors change. */
const MOVES_PER_MILLE = 300;

/** Chance that directories are put back from copies, in a seed without moves. */
const RESTORES_PER_MILLE = 430;

/** Share of those seeds in which the cluster has no file. */
const NO_FILE_PER_MILLE = 150;

/** Share of the other seeds with moves in which the cluster begins with one replica. */
const FOUNDER_PER_MILLE = 80;

/** Such a cluster has no strong keyspaces, and its quorums need not overlap across a forced change. */
const WITHOUT_FILE: DrawOptions = {
  mode: "eventual",
  partitioner: "all",
  sessions: false,
  readRepair: "background",
  antiEntropy: true,
  levels: [["ONE"], ["ONE"]],
};

/** Share of seeds with values that expire, and with wrong clocks. */
const EXPIRY_PER_MILLE = 200;

/** Share of the seeds without expiry, a founder or `withoutFile` whose clients use the library. */
const LIBRARY_PER_MILLE = 480;

/** The library joins only text keys, and promises most where every replica holds each key and coordinates itself. */
const SUITS_LIBRARY_PER_MILLE = 650;

/** Share of seeds whose links have a limited bandwidth, if no option but `moves` is given. */
const BANDWIDTH_PER_MILLE = 150;

/** Share of the seeds without the library, a founder or `withoutFile` that have regions. */
const REGIONS_PER_MILLE = 250;

/** Share of keyspaces with siblings. */
const SIBLINGS_PER_MILLE = 250;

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

const TEXT_PARTITIONERS: readonly Partitioner[] = ["all", "consistent-hash"];

/** A keyspace that clients use. */
interface DrawnKeyspace extends StepKeyspace {
  readonly copies: number;
  /**
   * The time from which clients use the keyspace. In the result of `drawCluster`, the field instead holds the
   * number of the change that adds the keyspace, or 0.
   */
  readonly fromMs: number;
}

/** Generates the scenario for a seed. */
export function drawScenario(seed: number, given: DrawOptions = {}): Scenario {
  const mayMove = given.faults === undefined && !given.expiry && !given.restores;
  const moves = given.moves ?? (mayMove && Random.of(seed, "has moves").chance(MOVES_PER_MILLE));
  const isOpen = Object.keys(given).every((name) => name === "moves");
  const withoutFile = given.withoutFile ??
    (moves && isOpen && Random.of(seed, "no file").chance(NO_FILE_PER_MILLE));
  const hasFounder = given.founder ??
    (moves && isOpen && !withoutFile && Random.of(seed, "has founder").chance(FOUNDER_PER_MILLE));
  const hasExpiry = given.expiry ??
    (!moves && !given.mode && !given.library && !hasFounder &&
      Random.of(seed, "has expiry").chance(EXPIRY_PER_MILLE));
  const mayUseLibrary = isOpen && !withoutFile && !hasFounder && !hasExpiry;
  const library = given.library ?? (mayUseLibrary && Random.of(seed, "library").chance(LIBRARY_PER_MILLE));
  const mayHaveRegions = isOpen && !library && !hasFounder && !withoutFile;
  const regions = given.regions ??
    (mayHaveRegions && Random.of(seed, "has regions").chance(REGIONS_PER_MILLE));
  const options = {
    ...withoutFile && WITHOUT_FILE,
    ...hasFounder && FOUNDER,
    ...given,
    moves,
    withoutFile,
    library,
    regions,
  };
  const unlimited = drawWithoutExpiry(seed, options);
  const near = isOpen ? withWander(withBandwidth(unlimited)) : unlimited;
  const plain = regions ? withRegions(near) : near;
  if (hasFounder) return withFounder(plain);
  const stepped = hasExpiry || given.faults ? plain : withClockSteps(plain);
  const scenario = library ? withPrograms(moves || given.faults ? stepped : withSickness(stepped)) : stepped;
  return hasExpiry ? withExpiry(scenario, options.faults ?? DRAWN_FAULTS) : scenario;
}

function withBandwidth(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "bandwidth");
  if (!random.chance(BANDWIDTH_PER_MILLE)) return scenario;
  const bytesPerSecond = random.pick([250_000, 1_000_000, 10_000_000]);
  return { ...scenario, network: { ...scenario.network, bytesPerSecond } };
}

function drawWithoutExpiry(seed: number, options: DrawOptions): Scenario {
  const random = Random.of(seed, "scenario");
  const sessions = options.sessions ?? Random.of(seed, "sessions").chance(SESSIONS_PER_MILLE);
  const drawn = drawCluster(Random.of(seed, "cluster"), seed, options);
  const { replicas: count } = drawn.cluster;
  const { keyspaces } = drawn;
  const added = {
    ...keyspaces.at(-1)!,
    table: (drawn.changes.at(-1)!.keyspace as Record<string, unknown>).added,
  };
  const moves = options.moves
    ? drawMoves(Random.of(seed, "moves"), {
      count,
      keyspaces: keyspaces.slice(0, -1),
      added,
      withoutFile: options.withoutFile,
    })
    : { spares: 0, changes: drawn.changes, faults: [], addedMs: Infinity };
  const { changes } = moves;
  const cluster = { ...drawn.cluster, spares: moves.spares, withoutFile: options.withoutFile === true };
  const names = Array.from({ length: count + moves.spares }, (_, index) => replicaName(index));
  const kinds = DRAWN_FAULTS.filter((kind) =>
    random.chance(400) && !(options.moves && kind === "reconfigure")
  );
  const skewMsMax = random.pick([
    0,
    5,
    500,
    cluster.settings["clock_skew_max_ms"] === CLOCK_SKEW_STRICT_MS ? 3000 : 20_000,
  ]);
  const faults = drawFaults(seed, {
    kinds: options.faults ?? kinds,
    replicas: names,
    pauseMs: random.pick([1500, 3000, 5000, 8000]),
    skewMsMax,
    endMs: PHASES.faultsMs,
    changeCount: changes.length,
    moveTimesMs: moves.faults.filter(({ kind }) => kind !== "edit").map(({ atMs }) => atMs),
  });
  const mayRestore = options.faults === undefined && !options.moves &&
    Random.of(seed, "restores").chance(RESTORES_PER_MILLE);
  if (options.restores ?? mayRestore) {
    faults.push(...drawRestore(seed, { replicas: names, endMs: PHASES.faultsMs }));
  }
  return {
    name: `seed ${seed}`,
    seed,
    phases: PHASES,
    cluster,
    changes,
    network: drawNetwork(Random.of(seed, "network"), names),
    disk: drawDisk(random),
    clients: drawClients(random, { sessions }),
    clocks: drawClocks(Random.of(seed, "clocks"), names, skewMsMax),
    faults: [...moves.faults, ...faults],
    steps: drawSteps(
      seed,
      names,
      keyspaces.map((keyspace) => ({
        ...keyspace,
        // Clients use a keyspace only after the change that adds it.
        fromMs: keyspace.fromMs === 0
          ? 0
          : options.moves
          ? moves.addedMs + 200
          : (faults.find(({ kind, change }) => kind === "reconfigure" && change === keyspace.fromMs)?.atMs ??
            Infinity) + 4000,
      })),
      { levels: options.levels, sessions, hasDeletes: options.hasDeletes },
    ),
    goals: DEFAULT_GOALS,
  };
}

function drawCluster(
  random: Random,
  seed: number,
  options: DrawOptions,
): { cluster: ClusterPlan; changes: Readonly<Record<string, unknown>>[]; keyspaces: DrawnKeyspace[] } {
  const replicas = random.pick([4, 4, 4, 3, 5]);
  const drawnRepair = random.pick(["background", "background", "blocking", "off"] as const);
  const readRepair = options.readRepair ?? drawnRepair;
  const drawnHandoff = readRepair === "off" || random.chance(700);
  const { isOn, hasHints, ...pace } = drawAntiEntropy(Random.of(seed, "anti-entropy"));
  const antiEntropy = options.antiEntropy ?? isOn;
  // With anti-entropy, hints are not needed to repair copies.
  const hintedHandoff = options.hintedHandoff ?? (drawnHandoff && (!antiEntropy || hasHints));
  const placement = Random.of(seed, "placement");
  const spreading = Random.of(seed, "coordination");
  const standing = Random.of(seed, "siblings");
  const logged = Random.of(seed, "strong");
  const keyspaces: DrawnKeyspace[] = [];
  const tables: Record<string, unknown> = {};
  const declareStrong = (
    name: string,
    keys: StepKeyspace["keys"],
    fromMs: number,
  ): Record<string, unknown> => {
    const copies = logged.pick([replicas, 3, 3]);
    keyspaces.push({ name, keys, siblings: false, isStrong: true, copies, fromMs });
    return { mode: "strong", keys: typeof keys[0] === "string" ? "text" : "byte", replication: copies };
  };
  const declare = (name: string, fromChange: number): Record<string, unknown> => {
    const suitsLibrary = options.library === true && placement.chance(SUITS_LIBRARY_PER_MILLE);
    const isText = random.chance(300) || suitsLibrary;
    const drawnCopies = random.pick([replicas, replicas, suitsLibrary ? replicas : replicas - 1]);
    const partitioner = options.partitioner ??
      (suitsLibrary ? "all" : placement.pick(isText ? TEXT_PARTITIONERS : PARTITIONERS));
    // A partitioned keyspace has a replication factor below the cluster size. Why: if every replica holds
    // every key, the placement of keys makes no difference.
    const copies = partitioner === "all" ? drawnCopies : replicas - 1;
    const drawnCoordination = spreading.chance(400) && !suitsLibrary ? "spread" : "asked";
    const coordination = options.coordination ?? drawnCoordination;
    const isDrawnSiblings = standing.chance(SIBLINGS_PER_MILLE);
    const siblings = options.siblings ?? isDrawnSiblings;
    const drawnCount = random.pick([1, 2, 4, 8, 60, 250]);
    // A keyspace with siblings has few keys. Why: clients must often write keys after reading them.
    const count = siblings ? Math.min(drawnCount, 8) : drawnCount;
    const keys = isText
      ? Array.from({ length: count }, (_, index) => TEXT_KEYS[index] ?? `key ${index}`)
      : Array.from({ length: count }, (_, index) => index);
    if (options.mode === "strong") return declareStrong(name, keys, fromChange);
    keyspaces.push({ name, keys, siblings, isStrong: false, copies, fromMs: fromChange });
    return {
      keys: isText ? "text" : "byte",
      partitioner,
      replication: copies,
      read_repair: readRepair,
      hinted_handoff: hintedHandoff,
      anti_entropy: antiEntropy,
      default_level: "ONE",
      coordination,
      ...(siblings ? { siblings, siblings_max: standing.pick([64, 64, 12]) } : {}),
    };
  };
  tables["main"] = declare("main", 0);
  if (random.chance(300)) tables["items"] = declare("items", 0);
  const isStrongDrawn = logged.chance(options.library ? STRONG_WITH_LIBRARY_PER_MILLE : STRONG_PER_MILLE);
  if (options.mode === undefined && (isStrongDrawn || options.regions)) {
    // The strong keyspace has few keys. Why: a log orders the writes to all of its keys, and the checker
    // finds most violations on keys that are often requested.
    const count = logged.pick([1, 2, 4, 8]);
    tables["ledger"] = declareStrong("ledger", TEXT_KEYS.slice(0, count), 0);
  }
  const changes: Record<string, unknown>[] = [
    {
      settings: {
        request_timeout_ms: random.pick([500, 2000]),
        read_repair_interval_ms: random.pick([0, 1000]),
        hints_per_second: random.pick([50, 5000]),
        segment_bytes: random.pick([65_536, 131_072]),
        store_memory_bytes: random.pick([65_536, 1_048_576]),
        scrub_interval_ms: 10_000,
        heartbeat_interval_ms: random.pick([100, 250]),
      },
    },
    { keyspace: { added: declare("added", 2) } },
  ];
  return {
    cluster: {
      replicas,
      spares: 0,
      keyspace: tables,
      settings: {
        request_timeout_ms: random.pick([500, 2000]),
        read_repair_interval_ms: random.pick([0, 200, 1000]),
        value_bytes_max: VALUE_BYTES_MAX,
        segment_bytes: 65_536,
        store_memory_bytes: 65_536,
        scrub_interval_ms: 10_000,
        hints_per_second: random.pick([10, 50, 5000, 5000]),
        hint_count_max: random.pick([100_000, 100_000, 3]),
        hint_bytes_max: random.pick([10_000_000, 10_000_000, 2000]),
        // Without a cluster file, this also limits the time in which a removed member can hand over its writes.
        hint_age_max_ms: random.pick([3_600_000, 3_600_000, options.withoutFile ? 3_600_000 : 3000]),
        election_timeout_ms: logged.pick([500, 1000]),
        clock_skew_max_ms: random.pick([60_000, 60_000, CLOCK_SKEW_STRICT_MS]),
        ...pace,
        ...(options.graceMs === undefined ? {} : { tombstone_grace_ms: options.graceMs }),
      },
    },
    changes,
    keyspaces,
  };
}

/**
 * Picks random anti-entropy settings. Some seeds turn anti-entropy off; the others vary its interval, rate
 * and number of buckets.
 */
function drawAntiEntropy(random: Random): Record<string, unknown> & { isOn: boolean; hasHints: boolean } {
  return {
    isOn: random.chance(650),
    hasHints: random.chance(500),
    anti_entropy_interval_ms: random.pick([200, 500, 2000]),
    anti_entropy_keys_per_second: random.pick([20_000, 20_000, 100]),
    merkle_buckets: random.pick([16, 64, 4096, 65_536]),
    // The bound is longer than the default. Why: the slow settings above cannot meet the default bound. The
    // simulator has its own convergence check.
    staleness_bound_ms: 3_600_000,
    tombstone_grace_ms: random.pick([200, 1000, 5000]),
  };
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
  return { syncFirstMs: 1, syncLastMs: 3, shortWritesPerMille: random.pick([0, 0, 100]) };
}

export function drawClients(
  random: Random,
  given: Pick<ClientProfile, "sessions">,
): ClientProfile {
  return { timeoutMs: random.pick([1000, 3000, 6000]), backOffMs: 400, ...given };
}

/** What all clients of a run have in common. */
export function drawHabits(
  random: Random,
  hasDeletes?: boolean,
): Pick<StepProfile, "getPerMille" | "deletePerMille" | "valueChars" | "wanderPerMille"> {
  const getPerMille = random.pick([300, 500, 700]);
  const deletePerMille = random.pick([0, 100]);
  return {
    getPerMille,
    deletePerMille: hasDeletes === undefined ? deletePerMille : hasDeletes ? 100 : 0,
    valueChars: random.pick([8, 8, 200, 4000]),
    wanderPerMille: random.pick([0, 50, 300]),
  };
}

function drawSteps(
  seed: number,
  replicas: readonly string[],
  keyspaces: readonly DrawnKeyspace[],
  { levels, sessions, hasDeletes }: {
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
  const eventual = keyspaces.filter(({ isStrong }) => !isStrong);
  const copies = Math.min(...eventual.map((keyspace) => keyspace.copies), replicas.length);
  const drawn = random.pick(
    LEVEL_PAIRS.filter(([writes, reads]) =>
      [...writes, ...reads].every((level) => requiredCount(level, copies) <= copies)
    ),
  );
  const [writeLevels, readLevels] = levels ?? drawn;
  const clientCount = random.between(3, 8);
  const stepCount = random.pick([330, 330, 420, 600, 1000]);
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
      keyspacesAt: (atMs) => keyspaces.filter(({ fromMs }) => fromMs <= atMs),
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
