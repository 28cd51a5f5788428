/** Carries out a step that watches, and records what its watch reports. @module */
import type { LostCursor, Watched } from "../../checker/calls/watches.ts";
import type { WatchChange, WatchProgress } from "../../client/library/changes.ts";
import type { KvClient } from "../../client/library/kv_client.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import { keyspacesOf } from "../../placement/keyspace.ts";
import { FIRST_CURSOR } from "../../protocol/cursor.ts";
import type { Application } from "../clients/application.ts";
import type { Step } from "../scenario/scenario.ts";

export class Watcher {
  readonly keyspace: string;
  readonly watched: Watched[] = [];
  readonly lostCursors: LostCursor[] = [];
  readonly #kv: KvClient;
  readonly #step: Step;
  readonly #program: number;
  readonly #application: Application;
  /** For each key, the changes that the watch has reported since it last started over from the current state. */
  readonly #byKey = new Map<string, Watched["changes"][number][]>();
  #cursor = FIRST_CURSOR;

  constructor(
    kv: KvClient,
    step: Step,
    owner: { readonly program: number; readonly application: Application },
  ) {
    this.keyspace = step.keyspace;
    this.#kv = kv;
    this.#step = step;
    this.#program = owner.program;
    this.#application = owner.application;
  }

  /** Watches until `signal` aborts. Throws `QuartetError` if the watch is refused. */
  async run(signal: AbortSignal): Promise<void> {
    const { awayMs } = this.#step;
    if (awayMs) {
      await this.#follow(signal, { untilCursor: true });
      await new Promise<void>((resolve) => this.#application.after(awayMs, resolve));
    }
    await this.#follow(signal, { untilCursor: false });
  }

  async #follow(signal: AbortSignal, { untilCursor }: { readonly untilCursor: boolean }): Promise<void> {
    const { watchesAll, key } = this.#step;
    // Save the cursor only between two batches, when it covers exactly the changes that the loop below has
    // received.
    const onProgress = ({ next }: WatchProgress): void => {
      this.#cursor = next;
      if (untilCursor && next !== FIRST_CURSOR) watch.return();
    };
    const onReset = (): void => this.#onReset();
    const watch = this.#kv.watch({
      key: watchesAll ? undefined : key,
      after: this.#cursor,
      signal,
      onReset,
      onProgress,
    });
    for await (const change of watch) this.#onChange(change);
  }

  #onReset(): void {
    this.#byKey.clear();
    if (this.#cursor === FIRST_CURSOR) return;
    const atMs = this.#application.nowMs();
    this.lostCursors.push({ program: this.#program, keyspace: this.keyspace, cursor: this.#cursor, atMs });
  }

  #onChange({ key: given, value, version, removed }: WatchChange): void {
    const key = String(given);
    const changes = this.#byKey.get(key) ?? [];
    if (changes.length === 0) {
      this.watched.push({ program: this.#program, keyspace: this.keyspace, key, changes });
    }
    this.#byKey.set(key, changes);
    changes.push({
      atMs: this.#application.nowMs(),
      value,
      stamp: version?.stamp,
      isExpiry: removed === "expired",
    });
  }
}

/** Whether this configuration has the keyspace of a watch with a kind of keys that the watched key does not fit. */
export function isInvalidWatch({ keyspace, key, watchesAll }: Step, config: ClusterConfig): boolean {
  const placed = keyspacesOf(config).get(keyspace);
  return placed !== undefined && !watchesAll && !placed.parseKey(key).ok;
}
