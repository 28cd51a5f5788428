/** The package `quartet-kv`: a client for applications on Deno and Node. @module */
export { connect, type ConnectOptions } from "./connect.ts";
export type { KvClient } from "./kv_client.ts";
export type {
  DeleteRangeOptions,
  Entry,
  IncrementOptions,
  KeysOptions,
  Operation,
  PutOptions,
  Reading,
  ReadOptions,
  ScanOptions,
  TransactionInput,
  TransactionResult,
  WriteOptions,
} from "./kv_types.ts";
export type { CallOptions } from "./call.ts";
export type { WatchChange, WatchOptions, WatchProgress } from "./changes.ts";
export type { Lease } from "./lease.ts";
export type { Lock, LockOptions } from "./lock.ts";
export type { Queue } from "./queue.ts";
export type {
  AddOptions,
  Job,
  JobEnding,
  JobState,
  JobStatus,
  PreparedJob,
  RetryOptions,
  WorkOptions,
} from "./queue_types.ts";
export type { Registration } from "./registration.ts";
export type { Updater } from "./update.ts";
export { type BatchResult, QuartetError } from "./quartet_error.ts";
export type { ErrorCode } from "../../protocol/error_codes.ts";
export type { Level } from "../../protocol/level.ts";
export type { Change, OperationResult, Receipt } from "../../protocol/reply.ts";
export type { Condition, RangeBounds, RangeOperation } from "../../protocol/request.ts";
