/**
 * Shows the internals of a running cluster, such as its ring, gossip and Merkle trees, as tables for `client show` and
 * the dashboard.
 * @module
 */
import { counted } from "../base/counted.ts";
import { fail, ok, type Result } from "../base/failure.ts";
import { type ClusterConfig, placeText } from "../config/cluster.ts";
import { type Keyspace, keyspacesOf } from "../placement/keyspace.ts";
import type { Failure } from "../protocol/failure.ts";
import type { RepairedPeer, Reply } from "../protocol/reply.ts";
import type { Request } from "../protocol/request.ts";
import { isLimited, lacksMonitor } from "../protocol/rights.ts";
import type { Status } from "../protocol/status.ts";
import { clockTables } from "./clocks.ts";
import { logTables } from "./logs.ts";
import { bytesText } from "./machines.ts";
import { linkState } from "./pairs.ts";
import { ringTables } from "./ring.ts";
import type { Table } from "./table.ts";
import { durationText, momentText } from "./time.ts";

export const MECHANISMS = [
  "ring",
  "gossip",
  "clocks",
  "merkle",
  "raft",
  "storage",
  "events",
  "config",
] as const;

/** What to show, and the cluster that has it. */
export interface Subject {
  readonly config: ClusterConfig;
  readonly keyspace?: string | undefined;
  readonly key?: string | undefined;
  ask(replica: string, request: Request): Promise<Result<Reply, Failure>>;
}

type Shown = Result<readonly Table[], Failure>;

export async function show(mechanism: typeof MECHANISMS[number], subject: Subject): Promise<Shown> {
  const { config, keyspace: name = config.defaultKeyspace, key } = subject;
  const keyspace = keyspacesOf(config).get(name);
  if (keyspace === undefined) {
    const message = `no keyspace ${JSON.stringify(name)}; known: ${[...config.keyspaces.keys()].join(", ")}`;
    return fail({ code: "unknown_keyspace", message });
  }
  if (mechanism === "ring") return ok(ringTables(keyspace, config.members.map(({ id }) => id)));
  if (mechanism === "config") return ok(configTables(config));
  if (mechanism === "merkle") return await merkle(subject, keyspace);
  if (mechanism === "raft") return await raft(subject, keyspace);
  if (mechanism === "clocks") {
    if (key === undefined) return fail({ code: "malformed_request", message: "clocks needs a key" });
    return await fromAll(subject, { op: "inspect", keyspace: name, keys: [key], clocks: true }, (replies) => {
      const copies = replies.flatMap((reply) =>
        reply.kind === "held" ? [{ id: reply.replica, versions: reply.entries[0]?.versions ?? [] }] : []
      );
      return clockTables(copies, keyspace.config, config.settings);
    });
  }
  const tableOf = { gossip: gossipTable, storage: storageTable, events: eventTable }[mechanism];
  return await fromAll(subject, { op: "status" }, (replies) => [
    tableOf(replies.flatMap((reply) => reply.kind === "status" ? [reply.status] : [])),
  ]);
}

function raft({ config, ask }: Subject, keyspace: Keyspace): Shown | Promise<Shown> {
  const ids = config.members.map(({ id }) => id).filter((id) => keyspace.isHeldBy(id));
  if (keyspace.config.mode === "strong") return logTables(ids, keyspace.name, ask);
  const strong = [...config.keyspaces.values()].filter(({ mode }) => mode === "strong").map(({ name }) =>
    name
  );
  const message = `"${keyspace.name}" is an eventual keyspace, which has no Raft log; ` +
    `strong keyspaces: ${strong.join(", ") || "none"}`;
  return fail({ code: "malformed_request", message });
}

/** Asks all members at once. Fails if none answers, and otherwise names those that do not. */
async function fromAll(
  { config, ask }: Subject,
  request: Request,
  tablesOf: (replies: Reply[]) => Table[],
): Promise<Shown> {
  const answers = await Promise.all(
    config.members.map(async ({ id }) => ({ id, result: await ask(id, request) })),
  );
  const silent = answers.flatMap(({ id, result }) => result.ok ? [] : [{ id, failure: result.failure }]);
  if (silent.length === answers.length) return fail(silent[0]!.failure);
  const replies = answers.flatMap(({ result }) => result.ok ? [result.value] : []);
  if (replies.some((reply) => reply.kind === "status" && isLimited(reply.status))) {
    return fail(lacksMonitor("showing the state of replicas"));
  }
  const tables = tablesOf(replies);
  const notes = silent.map(({ id, failure }) => `${id} did not answer: ${failure.message}`);
  return ok(notes.length === 0 ? tables : [...tables, { rows: [], notes }]);
}

function gossipTable(statuses: readonly Status[]): Table {
  const rows = statuses.flatMap(({ id, peers }) =>
    peers.map(({ gossip, heard_ms_ago, ...peer }) => [
      id,
      peer.id,
      linkState(peer),
      gossip === undefined ? "-" : String(gossip.count),
      gossip === undefined ? "-" : durationText(gossip.age_ms),
      heard_ms_ago === undefined ? "never" : `${durationText(heard_ms_ago)} ago`,
    ])
  );
  const note = statuses.some(({ peers }) => peers.some(({ gossip }) => gossip))
    ? "A count that is younger than the last direct message has come through other members."
    : "Gossip begins at five replicas. Fewer send their heartbeats directly.";
  return {
    rows: [["on", "member", "state", "heartbeat count", "its age", "heard directly"], ...rows],
    notes: [note],
  };
}

function storageTable(statuses: readonly Status[]): Table {
  const rows = statuses.flatMap(({ id, machine, storage, counters }) =>
    storage === undefined ? [] : [
      [
        id,
        "write-ahead log",
        bytesText(counters.logged_bytes),
        `since the start; ${counted(counters.syncs ?? 0, "sync")}, ${
          counted(machine?.segments ?? 0, "file")
        }`,
      ],
      [
        id,
        "memtable",
        bytesText(storage.memtable_bytes),
        `becomes an SSTable at ${bytesText(storage.memtable_bytes_max)}`,
      ],
      ...storage.levels.flatMap(({ tables, bytes }, level) =>
        tables === 0 ? [] : [[id, `level ${level}`, bytesText(bytes), counted(tables, "SSTable")]]
      ),
    ]
  );
  const note = "A write goes to the log and the memtable. Compactions merge SSTables into higher levels.";
  return { rows: [["on", "part", "size", "details"], ...rows], notes: [note] };
}

function eventTable(statuses: readonly Status[]): Table {
  const rows = statuses.flatMap(({ id, events = [] }) => events.map((event) => ({ id, ...event })))
    .sort((a, b) => b.wall_ms - a.wall_ms).map((
      { id, wall_ms, text },
    ) => [momentText(wall_ms, Date.now()), id, text]);
  return {
    rows: [["time", "on", "event"], ...rows],
    notes: ["The newest come first. A replica forgets them when it stops."],
  };
}

function configTables({ members, keyspaces, content }: ClusterConfig): Table[] {
  const kinds = Array.from(keyspaces.values(), (each) => [
    each.name,
    each.keys,
    each.siblings ? "siblings" : each.mode,
    each.partitioner,
    String(each.replication),
    each.defaultLevel,
  ]);
  const settings = Object.entries(content.settings ?? {}).map(([name, value]) => [name, String(value)]);
  return [
    {
      rows: [
        ["replica", "address", "http"],
        ...members.map((each) => [each.id, placeText(each), each.http ? placeText(each.http) : "-"]),
      ],
    },
    { rows: [["keyspace", "keys", "mode", "partitioner", "copies", "default level"], ...kinds] },
    {
      rows: [["setting", "value"], ...settings],
      notes: ["Settings that are not listed have their defaults."],
    },
  ];
}

/** Lets one replica after the other compare its Merkle tree with those of its peers, without repairing anything. */
async function merkle({ config, ask }: Subject, keyspace: Keyspace): Promise<Shown> {
  const pairs = new Map<string, RepairedPeer>();
  let failure: Failure | undefined;
  for (const { id } of config.members) {
    // Ask for the status first. A comparison may take minutes, so a replica that does not answer would otherwise
    // hold up the command for that long.
    const status = await ask(id, { op: "status" });
    const result = status.ok
      ? await ask(id, { op: "repair", keyspace: keyspace.name, dry_run: true })
      : status;
    if (!result.ok) failure = result.failure;
    for (const peer of result.ok && result.value.kind === "repaired" ? result.value.peers : []) {
      const ids = [id, peer.id].sort().join(" ");
      if (pairs.get(ids)?.end !== "compared") pairs.set(ids, peer);
    }
  }
  if (pairs.size === 0 && failure !== undefined) return fail(failure);
  const width = Math.max(1, keyspace.cellCount / config.settings.merkleBuckets);
  const bucketOf = (cell: number): number => Math.floor(cell / width);
  const rows = [...pairs].flatMap(([ids, { end, reason = "", cells = [], keys, differing }]) => {
    if (end !== "compared") return [[ids, "not compared", reason]];
    if (differing === 0) return [[ids, "none", ""]];
    const found = cells.map(({ begin, end }) => {
      const first = bucketOf(begin);
      const last = bucketOf(end - 1);
      const inside = keys.filter(({ key }) => {
        const parsed = keyspace.parseKey(key);
        return parsed.ok && keyspace.cellOf(parsed.value) >= begin && keyspace.cellOf(parsed.value) < end;
      });
      return [
        ids,
        first === last ? String(first) : `${first} to ${last}`,
        inside.map(({ key }) => JSON.stringify(key)).join(" "),
      ];
    });
    return differing > keys.length || found.length === 0
      ? [...found, [ids, "…", `${differing} keys in all`]]
      : found;
  });
  const note =
    `${keyspace.name} has ${
      bucketOf(keyspace.cellCount)
    } buckets. The replicas compare the hash of all, then those of ` +
    "16 parts of each range that differs. They stop at one bucket, or at a range in which one of them has no keys.";
  return ok([{ rows: [["replicas", "buckets that differ", "keys"], ...rows], notes: [note] }]);
}
