/** The methods of `KvClient` that a queue calls. @module */
import type { WatchChange, WatchOptions } from "./changes.ts";
import type {
  Entry,
  KeysOptions,
  Reading,
  ReadOptions,
  TextKey,
  TransactionInput,
  TransactionResult,
} from "./kv_types.ts";

export interface QueueClient {
  get(key: string, options: ReadOptions): Promise<string | undefined>;
  read(key: string, options: ReadOptions): Promise<Reading>;
  keys(prefix: string, options: KeysOptions): AsyncIterable<string>;
  scan(prefix: string, options: ReadOptions): AsyncIterable<Entry & TextKey>;
  count(prefix: string, options: KeysOptions): Promise<number>;
  watch(prefix: string, options: WatchOptions): AsyncIterable<WatchChange & TextKey>;
  transaction(transaction: TransactionInput): Promise<TransactionResult>;
}

/** The options of a read that must be current, whatever the client's default level. */
export const LATEST = { level: "LINEARIZABLE" } as const;
