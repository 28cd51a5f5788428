/** Follows the unlogged writes of Raft state in one process, which count as stored only after their flush. @module */
import type { ByteString } from "../../base/bytes.ts";
import type { StoreView, StoreWrite } from "../../ports.ts";

type Writes = Map<ByteString, Uint8Array>;

const NOTHING = new Uint8Array();

export class UnloggedWatch {
  readonly #flushCount: () => number;
  readonly #onDurable: (write: StoreWrite) => void;
  /** The writes in the current memtable, by keyspace. An empty value is a deletion. */
  readonly #current = new Map<string, Writes>();
  readonly #frozen: Writes = new Map();
  /** The number of flushes that had ended when `#frozen` was last added to. */
  #frozenAt = 0;

  constructor(flushCount: () => number, onDurable: (write: StoreWrite) => void) {
    this.#flushCount = flushCount;
    this.#onDurable = onDurable;
  }

  watching(store: StoreView): Pick<StoreView, "replace" | "beforeFreeze"> {
    return {
      replace: (key, value) => {
        if (key[0] === "r") {
          this.#current.getOrInsertComputed(keyspaceOf(key), () => new Map()).set(key, value ?? NOTHING);
        }
        return store.replace(key, value);
      },
      beforeFreeze: (keyspace, complete) =>
        store.beforeFreeze(keyspace, () => {
          complete();
          this.#onFreeze(keyspace);
        }),
    };
  }

  /** Forgets the unlogged writes of a key that a logged write has replaced. */
  onLogged(key: ByteString): void {
    this.#current.get(keyspaceOf(key))?.delete(key);
    this.#frozen.delete(key);
  }

  /** Passes on the writes of the frozen memtable, if its flush has ended. */
  poll(): void {
    if (this.#frozen.size === 0 || this.#flushCount() === this.#frozenAt) return;
    for (const [key, value] of this.#frozen) this.#onDurable({ key, value });
    this.#frozen.clear();
  }

  #onFreeze(keyspace: string): void {
    this.poll();
    this.#frozenAt = this.#flushCount();
    for (const [key, value] of this.#current.get(keyspace) ?? []) this.#frozen.set(key, value);
    this.#current.delete(keyspace);
  }
}

/** The keyspace in a key that `groupKey` has built. */
export function keyspaceOf(groupKey: ByteString): string {
  return groupKey.slice(1, groupKey.indexOf("\0"));
}
