/** The options and results of the methods of `KvClient`. @module */
import type { Level } from "../../protocol/level.ts";
import type { OperationResult, Sibling } from "../../protocol/reply.ts";
import type { Condition, KeyOperation, RangeOperation, WireKey } from "../../protocol/request.ts";
import type { VersionName } from "../../protocol/version_name.ts";
import type { CallOptions } from "./call.ts";

/** Options of a read. */
export interface ReadOptions extends CallOptions {
  /** The consistency level of this call, instead of the client's or the keyspace's default. */
  readonly level?: Level;
}

/** Options of a write. */
export interface WriteOptions extends ReadOptions {
  /**
   * For keyspaces with siblings: the `context` from an earlier read or write of the key. The write replaces the
   * versions that the context covers.
   */
  readonly context?: string;
}

/** Options of a put. */
export interface PutOptions extends WriteOptions {
  /** The key expires after this time in milliseconds. */
  readonly ttl_ms?: number;
  /** The time to live as a duration, such as "60s" or "1h30m", instead of `ttl_ms`. */
  readonly ttl?: string;
}

/**
 * Options of an increment. The time to live applies only if the increment creates the counter. An existing counter
 * keeps its expiry time. `keepAlive` and `register` take these options too, for the key that they renew.
 */
export type IncrementOptions = CallOptions & Pick<PutOptions, "ttl" | "ttl_ms">;

/**
 * An operation of a transaction or a batch. It has a `key` and an `op`: "get", "delete", "put" with `value`,
 * or "increment" with `by`. A put may have a `ttl` or `ttl_ms`, and so may an increment, for a counter that it creates.
 */
export type Operation =
  | KeyOperation
  | Extract<KeyOperation, { op: "put" | "increment" }> & Pick<PutOptions, "ttl">;

/** Options that select the keys of a scan. */
export interface ScanOptions extends ReadOptions {
  /** Only keys that start with this text; for text keys. */
  readonly prefix?: string;
  /** Only keys greater than this key. */
  readonly after?: WireKey;
  /** Only keys less than this key. */
  readonly before?: WireKey;
  /** At most this many keys. */
  readonly limit?: number;
  /** Lists the same range in descending order. To continue a listing, pass its last key as `before`. */
  readonly reverse?: boolean;
}

/** Options of a listing without values. */
export interface KeysOptions extends ScanOptions {
  /**
   * Lists only one level, like a directory. All keys that contain the separator after the prefix are grouped into
   * folders, and each folder appears once. With "/", the keys "a/1" and "a/2" appear as "a/".
   */
  readonly separator?: string;
}

/**
 * The keys that `deleteRange` deletes. Leave a bound out to make the range open on that side. A bound that is
 * `undefined`, `null` or "" is refused, and so is one that does not start with the prefix.
 */
export interface DeleteRangeOptions extends ReadOptions {
  /** Only keys that start with this text; for text keys. */
  readonly prefix?: string;
  /** Only keys greater than this key. */
  readonly after?: WireKey;
  /** Only keys less than this key. */
  readonly before?: WireKey;
  /** All keys of the keyspace, instead of `prefix`, `after` and `before`. */
  readonly all?: true;
}

/** Options with a prefix, which only text keys can have. */
export interface Prefixed {
  readonly prefix: string;
}

/** Narrows the type of `key` in the results of a call with a prefix, which can only find text keys. */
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
  /** Set if the answer may lack writes that the session has seen. */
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
  readonly then?: readonly (Operation | RangeOperation)[];
  readonly else?: readonly (Operation | RangeOperation)[];
}

/** The result of a transaction. */
export interface TransactionResult {
  /** Whether all conditions held. */
  readonly succeeded: boolean;
  /** One result for each operation that was carried out. */
  readonly results: readonly OperationResult[];
}
