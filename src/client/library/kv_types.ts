/** The options and results of the methods of `KvClient`. @module */
import type { Level } from "../../protocol/level.ts";
import type { OperationResult, Sibling } from "../../protocol/reply.ts";
import type { Condition, Operation as WireOperation, WireKey } from "../../protocol/request.ts";
import type { VersionName } from "../../protocol/version_name.ts";
import type { CallOptions } from "./call.ts";
import type { QuartetError } from "./quartet_error.ts";

/** Options of a read. */
export interface ReadOptions extends CallOptions {
  readonly level?: Level;
}

/** Options of a write. */
export interface WriteOptions extends ReadOptions {
  /**
   * The `context` of an earlier answer; the write replaces the versions in it. For keyspaces with siblings.
   */
  readonly context?: string;
}

/** Options of a put. */
export interface PutOptions extends WriteOptions {
  /** The key expires after this time in milliseconds. */
  readonly ttl_ms?: number;
  /** The same time as a duration, such as "60s" or "1h30m". */
  readonly ttl?: string;
}

/** Options of an increment. The time to live is that of a new counter; an existing one keeps its own. */
export type IncrementOptions = CallOptions & Pick<PutOptions, "ttl" | "ttl_ms">;

/**
 * An operation of a transaction or a batch. It has a `key` and an `op`: "get", "delete", "put" with `value`,
 * or "increment" with `by`.
 */
export type Operation = WireOperation | Extract<WireOperation, { op: "put" }> & Pick<PutOptions, "ttl">;

/** Options that select the keys of a scan. */
export interface ScanOptions extends ReadOptions {
  /** Only keys that start with this text; for text keys. */
  readonly prefix?: string;
  /** Only keys after this one. */
  readonly after?: WireKey;
  /** Only keys before this one. */
  readonly before?: WireKey;
  /** At most this many keys. */
  readonly limit?: number;
  /** Lists the same range in descending order. To continue a listing, pass its last key as `before`. */
  readonly reverse?: boolean;
}

/** Options of a listing without values. */
export interface KeysOptions extends ScanOptions {
  /** Lists one level: keys with this text after the prefix appear once, as their folder, such as "a/". */
  readonly separator?: string;
}

/** The keys that `deleteRange` deletes. A bound that is left out is open; `undefined`, `null` and "" are refused. */
export interface DeleteRangeOptions extends ReadOptions {
  /** Only keys that start with this text; for text keys. */
  readonly prefix?: string;
  /** Only keys after this one. */
  readonly after?: WireKey;
  /** Only keys before this one. */
  readonly before?: WireKey;
  /** All keys of the keyspace, instead of `prefix`, `after` and `before`. */
  readonly all?: true;
}

/** Options with a prefix, which only text keys can have. */
export interface Prefixed {
  readonly prefix: string;
}

/** What is found under a prefix has a text key. */
export interface TextKey {
  readonly key: string;
}

/** The answer to a read of one key. */
export interface Reading {
  readonly key: WireKey;
  /** Absent if the key does not exist. */
  readonly value?: string;
  /** The version of the value; for a missing key, the version of its tombstone or expired value, if known. */
  readonly version?: VersionName;
  /** All concurrent versions of the value, if there are several. */
  readonly siblings?: readonly Sibling[];
  /** The context to pass to the next write of this key; for keyspaces with siblings. */
  readonly context?: string;
  /** The answer may lack writes that the session has seen. */
  readonly maybe_stale?: true;
}

/** The value of a key, with its version. */
export interface Entry extends Reading {
  readonly value: string;
  readonly version: VersionName;
}

/** If all conditions of `if` hold, the operations of `then` are carried out, otherwise those of `else`. */
export interface TransactionInput {
  readonly if?: readonly Condition[];
  readonly then?: readonly Operation[];
  readonly else?: readonly Operation[];
}

/** The result of a transaction. */
export interface TransactionResult {
  /** Whether all conditions held. */
  readonly succeeded: boolean;
  /** One result for each operation that was carried out. */
  readonly results: readonly OperationResult[];
}

/** The result of one operation of a batch. `version` is absent for deletes and increments. */
export interface BatchResult extends OperationResult {
  /** Set if this operation failed. Other operations of the batch may have succeeded. */
  readonly error?: QuartetError;
}
