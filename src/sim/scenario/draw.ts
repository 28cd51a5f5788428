/**
 * Generates a random scenario from a seed: the size of the cluster, the quality of its network, disks and
 * clocks, the requests and the faults. Most parts have their own random streams.
 * @module
 */
import { Random } from "../../base/random.ts";
import type { Coordination, KeyspaceConfig } from "../../config/keyspace.ts";
import type { Partitioner } from "../../membership/partitioner.ts";
import { type Level, requiredCount } from "../../protocol/level.ts";
import { drawClientSteps, type StepKeyspace, type StepProfile } from "../clients/steps.ts";
import { drawFaults, type Drawn, DRAWN_FAULTS, drawRestore } from "../faults/draw.ts";
import { withBacklogs, withOverwrites, withSlowWatcher } from "./draw_backlogs.ts";
import { withCalmMoves } from "./draw_calm_moves.ts";
import { withClockSteps } from "./draw_clock_steps.ts";
import { ConfigDraw, editsOf, type Tables, type Values } from "./draw_config.ts";
import { SKEW_MAX_MS as EXPIRY_SKEW_MAX_MS, withExpiry } from "./draw_expiry.ts";
import { FOUNDER, withFounder } from "./draw_founder.ts";
import { withLeaseFaults } from "./draw_lease.ts";
import { withLocks } from "./draw_locks.ts";
import { drawMoves, type DrawnChanges } from "./draw_moves.ts";
import { withFailFast, withOutage } from "./draw_outage.ts";
import { withPieces } from "./draw_pieces.ts";
import { withUpdates } from "./draw_updates.ts";
import { withBusyProgram, withCounters, withPrograms } from "./draw_programs.ts";
import { withRegions } from "./draw_regions.ts";
import { drawCrowded, drawLasting, type LastingFault, type Shortage } from "./draw_room.ts";
import { withScans } from "./draw_scans.ts";
import { withSickness } from "./draw_sickness.ts";
import { withRestarts, withSomeKillsClean } from "./draw_stops.ts";
import { withWander } from "./draw_wander.ts";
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
  /**
   * Whether replicas join and leave, and keys move. If unset, the seed decides, but there are no moves with
   * `faults`, `expiry` or `restores`.
   */
  readonly moves?: boolean;
  /**
   * Whether the cluster runs without a cluster file, and so changes its members even without a majority. Needs
   * `moves`.
   */
  readonly withoutFile?: boolean;
  /** Whether the cluster grows from one replica, which later loses its directory. Needs `moves`. */
  readonly founder?: boolean;
  /** Whether a directory is put back from an older copy. */
  readonly restores?: boolean;
  /** Whether clients use sessions. */
  readonly sessions?: boolean;
  /**
   * Whether clients are programs that use the library. If unset, the seed decides, provided that no option
   * other than `moves` is given.
   */
  readonly library?: boolean;
  /**
   * Makes programs issue many calls. With `backlogs`, they begin up to thousands of calls at once in a healthy
   * cluster. With `outage`, they make calls at a steady rate during a lasting outage. With `fail_fast`, that outage
   * is designed to test the client option of the same name.
   */
  readonly load?: "backlogs" | "outage" | "fail_fast";
  /** A fault that outlasts the requests. The other options then have no effect. */
  readonly lasting?: LastingFault;
  /**
   * Generates dozens of strong keyspaces that run short of this resource. The other options then have no
   * effect.
   */
  readonly shortage?: Shortage;
  /**
   * Whether the replicas are in distant regions, and are wiped so that they must fetch their data again. If
   * unset, the seed decides, provided that no option other than `moves` is given.
   */
  readonly regions?: boolean;
  /** Whether all keyspaces are strong and start with `leader_lease` on, and faults try to break the lease. */
  readonly lease?: boolean;
  /** Whether the only faults are clean stops, after which watches must resume from their cursors. */
  readonly restarts?: boolean;
  /** Whether most seeds get a client that scans in both directions. Also applies if no option is given at all. */
  readonly scans?: boolean;
  /** Whether clients delete keys. */
  readonly hasDeletes?: boolean;
  /**
   * Whether values expire while some clocks are wrong. If unset, the seed decides, but nothing expires with
   * `moves`, `mode`, `library` or `founder`.
   */
  readonly expiry?: boolean;
  /**
   * Whether clients contend for expiring strong keys. Needs `expiry`. If unset, true only if no option is
   * given.
   */
  readonly locks?: boolean;
  /** Whether settings are drawn from their whole permitted ranges. Only safety is judged then, not liveness. */
  readonly extremes?: boolean;
  /**
   * The lowest replication factor to draw; by default the number of members minus 1. If no option other than
   * `moves` is given, some seeds pick a value from `COPIES_MIN` instead.
   */
  readonly copiesMin?: number;
  /** The grace period of tombstones. */
  readonly graceMs?: number;
}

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

/** Share of seeds in which members, keyspaces and replication factors change. */
const MOVES_PER_MILLE = 300;

/** Chance that directories are put back from copies, in a seed without moves. */
const RESTORES_PER_MILLE = 430;

/** Share of the seeds with moves in which the cluster has no cluster file. */
const NO_FILE_PER_MILLE = 150;

/** Share of the seeds with moves and a cluster file in which the cluster begins with one replica. */
const FOUNDER_PER_MILLE = 80;

/**
 * The options for a cluster without a cluster file. Such a cluster has no strong keyspaces. It may change its members
 * without a majority, so a read quorum after a change need not overlap a write quorum before it. The generated
 * steps therefore use `ONE`, which promises no such overlap.
 */
const WITHOUT_FILE: DrawOptions = {
  mode: "eventual",
  partitioner: "all",
  sessions: false,
  readRepair: "background",
  antiEntropy: true,
  levels: [["ONE"], ["ONE"]],
};

/**
 * Share of the seeds without any option that have a cluster without a cluster file, no faults, and equal
 * clocks.
 */
const CALM_WITHOUT_FILE_PER_MILLE = 30;

/**
 * Share of the seeds without any option whose faults try to break a leader lease. Other seeds may have
 * `leader_lease` on too, but without these faults.
 */
const LEASE_PER_MILLE = 60;

/** Chance that `drawAnyKind` picks a scenario in which keys move in a healthy cluster. */
const CALM_MOVES_PER_MILLE = 30;

/** Share of seeds with values that expire, and with wrong clocks. */
const EXPIRY_PER_MILLE = 200;

/**
 * Share of seeds whose clients use the library. Seeds with expiring values, without a cluster file, or whose cluster
 * grows from one replica are left out.
 */
const LIBRARY_PER_MILLE = 480;

/** Share of the seeds without any option that have a healthy cluster, and programs that begin many writes at once. */
const HEALTHY_PER_MILLE = 125;

/** Chance that `drawAnyKind` picks a scenario with a lasting outage, and a program with streams of calls. */
const OUTAGE_PER_MILLE = 80;

/**
 * Chance that `drawAnyKind` picks a scenario in which a program with `fail_fast` meets an outage, and is later paused
 * repeatedly.
 */
const FAIL_FAST_PER_MILLE = 70;

/**
 * The chances that `drawAnyKind` picks a scenario with a fault that outlasts the requests (`drawLasting`), and
 * a scenario that runs short of memory or disk space (`drawCrowded`).
 */
const LASTING_PER_MILLE = 80;
const CROWDED_PER_MILLE = 40;

/** Chance that `drawAnyKind` picks a scenario in which watches must resume after clean stops of replicas. */
const RESTARTS_PER_MILLE = 50;

/** Chance that `drawAnyKind` picks a scenario in which only hints repair the copies, and all values have a TTL. */
const ONLY_HINTS_PER_MILLE = 40;

/**
 * The TTL in the seeds of `drawOnlyHints`. It is longer than the run, so the checkers expect the values on
 * every replica.
 */
const LONG_TTL_MS = 3_600_000;

/**
 * How long a cluster may stay busy after the final reads. It is this long because of the scrub, which checks the
 * stored files in the background. After a restart, the scrub writes its progress to disk often at first, and only
 * gradually less often.
 */
const REST_MS = 120_000;

/** Chance that an ordinary scenario with programs gets a program whose event loop is busy during partitions. */
const BUSY_PER_MILLE = 600;

/**
 * Chance that an eventual keyspace in a seed with programs gets the options that exercise the library most. The
 * library batches only text keys, and gives its strongest guarantees if every replica holds each key and
 * coordinates the requests that it receives.
 */
const SUITS_LIBRARY_PER_MILLE = 650;

/** Share of seeds whose links have a limited bandwidth, if no option but `moves` is given. */
const BANDWIDTH_PER_MILLE = 150;

/**
 * Share of seeds with distant regions. Seeds that use the library, have no cluster file, or whose cluster grows from
 * one replica are left out.
 */
const REGIONS_PER_MILLE = 250;

/**
 * Share of seeds whose settings come from their whole permitted ranges. Seeds with expiring values, without a cluster
 * file, or whose cluster grows from one replica are left out.
 */
const EXTREMES_PER_MILLE = 120;

/** The choices for the option `copiesMin`, the lowest replication factor, in seeds with moves and in other seeds. */
const COPIES_MIN = {
  moves: [1, 2, 2, undefined],
  others: [1, 2, ...Array<undefined>(10).fill(undefined)],
} as const;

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

/** The name of the additional strong keyspace. */
const LEDGER = "ledger";

/** A keyspace that clients use from `fromMs` on, until it is replaced by a later keyspace with the same name. */
interface DrawnKeyspace extends StepKeyspace {
  readonly fromMs: number;
}

/** Generates the scenario for a seed. */
export function drawScenario(seed: number, given: DrawOptions = {}): Scenario {
  const scenario = drawAnyKind(seed, given);
  return scenario.phases.safetyOnly
    ? scenario
    : { ...scenario, phases: { ...scenario.phases, restMs: REST_MS } };
}

function drawAnyKind(seed: number, given: DrawOptions): Scenario {
  if (given.lasting) return drawLasting(seed, given.lasting);
  if (given.shortage) return drawCrowded(seed, given.shortage);
  if (given.load) return drawLoaded(seed, given);
  if (given.lease) return drawLeased(seed, given);
  if (given.restarts) return drawRestarts(seed);
  if (given.scans) return withScans(drawWithOptions(seed, given));
  if (Object.keys(given).length > 0) return drawWithOptions(seed, given);
  if (Random.of(seed, "healthy").chance(HEALTHY_PER_MILLE)) return drawLoaded(seed, { load: "backlogs" });
  if (Random.of(seed, "has outage").chance(OUTAGE_PER_MILLE)) return drawLoaded(seed, { load: "outage" });
  if (Random.of(seed, "calm").chance(CALM_WITHOUT_FILE_PER_MILLE)) return drawCalmWithoutFile(seed);
  if (Random.of(seed, "has lease").chance(LEASE_PER_MILLE)) return drawLeased(seed, { lease: true });
  if (Random.of(seed, "has calm moves").chance(CALM_MOVES_PER_MILLE)) return withScans(drawCalmMoves(seed));
  if (Random.of(seed, "has fail fast").chance(FAIL_FAST_PER_MILLE)) {
    return drawLoaded(seed, { load: "fail_fast" });
  }
  if (Random.of(seed, "has lasting fault").chance(LASTING_PER_MILLE)) return drawLasting(seed);
  if (Random.of(seed, "is crowded").chance(CROWDED_PER_MILLE)) return drawCrowded(seed);
  if (Random.of(seed, "has restarts").chance(RESTARTS_PER_MILLE)) return drawRestarts(seed);
  if (Random.of(seed, "has only hints").chance(ONLY_HINTS_PER_MILLE)) return drawOnlyHints(seed);
  const scenario = withSomeKillsClean(drawWithOptions(seed, {}, { stepFactor: stepFactorOf(seed) }));
  const isBusy = scenario.clients.library && Random.of(seed, "busy").chance(BUSY_PER_MILLE);
  return isBusy ? withBusyProgram(scenario) : withScans(withPieces(scenario));
}

/**
 * The factor for the number of steps in a seed that gets no special kind of scenario. One seed in eight gets four
 * times as many steps, because a denser run checks more requests for the same CPU time. The factor is computed from
 * the seed's number instead of being drawn, so that the scenarios of all other seeds stay the same.
 */
function stepFactorOf(seed: number): number {
  return seed % 8 === 5 ? 4 : 1;
}

function drawLoaded(seed: number, given: DrawOptions): Scenario {
  const scenario = drawWithOptions(seed, { ...given, library: true, faults: [] });
  if (given.load === "fail_fast") return withFailFast(scenario);
  return given.load === "outage"
    ? withOutage(scenario)
    : withSlowWatcher(withOverwrites(withUpdates(withBacklogs(scenario))));
}

function drawCalmMoves(seed: number): Scenario {
  return withCalmMoves(
    drawWithOptions(seed, { library: true, faults: [], sessions: false, mode: "eventual" }),
  );
}

function drawOnlyHints(seed: number): Scenario {
  const scenario = drawWithOptions(seed, {
    mode: "eventual",
    antiEntropy: false,
    hintedHandoff: true,
    faults: ["partition", "kill"],
  });
  const steps = scenario.steps.map((step) => step.op === "put" ? { ...step, ttlMs: LONG_TTL_MS } : step);
  return { ...scenario, steps };
}

function drawRestarts(seed: number): Scenario {
  return withRestarts(
    drawWithOptions(seed, { library: true, faults: [], sessions: false, mode: "eventual" }),
  );
}

function drawLeased(seed: number, given: DrawOptions): Scenario {
  return withLeaseFaults(drawWithOptions(seed, { mode: "strong", ...given }));
}

/**
 * Generates a fault-free scenario for a cluster without a cluster file, as in a course project
 * (`manual/course.md`): requests are at `ONE`, and the replicas take turns to coordinate them.
 */
export function drawCalmWithoutFile(seed: number): Scenario {
  const sessions = Random.of(seed, "sessions").chance(SESSIONS_PER_MILLE);
  const options = {
    withoutFile: true,
    faults: [],
    coordination: "spread",
    siblings: false,
    copiesMin: 2,
  } as const;
  const scenario = drawWithOptions(seed, { ...options, sessions });
  return {
    ...scenario,
    phases: { ...scenario.phases, healthy: true },
    network: { ...scenario.network, lossPerMille: 0, stragglerPerMille: 0 },
    clocks: [],
  };
}

function drawWithOptions(seed: number, given: DrawOptions, { stepFactor = 1 } = {}): Scenario {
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
  const isPlain = isOpen && !withoutFile && !hasFounder;
  const options = {
    extremes: isPlain && !hasExpiry && Random.of(seed, "extremes").chance(EXTREMES_PER_MILLE),
    copiesMin: isPlain && !regions
      ? Random.of(seed, "copies min").pick(COPIES_MIN[moves ? "moves" : "others"])
      : undefined,
    ...withoutFile && WITHOUT_FILE,
    ...hasFounder && FOUNDER,
    ...given,
    moves,
    withoutFile,
    library,
    regions,
    expiry: hasExpiry,
  };
  const unlimited = drawWithoutExpiry(seed, options, stepFactor);
  const near = isOpen ? withWander(withBandwidth(unlimited)) : unlimited;
  const plain = regions ? withRegions(near) : near;
  if (hasFounder) return withFounder(plain);
  const stepped = hasExpiry || given.faults ? plain : withClockSteps(plain);
  const scenario = library ? withPrograms(moves || given.faults ? stepped : withSickness(stepped)) : stepped;
  if (library && isOpen && !moves) return withCounters(scenario);
  if (!hasExpiry) return scenario;
  const expiring = withExpiry(scenario, options.faults ?? DRAWN_FAULTS);
  const hasLocks = given.locks ?? (Object.keys(given).length === 0);
  return hasLocks ? withLocks(expiring) : expiring;
}

function withBandwidth(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "bandwidth");
  if (!random.chance(BANDWIDTH_PER_MILLE)) return scenario;
  const bytesPerSecond = random.pick([250_000, 1_000_000, 10_000_000]);
  return { ...scenario, network: { ...scenario.network, bytesPerSecond } };
}

function drawWithoutExpiry(seed: number, options: DrawOptions, stepFactor: number): Scenario {
  const random = Random.of(seed, "scenario");
  const sessions = options.sessions ?? Random.of(seed, "sessions").chance(SESSIONS_PER_MILLE);
  const { cluster, keyspaces, ...drawn } = drawCluster(seed, options);
  const { changes } = drawn;
  const configs = configsOf({ cluster, changes });
  const names = Array.from({ length: cluster.replicas + cluster.spares }, (_, index) => replicaName(index));
  // Draw no faults that lose data if keys may have very few copies: a single copy, or a Raft group of two, does
  // not survive the loss of a disk.
  const mayLose = options.copiesMin !== 1;
  const kinds = DRAWN_FAULTS.filter((kind) =>
    random.chance(400) && !(options.moves && kind === "reconfigure") &&
    (mayLose || kind !== "wipe" && kind !== "rot")
  );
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
    const fault = [...drawn.faults, ...faults].find((each) => each.change === change);
    return change === 0 ? 0 : (fault?.atMs ?? Infinity) + (options.moves ? 200 : 4000);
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
  const many = siblings || name === LEDGER ? [] : moves ? [60, 60, 60, 250, 250, 250] : [60, 250];
  const keys = Array.from(
    { length: random.pick([1, 2, 4, 8, ...many]) },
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
  return { syncFirstMs: 1, syncLastMs: 3, shortWritesPerMille: random.pick([0, 0, 100]) };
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
