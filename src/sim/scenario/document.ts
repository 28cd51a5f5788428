/**
 * Converts a scenario to and from a document: the object in a TOML file, with fields in snake case and
 * without default values. The conversion does not read or write files.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import { plainWord } from "../../base/typed_text.ts";
import {
  type FieldKind,
  KEY,
  LineFields,
  NAME,
  NAMES,
  oneOf,
  TEXT,
} from "../../checker/history/line_fields.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import { type Level, LEVELS, parseLevel } from "../../protocol/level.ts";
import { type Load, loadSteps } from "../clients/load.ts";
import { MOMENTS } from "../faults/moments.ts";
import { isRole, ROLES } from "../faults/roles.ts";
import {
  type Backlog,
  type ClientProfile,
  type ClockProfile,
  type ClusterPlan,
  configOf,
  configsOf,
  DEFAULT_GOALS,
  type DiskProfile,
  type Fault,
  FAULT_KINDS,
  type Goals,
  LEASES,
  type NetworkProfile,
  NO_FAULT,
  type Phases,
  replicaName,
  type Scenario,
  type Stream,
} from "./scenario.ts";
import { completeSteps, type WrittenStep } from "./step_defaults.ts";

/** A scenario whose steps do not have the defaults of their keyspaces filled in yet. */
type Draft = Omit<Scenario, "steps"> & { readonly steps: readonly WrittenStep[] };

/** A table in a document. */
type Table = Readonly<Record<string, unknown>>;

/** The kind of each field of a table. Fields without a default are required; a default may be undefined. */
interface Shape<T> {
  readonly kinds: { readonly [K in keyof Required<T>]: FieldKind<T[K]> };
  readonly defaults: Partial<T>;
}

const NUMBER: FieldKind<number> = {
  is: (value): value is number => typeof value === "number" && Number.isFinite(value),
  allowed: "a number",
  blank: 0,
};

const DURATION: FieldKind<number> = {
  is: (value): value is number => NUMBER.is(value) && value >= 0 && value <= 3_600_000,
  allowed: "milliseconds, from 0 to 3600000",
  blank: 0,
};

const WHOLE: FieldKind<number> = {
  is: (value): value is number => Number.isSafeInteger(value) && value as number >= 0,
  allowed: "a non-negative integer",
  blank: 0,
};

const SOME: FieldKind<number> = {
  is: (value): value is number => WHOLE.is(value) && value > 0,
  allowed: "a positive integer",
  blank: 1,
};

const PER_MILLE: FieldKind<number> = {
  is: (value): value is number => WHOLE.is(value) && value <= 1000,
  allowed: "thousandths, an integer from 0 to 1000",
  blank: 0,
};

const FLAG: FieldKind<boolean> = {
  is: (value): value is boolean => typeof value === "boolean",
  allowed: "true or false",
  blank: false,
};

/** Wraps a text field so that case and surrounding whitespace are ignored. */
function plain(kind: FieldKind<string>): FieldKind<string> {
  return {
    ...kind,
    is: (value): value is string => kind.is(value) && value === plainWord(value),
    meant: (value) => typeof value === "string" ? plainWord(value) : undefined,
  };
}

/** The name of a replica, role or keyspace. */
const ID = plain(NAME);

const ID_OR_NONE = plain(TEXT);

const IDS: FieldKind<readonly string[]> = {
  ...NAMES,
  is: (value): value is readonly string[] => NAMES.is(value) && value.every(ID.is),
  meant: (value) => NAMES.is(value) ? value.map(plainWord) : undefined,
};

const LEVEL: FieldKind<Level> = { ...oneOf(LEVELS), meant: (value) => parseLevel(String(value)) };

const TABLE: FieldKind<Table> = { is: isTable, allowed: "a table", blank: {} };

const TABLES: FieldKind<readonly Table[]> = {
  is: (value): value is readonly Table[] => Array.isArray(value) && value.every(isTable),
  allowed: "an array of tables, written with double brackets",
  blank: [],
};

const PHASES: Shape<Phases> = {
  kinds: {
    faultsMs: DURATION,
    calmMs: DURATION,
    readsMs: DURATION,
    okPerMilleMin: PER_MILLE,
    safetyOnly: FLAG,
    healthy: FLAG,
    keepsCursors: FLAG,
    quietMs: SOME,
    cleansUp: FLAG,
    restMs: DURATION,
  },
  defaults: {
    faultsMs: 35_000,
    calmMs: 15_000,
    readsMs: 10_000,
    okPerMilleMin: 0,
    ...absent("safetyOnly", "healthy", "keepsCursors", "quietMs", "cleansUp", "restMs"),
  },
};

const CLUSTER: Shape<ClusterPlan> = {
  kinds: {
    replicas: WHOLE,
    spares: WHOLE,
    withoutFile: FLAG,
    oldFormat: FLAG,
    upgradeMs: DURATION,
    memoryBytes: SOME,
    keyspace: TABLE,
    settings: TABLE,
  },
  defaults: {
    replicas: 4,
    spares: 0,
    withoutFile: false,
    oldFormat: undefined,
    upgradeMs: undefined,
    memoryBytes: undefined,
    keyspace: { main: {} },
    settings: {},
  },
};

const NETWORK: Shape<NetworkProfile> = {
  kinds: {
    sites: NAMES,
    nearMs: DURATION,
    farMs: DURATION,
    distanceMs: DURATION,
    wanderMs: DURATION,
    lossPerMille: PER_MILLE,
    duplicatePerMille: PER_MILLE,
    stragglerPerMille: PER_MILLE,
    bytesPerSecond: SOME,
  },
  defaults: {
    sites: [],
    nearMs: 2,
    farMs: 60,
    distanceMs: undefined,
    wanderMs: undefined,
    lossPerMille: 0,
    duplicatePerMille: 0,
    stragglerPerMille: 0,
    bytesPerSecond: undefined,
  },
};

/**
 * The kind of `piece_bytes` and `memtable_bytes`. It has a minimum, because the first piece of a segment must hold the
 * file's header.
 */
const PIECE_BYTES: FieldKind<number> = {
  is: (value): value is number => WHOLE.is(value) && value >= 512 && value <= 1_048_576,
  allowed: "an integer from 512 to 1048576",
  blank: 512,
};

const DISK: Shape<DiskProfile> = {
  kinds: {
    syncFirstMs: DURATION,
    syncLastMs: DURATION,
    wanderMs: DURATION,
    shortWritesPerMille: PER_MILLE,
    pieceBytes: PIECE_BYTES,
    birthTimes: FLAG,
    blockingSyncs: FLAG,
    memtableBytes: PIECE_BYTES,
  },
  defaults: {
    syncFirstMs: 1,
    syncLastMs: 3,
    wanderMs: undefined,
    shortWritesPerMille: 0,
    pieceBytes: undefined,
    birthTimes: undefined,
    blockingSyncs: undefined,
    memtableBytes: undefined,
  },
};

/** `batches` and `steers` are other names for `library`. */
const CLIENTS: Shape<ClientProfile & { readonly batches?: boolean; readonly steers?: boolean }> = {
  kinds: {
    timeoutMs: DURATION,
    backOffMs: DURATION,
    sessions: FLAG,
    library: FLAG,
    defaultLimits: FLAG,
    hasFile: FLAG,
    failFast: FLAG,
    counters: FLAG,
    scans: FLAG,
    ranges: FLAG,
    queue: FLAG,
    balancer: FLAG,
    idleMs: DURATION,
    batches: FLAG,
    steers: FLAG,
  },
  defaults: {
    timeoutMs: 3000,
    backOffMs: 0,
    sessions: false,
    ...absent(
      "library",
      "defaultLimits",
      "hasFile",
      "failFast",
      "counters",
      "scans",
      "ranges",
      "queue",
      "balancer",
      "idleMs",
      "batches",
      "steers",
    ),
  },
};

const CLOCK: Shape<ClockProfile> = {
  kinds: { replica: ID, skewMs: NUMBER, driftPpm: NUMBER },
  defaults: { skewMs: 0, driftPpm: 0 },
};

const FAULT: Shape<Fault> = {
  kinds: {
    kind: oneOf(FAULT_KINDS),
    atMs: DURATION,
    forMs: DURATION,
    replicas: IDS,
    peers: IDS,
    onAck: FLAG,
    onSync: FLAG,
    onPiece: FLAG,
    onMoment: oneOf(MOMENTS),
    delayMs: DURATION,
    skewMs: NUMBER,
    firstMs: WHOLE,
    lastMs: WHOLE,
    perMille: PER_MILLE,
    bytes: WHOLE,
    growthBytes: WHOLE,
    count: WHOLE,
    change: WHOLE,
    seed: WHOLE,
  },
  defaults: { ...NO_FAULT, onPiece: undefined, onMoment: undefined },
};

/** The fields of a step that need the library. */
const CALL_FIELDS = [
  "isConcurrent",
  "timeoutMs",
  "abortMs",
  "pauseMs",
  "busyMs",
  "omitsKeyspace",
  "watchMs",
  "awayMs",
  "watchesAll",
] as const;

const STEP: Shape<WrittenStep> = {
  kinds: {
    atMs: DURATION,
    client: WHOLE,
    op: oneOf(["put", "get", "delete"]),
    keyspace: ID,
    key: KEY,
    level: LEVEL,
    value: TEXT,
    valueChars: WHOLE,
    escaped: FLAG,
    ttlMs: WHOLE,
    isBlind: FLAG,
    trace: FLAG,
    coordinator: ID_OR_NONE,
    isConcurrent: FLAG,
    timeoutMs: DURATION,
    abortMs: DURATION,
    pauseMs: DURATION,
    busyMs: DURATION,
    omitsKeyspace: FLAG,
    watchMs: DURATION,
    awayMs: DURATION,
    watchesAll: FLAG,
  },
  defaults: {
    keyspace: "main",
    value: "",
    valueChars: 0,
    escaped: false,
    ttlMs: 0,
    isBlind: false,
    trace: false,
    coordinator: "",
    ...absent("level", ...CALL_FIELDS),
  },
};

const BACKLOG: Shape<Backlog> = {
  kinds: {
    atMs: DURATION,
    client: WHOLE,
    keyspace: ID,
    op: oneOf(["put", "increment", "transaction", "update", "overwrite", "watch"]),
    count: SOME,
    keys: SOME,
    valueChars: WHOLE,
    hasReads: FLAG,
    lease: oneOf(LEASES),
    ttlMs: DURATION,
    busyMs: DURATION,
    freezeMs: SOME,
  },
  defaults: {
    ...absent("freezeMs"),
    keys: 1,
    valueChars: 0,
    hasReads: false,
    lease: "none",
    ttlMs: 10_000,
    busyMs: 0,
  },
};

const STREAM: Shape<Stream> = {
  kinds: {
    atMs: DURATION,
    client: WHOLE,
    keyspace: ID,
    op: oneOf(["put", "get", "scan"]),
    level: LEVEL,
    everyMs: SOME,
    count: SOME,
    keys: SOME,
    valueChars: WHOLE,
    freezeFromMs: DURATION,
    freezeMs: SOME,
    runMs: DURATION,
  },
  defaults: { count: 1, keys: 1000, valueChars: 0, ...absent("freezeFromMs", "freezeMs", "runMs") },
};

/** The `[load]` table. A load is converted to steps, and not kept in the scenario. */
const LOAD: Shape<Load> = {
  kinds: {
    requests: WHOLE,
    fromMs: DURATION,
    getPerMille: PER_MILLE,
    clients: SOME,
    keys: SOME,
    keyspace: ID,
  },
  defaults: { requests: 0, fromMs: 1000, getPerMille: 200, clients: 50, keys: 10, keyspace: "main" },
};

const GOALS: Shape<Goals> = {
  kinds: {
    messagesMax: WHOLE,
    unansweredPerMilleMax: PER_MILLE,
    failedPerMilleMax: PER_MILLE,
    putMsMax: DURATION,
    forwardedPutMsMax: DURATION,
  },
  defaults: DEFAULT_GOALS,
};

/** Parses a document into a scenario. On failure, returns a description of the first problem. */
export function parseScenario(document: unknown): Result<Scenario, string> {
  const problems: string[] = [];
  const top = new LineFields(document);
  const table = <T extends object>(name: string, shape: Shape<T>): T =>
    parseTable(top.optional(name, TABLE) ?? {}, shape, `[${name}]`, problems);
  const tables = <T extends object>(name: string, shape: Shape<T>): T[] =>
    (top.optional(name, TABLES) ?? []).map((item, index) =>
      parseTable(item, shape, `[[${name}]] number ${index + 1}`, problems)
    );
  const seed = top.optional("seed", WHOLE) ?? 0;
  const phases = table("phases", PHASES);
  const { batches, steers, ...clients } = table("clients", CLIENTS);
  const backlogs = tables("backlog", BACKLOG);
  const streams = tables("stream", STREAM);
  const written = tables("step", STEP);
  const load = loadSteps(table("load", LOAD), { seed, endMs: phases.faultsMs });
  const draft: Draft = {
    name: top.required("name", TEXT),
    seed,
    phases,
    cluster: table("cluster", CLUSTER),
    changes: top.optional("change", TABLES) ?? [],
    network: table("network", NETWORK),
    disk: table("disk", DISK),
    clients: batches || steers ? { ...clients, library: true } : clients,
    clocks: tables("clock", CLOCK),
    faults: tables("fault", FAULT),
    steps: [...written, ...load],
    ...backlogs.length > 0 && { backlogs },
    ...streams.length > 0 && { streams },
    goals: table("goals", GOALS),
  };
  top.finish();
  const problem = top.problem ?? problems[0] ?? problemIn(draft);
  return problem === undefined ? ok({ ...draft, steps: completeSteps(draft, written, load) }) : fail(problem);
}

/** Converts a scenario to a document. The inverse of `parseScenario`. */
export function scenarioDocument(scenario: Scenario): Record<string, unknown> {
  const { name, seed, phases, cluster, changes, network, disk, clients, clocks, faults, steps, goals } =
    scenario;
  const lists = {
    change: changes,
    clock: clocks.map((clock) => tableOf(clock, CLOCK)),
    fault: faults.map((fault) => tableOf(fault, FAULT)),
    step: steps.map((step) => tableOf(step, STEP)),
    backlog: (scenario.backlogs ?? []).map((backlog) => tableOf(backlog, BACKLOG)),
    stream: (scenario.streams ?? []).map((stream) => tableOf(stream, STREAM)),
  };
  return {
    name,
    seed,
    phases: tableOf(phases, PHASES),
    cluster: tableOf(cluster, CLUSTER),
    network: tableOf(network, NETWORK),
    disk: tableOf(disk, DISK),
    clients: tableOf(clients, CLIENTS),
    ...(Object.keys(tableOf(goals, GOALS)).length === 0 ? {} : { goals: tableOf(goals, GOALS) }),
    ...Object.fromEntries(Object.entries(lists).filter(([, list]) => list.length > 0)),
  };
}

function parseTable<T extends object>(input: Table, shape: Shape<T>, where: string, problems: string[]): T {
  const fields = new LineFields(input);
  const values: Partial<T> = {};
  for (const name of namesOf(shape)) {
    const kind = shape.kinds[name];
    const value = name in shape.defaults
      ? fields.optional(snakeCase(name), kind) ?? shape.defaults[name]
      : fields.required(snakeCase(name), kind);
    if (value !== undefined) values[name] = value;
  }
  fields.finish();
  if (fields.problem !== undefined) problems.push(`${where}: ${fields.problem}`);
  return values as T;
}

function tableOf<T extends object>(value: T, { kinds, defaults }: Shape<T>): Record<string, unknown> {
  const table: Record<string, unknown> = {};
  for (const name of namesOf({ kinds, defaults })) {
    if (JSON.stringify(value[name]) !== JSON.stringify(defaults[name])) table[snakeCase(name)] = value[name];
  }
  return table;
}

/**
 * Validates the initial configuration, the configuration after all changes, and all references to replicas,
 * keyspaces and changes. Returns the first problem, or undefined if the scenario is valid.
 */
function problemIn(scenario: Draft): string | undefined {
  const { cluster, changes, clocks, faults, steps } = scenario;
  const config = configOf(cluster);
  if (!config.ok) return `[cluster]: ${config.failure}`;
  const listed = changes.map(({ members = [] }) => members);
  if (!listed.every(NAMES.is)) return `[[change]]: "members" must be ${NAMES.allowed}`;
  const last = configOf(cluster, changes);
  if (!last.ok) return `[[change]]: ${last.failure}`;
  const names = Array.from({ length: cluster.replicas + cluster.spares }, (_, index) => replicaName(index));
  const used = [
    ...listed.flat(),
    ...clocks.map(({ replica }) => replica),
    ...faults.flatMap(({ replicas, peers }) => [...replicas, ...peers]),
    ...steps.flatMap(({ coordinator }) => coordinator === "" ? [] : [coordinator]),
  ];
  const stranger = used.find((name) => !names.includes(name) && !isRole(name));
  if (stranger !== undefined) return `there is no replica ${stranger}; known: ${names.join(", ")}`;
  const isLed = [...last.value.keyspaces.values()].some(({ mode }) => mode === "strong");
  const roles = used.filter(isRole);
  if (roles.length > faults.flatMap(({ replicas }) => replicas.filter(isRole)).length) {
    return `only the replicas of a fault may name a role: ${ROLES.join(", ")}`;
  }
  const led = roles.find((role) => role !== "some");
  if (led !== undefined && !isLed) return `a scenario without a strong keyspace has no ${led}`;
  const declared = new Set(configsOf(scenario).flatMap(({ keyspaces }) => [...keyspaces.keys()]));
  const step = [...steps, ...scenario.backlogs ?? []].find(({ keyspace }) => !declared.has(keyspace));
  if (step) return `[[step]] or [load]: there is no keyspace ${step.keyspace}`;
  if (scenario.clients.counters && config.value.keyspaces.get("counters")?.mode !== "strong") {
    return "[clients]: counters = true needs a strong keyspace named counters";
  }
  const needsLibrary = scenario.clients.balancer || scenario.clients.defaultLimits ||
    scenario.clients.hasFile || scenario.clients.failFast || scenario.clients.counters ||
    steps.some((each) => CALL_FIELDS.some((name) => each[name]));
  if (needsLibrary && !scenario.clients.library) {
    return "[clients]: the fields for programs need library = true";
  }
  if (scenario.clients.library && (scenario.phases.quietMs !== undefined || scenario.phases.cleansUp)) {
    return "[phases]: quiet_ms and cleans_up do not work with library = true";
  }
  if (scenario.backlogs !== undefined && !(scenario.clients.library && scenario.phases.healthy)) {
    return "[[backlog]] needs library = true in [clients], and healthy = true in [phases]";
  }
  const change = faults.find((fault) => fault.change > changes.length)?.change;
  return change === undefined
    ? problemInStreams(scenario, config.value)
    : `[[fault]]: there is no change ${change}`;
}

function problemInStreams(
  { streams, clients, faults }: Draft,
  { keyspaces }: ClusterConfig,
): string | undefined {
  if (streams === undefined) return undefined;
  if (!clients.library || streams.some(({ keyspace }) => keyspaces.get(keyspace)?.keys !== "text")) {
    return "[[stream]] needs library = true in [clients], and a keyspace with text keys";
  }
  if (
    streams.some(({ freezeFromMs, freezeMs }) => (freezeFromMs === undefined) !== (freezeMs === undefined))
  ) {
    return "[[stream]]: freeze_from_ms and freeze_ms need each other";
  }
  const isOutage = faults.every(({ kind, forMs, replicas, peers }) =>
    ["kill", "pause", "partition"].includes(kind) && forMs === 0 && peers.length === 0 &&
    !replicas.some(isRole)
  );
  return isOutage
    ? undefined
    : "[[stream]] allows only the faults kill, pause and partition, without for_ms, peers or roles";
}

/** Returns the default `undefined` for each of these fields, which makes them optional in a `Shape`. */
function absent(...names: readonly string[]): Record<string, undefined> {
  return Object.fromEntries(names.map((name) => [name, undefined]));
}

function namesOf<T extends object>({ kinds }: Shape<T>): (keyof T & string)[] {
  return Object.keys(kinds) as (keyof T & string)[];
}

/** The name of a field in a document. */
export function snakeCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

function isTable(value: unknown): value is Table {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
