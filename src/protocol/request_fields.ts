/**
 * The names of the fields that clients may send. The checks for unknown fields, the library and the OpenAPI document
 * take them from here. A new field also needs its type in `request.ts`, and its parser in `transport/codec/`.
 * @module
 */
import type { ConfigRequest, Operation, Request } from "./request.ts";

/** The requests that read or write data. The others are for operators, and their unknown fields are ignored. */
export type DataOp = Exclude<
  Request["op"],
  ConfigRequest["op"] | "transfer" | "status" | "repair" | "compact" | "fault"
>;

/** The fields of every request for data. */
export const ENVELOPE_FIELDS = ["id", "op", "keyspace"] as const;

export const BRANCH_FIELDS = ["if", "then", "else"] as const;

/** The fields with which the library takes locks and leases. HTTP and files do not have them. */
export const LOCK_FIELDS = ["shortcut", "lease", "lease_stamps"] as const;

const COMMON = ["level", "session", "context", "trace"] as const;
const STAMPS = ["after_stamp", "deadline_stamp"] as const;
const RANGE = ["prefix", "after", "before", "all"] as const;
const WRITE = ["expect", "once", ...COMMON, ...STAMPS] as const;

/** The further fields of each request, in the order in which messages list them. */
export const REQUEST_FIELDS = {
  get: ["key", ...COMMON],
  put: ["key", "value", "ttl", "ttl_ms", "expires_ms", ...WRITE],
  delete: ["key", ...WRITE],
  increment: ["key", "by", "once", ...COMMON],
  delete_range: [...RANGE, "once", "level", "session", "trace"],
  txn: [...BRANCH_FIELDS, ...LOCK_FIELDS, "once", ...COMMON],
  put_many: ["entries", "level", "once", ...STAMPS],
  get_many: ["keys", "level", "versions"],
  scan: ["prefix", "after", "limit", "level", "keys_only", "reverse", "before", "watch", "snapshot"],
  count: ["prefix", "after", "before", "level", "session", "until_ms"],
  watch: ["key", "prefix", "after", "wait_ms", "revisions"],
  inspect: ["keys", "after", "limit", "clocks", "log"],
  register: ["client"],
} as const satisfies Record<DataOp, readonly string[]>;

export type FieldOf<Op extends DataOp> = (typeof REQUEST_FIELDS)[Op][number];

export const ONCE_FIELDS = ["client", "sequence", "acked_below"] as const;
export const EXPECT_FIELDS = ["value", "version", "absent"] as const;
export const CONDITION_FIELDS = [
  "key",
  ...EXPECT_FIELDS,
  "exists",
  "less",
  "greater",
  "lease_stamp",
] as const;

/** The fields of each operation of a transaction, by its `op`. */
export const OPERATION_FIELDS = new Map<unknown, readonly string[]>(Object.entries(
  {
    put: ["op", "key", "value", "ttl", "ttl_ms"],
    get: ["op", "key"],
    delete: ["op", "key"],
    increment: ["op", "key", "by", "ttl", "ttl_ms"],
    delete_range: ["op", ...RANGE],
  } satisfies Record<Operation["op"], readonly string[]>,
));
