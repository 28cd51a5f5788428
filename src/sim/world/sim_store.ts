/** A store for simulations. Reports copies that return to an older version. @module */
import type { ByteString } from "../../base/bytes.ts";
import type { EntryRange, Store, StoreResult, StoreView, StoreWrite } from "../../ports.ts";
import { isDrop } from "../../replica/repair/surplus.ts";
import { isCollect } from "../../replica/tombstones/collect_record.ts";
import { firstDot } from "../../versions/record.ts";
import { compareVersions } from "../../versions/version.ts";
import type { EventQueue } from "./event_queue.ts";

/** For each store key, the last version that a process with this data directory has reported. */
export type Shown = Map<ByteString, ShownVersion>;

interface ShownVersion {
  readonly stamp: number;
  readonly origin: string;
  /**
   * Whether the removal of this version was started, as a tombstone or as a surplus copy. Then the key may be
   * gone, even if the process has died since (HAZARD H14).
   */
  readonly mayBeCollected?: true;
}

/** A store whose synced entries can be read. */
type StoredStore = Store & { readonly reader: StoreView };

/** A store that wraps the real engine. */
export class SimStore implements Store {
  readonly #store: StoredStore;
  readonly #queue: EventQueue;
  readonly #isAlive: () => boolean;
  readonly #onRegression: (sentence: string) => void;
  readonly #shown: Shown;
  readonly #isLogged: (key: ByteString) => boolean;
  #hasApplies = false;
  /** Keys that are being removed. */
  readonly #collecting = new Set<ByteString>();
  /**
   * Whether the result of a write is being reported. Reads are not checked at this time. Why: a read already
   * sees the whole commit, so results of the commit that are reported later would look like older versions.
   */
  #isReporting = false;

  constructor(options: {
    readonly store: StoredStore;
    readonly queue: EventQueue;
    readonly isAlive: () => boolean;
    /** The versions that earlier processes with this directory reported. */
    readonly shown: Shown;
    readonly onRegression: (sentence: string) => void;
    /** Whether a key belongs to a strong keyspace. */
    readonly isLogged: (key: ByteString) => boolean;
  }) {
    this.#store = options.store;
    this.#queue = options.queue;
    this.#isAlive = options.isAlive;
    this.#shown = options.shown;
    this.#isLogged = options.isLogged;
    this.#onRegression = options.onRegression;
  }

  /** Reads the synced entries. Checks the values that `get` returns, except while a result is reported. */
  get reader(): StoreView {
    const { reader } = this.#store;
    return {
      get: (key) => {
        const value = reader.get(key);
        if (!this.#isReporting) this.#judge(key, value);
        return value;
      },
      scan: (range) => reader.scan(range),
      snapshot: () => reader.snapshot(),
    };
  }

  apply(writes: readonly StoreWrite[], done: (result: StoreResult) => void): void {
    this.#hasApplies = true;
    for (const { key, value } of writes) {
      if (key[0] === "d" && (isCollect(value) || isDrop(value))) this.#onCollect(key);
    }
    this.#store.apply(writes, (result) => {
      if (!this.#isAlive()) return;
      for (const { key } of writes) this.#collecting.delete(key);
      if (result.kind === "applied") {
        writes.forEach(({ key }, index) => this.#judge(key, result.changes[index]!.new));
      }
      this.#isReporting = true;
      done(result);
      this.#isReporting = false;
    });
  }

  flush(): void {
    if (!this.#hasApplies) return;
    this.#hasApplies = false;
    this.#queue.needsSettling = true;
    this.#store.flush();
  }

  get isCommitting(): boolean {
    return this.#store.isCommitting;
  }

  tick(): void {
    this.#store.tick();
    if (this.#store.isCommitting) this.#queue.needsSettling = true;
  }

  /** Checks after a start that no copy is older than the version that was last reported (HAZARD H2). */
  judgeAll(): void {
    for (const key of [...this.#shown.keys()]) this.#judge(key, this.#store.reader.get(key));
  }

  #judge(key: ByteString, held: Uint8Array | undefined): void {
    // In a strong keyspace a delete leaves no record, and a restart applies the log again from the last
    // stored state.
    if (key[0] !== "d" || this.#isLogged(key)) return;
    const before = this.#shown.get(key);
    const dot = held ? firstDot(held) : undefined;
    const isLess = before !== undefined && (dot === undefined || compareVersions(dot, before) < 0);
    if (before !== undefined && isLess && before.mayBeCollected !== true) {
      const now = dot ? `${dot.origin}@${dot.stamp}` : "nothing";
      this.#onRegression(
        `a copy lost its latest version: it held ${before.origin}@${before.stamp}, and now ${now}`,
      );
    }
    if (!dot) this.#shown.delete(key);
    else if (!before || compareVersions(dot, before) !== 0) {
      // The version is flagged while its key is being removed. Why: a removal may also affect a version that
      // was first reported after the removal started.
      this.#shown.set(key, this.#collecting.has(key) ? { ...dot, mayBeCollected: true } : dot);
    }
  }

  #onCollect(key: ByteString): void {
    this.#collecting.add(key);
    const before = this.#shown.get(key);
    if (before) this.#shown.set(key, { ...before, mayBeCollected: true });
  }
}

/** The range of all entries in a store. */
export const EVERYTHING: EntryRange = {
  begin: "" as ByteString,
  end: "\xff" as ByteString,
  countMax: 1_000_000,
  bytesMax: 1 << 30,
};
