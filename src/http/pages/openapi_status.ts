/** The schema of the status of a replica in the OpenAPI document. @module */
import type {
  GroupStatus,
  MachineStatus,
  PeerStatus,
  RequestStatus,
  Status,
  StorageStatus,
  TombstoneStatus,
} from "../../protocol/reply.ts";
import { type JsonObject, object, type SchemasOf } from "./openapi_fields.ts";

const text = { type: "string" };
const count = { type: "integer", minimum: 0 };
const number = { type: "number" };
const boolean = { type: "boolean" };
const replicaIds = { type: "array", items: text };

/** Active faults, as in the status and in the responses about faults. */
export const FAULTS: JsonObject = {
  type: "array",
  items: { type: "object" },
  description: "active faults, each with its `kind` and `left_ms`, the remaining time",
};

const MACHINE: SchemasOf<MachineStatus> = {
  memory_bytes: { ...count, description: "memory of the process" },
  heap_bytes: count,
  data_bytes: { ...count, description: "size of the data directory" },
  segments: { ...count, description: "number of WAL segments" },
  "disk_bytes?": { ...count, description: "size of the file system" },
  "disk_free_bytes?": count,
  "memory_limit_bytes?": count,
  "heap_limit_bytes?": count,
};

const STORAGE: SchemasOf<StorageStatus> = {
  levels: {
    type: "array",
    items: object({ tables: count, bytes: count }),
    description: "level 0 has the newest tables",
  },
  "entry_bytes_max?": { ...count, description: "size of the largest key with its value" },
  memory_bytes: { ...count, description: "memory of the newest entries and of caches" },
  debt_bytes: { ...count, description: "bytes that compactions have to write until no compaction is due" },
  stalled: { ...boolean, description: "whether writes are waiting for a flush or a compaction" },
  flushes: { ...count, description: "memtable flushes since startup" },
  compactions: count,
  stalls: { ...count, description: "how often writes had to wait" },
  written_bytes: count,
  "write_amplification?": { ...number, description: "total bytes written per byte of the WAL" },
  "space_amplification?": { ...number, description: "size of all tables ÷ size of the last level" },
};

const PEER: SchemasOf<PeerStatus> = {
  id: text,
  address: text,
  alive: boolean,
  "changed_ms_ago?": { ...number, description: "time since `alive` last changed" },
  "reached_by?": {
    ...replicaIds,
    description: "live replicas that can reach the peer if this replica cannot",
  },
  "heard_ms_ago?": { ...number, description: "time since bytes last arrived from the peer" },
  "clock_offset_ms?": { ...number, description: "the clock of the peer minus the clock of this replica" },
  recovering: boolean,
  hints: { ...count, description: "number of hints for the peer on this replica" },
  hint_bytes: count,
  "agreed_ms_ago?": {
    ...number,
    description: "time since the start of the last anti-entropy pass that left both replicas in sync",
  },
  "differed?": { ...count, description: "the number of keys that differed in the last complete comparison" },
  "compared?": {
    enum: ["some", "none"],
    description: "the keyspaces that anti-entropy compares; absent if all keyspaces are compared",
  },
  "complete_told?": {
    ...count,
    description: "the peer has all writes that this replica coordinated up to this stamp",
  },
  "complete_heard?": {
    ...count,
    description: "this replica has all writes that the peer coordinated up to this stamp",
  },
  "repair?": {
    ...object({ keyspace: text, moved: count, left: count }),
    description: "a comparison in progress",
  },
};

const TOMBSTONES: SchemasOf<TombstoneStatus> = {
  keyspace: text,
  held: { ...count, description: "number of keys with a tombstone" },
  collected: { ...count, description: "number of tombstones removed since the start" },
  "proven_wall_ms?": { ...number, description: "all copies have all writes from before this time" },
  held_back_by: {
    ...replicaIds,
    description: "replicas that must be live and complete before more tombstones are removed",
  },
};

const GROUP: SchemasOf<GroupStatus> = {
  keyspace: text,
  role: { enum: ["outside", "follower", "pre_candidate", "candidate", "leader"] },
  voter: boolean,
  "leader?": text,
  term: count,
  commit: { ...count, description: "index of the last committed entry" },
  applied: count,
  last: { ...count, description: "index of the last stored entry" },
  log: { ...count, description: "number of entries in the log" },
  members: {
    type: "array",
    items: object({
      id: text,
      "learner?": { const: true, description: "the member has no vote yet" },
      "match?": { ...count, description: "on the leader: index of the last entry on the disk of the member" },
      "heard_ms_ago?": number,
    }),
  },
  "elected?": {
    ...object({ leader: text, term: count, ms_ago: number, "cause?": text }),
    description: "the last election",
  },
  "waits_for?": { ...replicaIds, description: "replicas that must be up before the group can start" },
};

const REQUESTS: SchemasOf<RequestStatus> = {
  keyspace: text,
  ok: { ...count, description: "requests that were answered, also with `not_found` or `conflict`" },
  failed: count,
  times: {
    type: "array",
    items: count,
    description: "the number of requests in each bucket of `request_time_bounds_ms` in `/v1/cluster`",
  },
};

/** The status of a replica. */
export const STATUS: SchemasOf<Status> = {
  id: text,
  cluster: text,
  epoch: { ...text, description: "identifies the data directory" },
  version: { ...text, description: "the version of the program" },
  "commit?": { ...text, description: "the commit of the program, with + if its files differed from it" },
  "reason?": { ...text, description: "why the replica does not count or vote, and what to do" },
  ready: { ...boolean, description: "whether the replica has read its data directory and serves requests" },
  recovering: {
    ...boolean,
    description: "whether the replica may lack data; then its answers do not count towards any level",
  },
  disk_full: { ...boolean, description: "whether the replica refuses writes until there is space" },
  uptime_ms: number,
  "wall_ms?": { ...number, description: "the clock of the replica" },
  "digest?": {
    type: "object",
    additionalProperties: text,
    description: "the part of the configuration that must be equal on all replicas",
  },
  "machine?": object(MACHINE),
  "security?": object({
    tls: { ...text, description: "off, preferred or required" },
    plain: { ...number, description: "incoming connections without TLS" },
    "problem?": { ...text, description: "why the replica has no usable certificate" },
    "old_secret?": {
      type: "array",
      items: text,
      description: "the peers and hosts that still use the old secret",
    },
  }),
  "storage?": { ...object(STORAGE), description: "the storage engine" },
  "warnings?": {
    type: "array",
    items: object({ name: text, text }),
    description: "problems that need an operator",
  },
  "faults?": FAULTS,
  peers: { type: "array", items: object(PEER), description: "the other replicas" },
  "tombstones?": {
    type: "array",
    items: object(TOMBSTONES),
    description: "the removal of tombstones, by keyspace",
  },
  "groups?": {
    type: "array",
    items: object(GROUP),
    description: "the Raft groups of strong keyspaces",
  },
  "requests?": {
    type: "array",
    items: object(REQUESTS),
    description: "client requests since the start, by keyspace",
  },
  counters: { type: "object", additionalProperties: number, description: "counts since the start, by name" },
};
