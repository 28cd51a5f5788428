/** The flags of `deno task bench`. @module */
import { type Flags, parseArguments, UsageError } from "../../src/cli/text/arguments.ts";
import { flagLines } from "../../src/cli/text/help_text.ts";
import { EVENTUAL_LEVELS } from "../../src/protocol/level.ts";
import { WATCH_MS_DEFAULT } from "../../src/protocol/limits.ts";
import { binaryUnderTest } from "../../tests/harness/processes.ts";
import { type Operation, operationName } from "./dialects.ts";
import { WORKLOADS } from "./load_command.ts";

/** The options of a measurement. `--help` describes their flags. */
export type BenchOptions = Readonly<ReturnType<typeof parseBenchOptions>>;

const FLAGS: Flags = {
  peer: {
    value: "NAME",
    help: "compare with three servers of redis, etcd or nats; plain: compare TLS with no TLS",
  },
  library: {
    help: "use the client libraries on Node, but etcd's for Go; without --peer, compare with Redis and etcd",
  },
  ops: { value: "OP,OP", help: "put or get, with or without a level, or mix; default: put-TWO,get-ONE,mix" },
  clients: { value: "N,N", help: "number of clients, one run per number; default: 1,16,64,256 (--http: 64)" },
  "value-bytes": { value: "N,N", help: "length of the values; default: 128" },
  keys: { value: "N", help: "number of keys, chosen at random; default: 10000" },
  connections: { value: "M", help: "connections that the clients share; default: one per client" },
  coordinator: {
    value: "ID",
    help:
      "send requests to this replica, or to `all` in turn; default: the leader if there is no level, otherwise `all`",
  },
  seconds: { value: "S", help: "duration of one run, in whole seconds or 0.1 to 0.9; default: 3" },
  rounds: { value: "N", help: "number of times to repeat each run; default: 5" },
  generators: { value: "N", help: "processes that generate load; default: 1" },
  binary: { value: "FILE", help: "run this compiled quartet, such as dist/quartet, instead of the sources" },
  syncs: { help: "also count syncs with strace, in short runs after the rounds" },
  save: { value: "NAME", help: "save the results in scripts/bench/results/NAME.json, and renew the pages" },
  table: { value: "NAME", help: "only print saved results as a Markdown table" },
  fill: { value: "COUNT", help: "only send COUNT puts, and check disk usage, memory and restart time" },
  start: { help: "only measure how long a replica takes to start on an empty directory" },
  http: { help: "only compare puts at ONE over HTTP (using wrk and ab) with the wire protocol" },
  engine: { help: "only compare the storage engine with LevelDB; default: 200000 entries of 100 bytes" },
  scans: {
    value: "DIR",
    help:
      "only measure scans, count and backup, beside Redis and the checkout in DIR (. for none); defaults as for --engine",
  },
  stalls: {
    help: "only measure for how long bulk work keeps a replica from answering; default: 100000 keys",
  },
  ycsb: { value: "W,W", help: "only run these workloads of YCSB: A to F, U (uniform gets), or all" },
  lease: { help: "give the strong keyspace a leader lease; not with --ycsb" },
  strong: { help: "with --ycsb: use the strong keyspace" },
  checkout: { value: "DIR", help: "with --ycsb: also compare with the checkout in DIR" },
  replicas: { value: "N", help: "with --ycsb: replicas that share the three copies; default: 3" },
  grow: { help: "only load a million records, then restart a replica, and refill it under load" },
  latency: {
    help: "only measure calls at a fixed rate, a watch, and the loss of the leader, beside etcd and NATS",
  },
  watches: { value: "COUNT", help: "only measure what COUNT watches of one program cost, beside etcd" },
  features: {
    help:
      "only time batches, a count, folders, a lock and a range delete, beside etcd; default: 300000 keys of 8 bytes",
  },
  queue: { help: "only time adding and finishing --keys jobs, beside a work queue of NATS JetStream" },
  sick: { help: "only measure the library while one of three replicas is sick, beside etcd" },
  overload: { help: "only offer three replicas twice their capacity, by default for 30 seconds" },
  endurance: {
    value: "MINUTES",
    help: "only run a steady, mixed load, and sample memory, descriptors, disk and CPU time",
  },
  json: { help: "print one JSON object" },
  help: { help: "show this text", short: "h" },
};

const MODES = [
  "help",
  "fill",
  "start",
  "http",
  "engine",
  "scans",
  "latency",
  "watches",
  "features",
  "queue",
  "sick",
  "overload",
  "ycsb",
  "grow",
  "stalls",
  "endurance",
] as const;

/** The modes that have their own defaults for `--value-bytes` and `--keys`. */
const VALUE_BYTES: Readonly<Record<string, number>> = {
  ycsb: 1000,
  grow: 1000,
  latency: 1000,
  engine: 100,
  scans: 100,
  features: 8,
};
const KEY_COUNTS: Readonly<Record<string, number>> = {
  grow: 1_000_000,
  ycsb: 100_000,
  stalls: 100_000,
  features: 300_000,
  engine: 200_000,
  scans: 200_000,
};

const OPERATIONS: readonly Operation[] = [
  { op: "mix", level: "ONE" },
  ...[undefined, ...EVENTUAL_LEVELS].map((level) => ({ op: "put", level } as const)),
  ...[undefined, ...EVENTUAL_LEVELS].map((level) => ({ op: "get", level } as const)),
];

/** Parses the command line. Throws `UsageError`. */
export const parseBenchOptions = (args: readonly string[]) => {
  const { words, flags } = parseArguments(args, FLAGS);
  if (words.length > 0) throw new UsageError(`bench takes only flags, not "${words[0]}"`);
  const [mode = "load", other] = MODES.filter((name) => flags.has(name));
  if (other !== undefined && mode !== "help") {
    throw new UsageError(`--${mode} and --${other} cannot be combined; use only one of them`);
  }
  const valueOf = (name: string, allowed: string, test: (part: string) => boolean): string | undefined => {
    const text = flags.get(name);
    const isList = FLAGS[name]!.value!.includes(",");
    if (text === undefined || (isList ? text.split(",") : [text]).every(test)) return text;
    throw new UsageError(`--${name} ${text}: allowed: ${allowed}`);
  };
  const choice = <Name extends string>(name: string, allowed: readonly Name[]): Name | undefined =>
    valueOf(name, allowed.join(", "), (text) => allowed.some((each) => each === text)) as Name | undefined;
  const fileName = (name: string): string | undefined =>
    valueOf(name, "1 to 64 letters, digits, _ . and -", (text) => /^[A-Za-z0-9][\w.-]{0,63}$/.test(text));
  const integers = (name: string, fallback: string, max: number): number[] => {
    const isAllowed = (text: string): boolean => /^0*[1-9]\d{0,9}$/.test(text) && Number(text) <= max;
    return (valueOf(name, `1 to ${max}`, isAllowed) ?? fallback).split(",").map(Number);
  };
  const integer = (name: string, fallback: number, max: number): number =>
    integers(name, `${fallback}`, max)[0]!;
  const operations = OPERATIONS.filter(({ op }) => op === "put" || mode !== "fill");
  const operationOf = (name: string): Operation | undefined =>
    operations.find((each) => operationName(each).toLowerCase() === name.toLowerCase());
  const peer = choice("peer", ["redis", "etcd", "nats", "plain"]);
  const operationNames =
    valueOf("ops", operations.map(operationName).join(", "), (name) => operationOf(name) !== undefined) ??
      (mode === "fill"
        ? "put-TWO"
        : peer === "etcd"
        ? "put,get"
        : `put-TWO,get-ONE${flags.has("library") ? "" : ",mix"}`);
  if (peer === "redis" && flags.has("connections")) {
    // Why: Redis answers in order, and WAIT blocks a connection.
    throw new UsageError("--connections with --peer redis: with Redis, each client needs its own connection");
  }
  const isLibrary = flags.has("library");
  if (peer === "plain" && !isLibrary) throw new UsageError("--peer plain needs --library, which speaks TLS");
  if (peer === "nats" && !isLibrary) {
    throw new UsageError("--peer nats needs --library, which has its client");
  }
  const fixed = ["peer", "ops", "clients", "connections", "coordinator", "generators", "syncs", "lease"].find(
    (name) => flags.has(name),
  );
  if (["latency", "watches", "features", "queue"].includes(mode) && fixed !== undefined) {
    throw new UsageError(`--${mode} and --${fixed} cannot be combined`);
  }
  const takesLibrary = mode === "help" || mode === "features";
  const excluded = [...takesLibrary ? [] : [mode], "connections"].find((name) =>
    isLibrary && flags.has(name)
  );
  if (excluded !== undefined) throw new UsageError(`--library and --${excluded} cannot be combined`);
  const stray = ["strong", "checkout", "replicas"].find((name) => flags.has(name));
  if (stray !== undefined && mode !== "ycsb" && mode !== "help") {
    throw new UsageError(`--${stray} needs --ycsb`);
  }
  const hasRecords = mode === "ycsb" || mode === "grow";
  const unused = ["ops", "connections", "coordinator", "generators", "binary", "syncs", "lease"].find((
    name,
  ) => flags.has(name));
  if (hasRecords && unused !== undefined) {
    throw new UsageError(`--${mode} and --${unused} cannot be combined`);
  }
  const letters = Object.keys(WORKLOADS) as (keyof typeof WORKLOADS)[];
  const chosen =
    valueOf("ycsb", "A to F, U, all", (name) => ["all", ...letters].includes(name))?.split(",") ?? [];
  // Only whole seconds with --http. Why: wrk and ab accept no others.
  const isFraction = mode !== "http" && /^0\.[1-9]$/.test(flags.get("seconds") ?? "");
  const secondsDefault = mode === "overload" ? 30 : mode === "watches" ? WATCH_MS_DEFAULT / 1000 : 3;
  const replicaIds = peer === undefined ? ["r1", "r2", "r3", "r4"] : ["r1", "r2", "r3"];
  return {
    mode,
    peer,
    isLibrary,
    replicaCount: hasRecords
      ? Number(valueOf("replicas", "3 to 9", (text) => /^[3-9]$/.test(text)) ?? 3)
      : replicaIds.length,
    workloads: letters.filter((letter) => chosen.includes(letter) || chosen.includes("all")),
    isStrong: flags.has("strong"),
    hasLease: flags.has("lease"),
    operations: operationNames.split(",").map((name) => operationOf(name)!),
    clientCounts: integers(
      "clients",
      mode === "http" || hasRecords ? "64" : isLibrary ? "1,64,1024" : "1,16,64,256",
      4000,
    ),
    /** If undefined, there is one connection for every `clientsPerConnection` clients. */
    connectionCount: flags.has("connections") ? integer("connections", 1, 4000) : isLibrary ? 1 : undefined,
    // With etcd, 64 clients share a connection. Why: a put costs etcd half the CPU time when its clients
    // share few connections.
    clientsPerConnection: peer === "etcd" ? 64 : 1,
    seconds: isFraction ? Number(flags.get("seconds")) : integer("seconds", secondsDefault, 3600),
    rounds: integer("rounds", 5, 1000),
    valueSizes: integers("value-bytes", `${VALUE_BYTES[mode] ?? 128}`, 1024 * 1024),
    keyCount: integer("keys", KEY_COUNTS[mode] ?? 10_000, 1_000_000),
    generatorCount: integer("generators", 1, 64),
    /** A replica id, or `all` for round-robin. If undefined, `coordinatorOf` chooses the coordinator. */
    coordinator: choice("coordinator", [...replicaIds, "all"]),
    binary: flags.get("binary") ?? binaryUnderTest(),
    checkout: flags.get("scans") ?? flags.get("checkout"),
    fillCount: integer("fill", 5_000_000, 1_000_000_000),
    watchCount: integer("watches", 10_000, 30_000),
    minutes: /^0\.[1-9]$/.test(flags.get("endurance") ?? "")
      ? Number(flags.get("endurance"))
      : integer("endurance", 90, 100_000),
    isSyncCounted: flags.has("syncs"),
    isJson: flags.has("json"),
    saveName: fileName("save"),
    tableName: fileName("table"),
  };
};

/** The coordinator of an operation: the id of a replica, `leader`, or `all` for each in turn or the library's choice. */
export function coordinatorOf({ level }: Operation, { coordinator, isLibrary }: BenchOptions): string {
  return coordinator ?? (level === undefined && !isLibrary ? "leader" : "all");
}

/** The text of `--help`. */
export const HELP = `deno task bench [flags]: measures a cluster that it starts on this machine

${flagLines(FLAGS).join("\n")}

Each client sends its next request after the answer to the previous one. put-TWO is a put at level TWO. put and get
without a level are linearizable; they go to the leader, or to --coordinator. mix has nine gets at ONE for each put at TWO.

With --peer there are three replicas instead of four, both stores run in each round, and ratio is quartet ÷ peer. With
etcd the defaults are --ops put,get and one connection per 64 clients.

With --library a client is one call in flight, and the defaults are 1, 64 and 1024. quartet's library gets all
addresses, and chooses its coordinator. The first run downloads the peers' clients with npm.
Without --peer, --save NAME writes NAME-redis and NAME-etcd.

--ycsb and --grow use the library too, with 64 calls in flight and values of 1000 bytes. --ycsb loads 100000 keys.
--latency uses the libraries on Node, and values of 1000 bytes. The peers' servers are taken from PATH.
--watches uses the libraries too. Its runs last 10 seconds by default, because an idle watch asks again that often.

ops/s and ratio are medians of the rounds, with the minimum and maximum in brackets. scripts/bench/README.md
explains the columns. Progress goes to stderr.

  deno task bench --ycsb all --peer redis
  deno task bench --ycsb C --keys 30000 --seconds 1
  deno task bench --ops put-TWO --clients 64
  deno task bench --peer redis
  deno task bench --peer etcd --syncs
  deno task bench --library
  deno task bench --library --peer plain
  deno task bench --latency --rounds 1
  deno task bench --watches 1000 --rounds 1
  deno task bench --fill 5000000
  deno task bench --start --binary dist/quartet`;
