/**
 * Makes the calls of a backlog: many writes that a program begins at once. The calls are too many for the histories,
 * so only their combined outcome is kept.
 * @module
 */
import type { BacklogOutcome } from "../../checker/calls/healthy.ts";
import type { KvClient } from "../../client/library/kv_client.ts";
import type { Condition } from "../../protocol/request.ts";
import type { Backlog } from "../scenario/scenario.ts";
import { failureOf } from "./invoke.ts";

/**
 * With `hasReads`, a backlog makes one get per `WRITES_PER_GET` writes, and one scan per `WRITES_PER_SCAN`
 * writes.
 */
const WRITES_PER_GET = 20;
const WRITES_PER_SCAN = 500;

const OVERWRITES_PER_TRANSACTION = 3;

/** All backlogs of a keyspace contend for this lock. */
const LOCK_NAME = "job";

const PADDING = ".";

/** The lease that the program holds while its backlog runs: a lock, a key that is kept alive, or a registration. */
interface Guard {
  readonly condition: Condition;
  readonly problem: () => Error | undefined;
  readonly release: () => Promise<boolean>;
}

export class BacklogRun implements BacklogOutcome {
  readonly keyspace: string;
  readonly name: string;
  readonly errors: string[] = [];
  readonly expected = new Map<string, string>();
  rejectedCount = 0;
  lostLease: string | undefined;
  wrongResult: string | undefined;
  found: ReadonlyMap<string, string> | undefined;
  readonly #backlog: Backlog;
  readonly #prefix: string;
  readonly #isStrong: boolean;
  /** For each key, the rank of the put that wins so far: its stamp or its number, as `#onPut` chooses. */
  readonly #ranks = new Map<string, number>();
  #guard: Guard | undefined;

  /** `id` separates the keys from those of other backlogs. */
  constructor(backlog: Backlog, { id, isStrong }: { readonly id: number; readonly isStrong: boolean }) {
    const { keyspace, count, op, keys, client } = backlog;
    this.#backlog = backlog;
    this.keyspace = keyspace;
    this.name = `${count} ${op === "watch" ? "put" : op}s of client ${client} on ${keys} keys`;
    this.#prefix = `backlog${id}/`;
    this.#isStrong = isStrong;
  }

  async run(client: KvClient): Promise<void> {
    const kv = client.keyspace(this.keyspace);
    try {
      this.#guard = await this.#acquire(kv);
      if (this.#backlog.op === "watch") await this.#writeInHandler(kv);
      else await Promise.all(this.#beginCalls(kv).map((call) => call.catch((error) => this.#onError(error))));
      if (await this.#guard?.release() === false) this.lostLease ??= "its release returned false";
      this.found = await this.#scan(kv);
    } catch (error) {
      this.#onError(error);
    }
  }

  async #acquire(kv: KvClient): Promise<Guard | undefined> {
    const { lease: kind, ttlMs: ttl_ms } = this.#backlog;
    if (kind === "none") return undefined;
    const key = `alive/${this.#prefix}`;
    const value = "up";
    if (kind === "register") {
      const entry = await kv.register(key, value, { ttl_ms });
      return { condition: { key, value }, problem: () => entry.problem, release: () => entry.release() };
    }
    const lease =
      await (kind === "lock" ? kv.lock(LOCK_NAME, { ttl_ms }) : kv.keepAlive(key, value, { ttl_ms }));
    return { condition: lease.condition, problem: () => lease.signal.reason, release: () => lease.release() };
  }

  /**
   * Makes the writes from the handler of a watch on another key. Each transaction puts all keys, which is the
   * cheapest way to overflow a replica's history of changes.
   */
  async #writeInHandler(kv: KvClient): Promise<void> {
    const { count, keys } = this.#backlog;
    const key = `watched/${this.#prefix}`;
    const then = Array.from(
      { length: keys },
      (_, at) => ({ op: "put", key: this.#prefix + at, value: "1" } as const),
    );
    let resetCount = 0;
    await kv.put(key, "begin");
    for await (const { value } of kv.watch({ key, after: "0", onReset: () => resetCount++ })) {
      if (value === "end") break;
      for (let written = 0; written < count; written += keys) await kv.transaction({ then });
      await kv.put(key, "end");
    }
    for (const put of then) this.expected.set(put.key, put.value);
    if (resetCount > 1) this.wrongResult = "a watch started over because other keys had changed";
  }

  #beginCalls(kv: KvClient): Promise<unknown>[] {
    const { count, keys, hasReads } = this.#backlog;
    const calls: Promise<unknown>[] = [];
    for (let number = 1; number <= count; number++) {
      const key = this.#prefix + number % keys;
      calls.push(
        this.#write(kv, key, number).finally(() => this.lostLease ??= this.#guard?.problem()?.message),
      );
      if (hasReads && number % WRITES_PER_GET === 0) calls.push(kv.get(key));
      if (hasReads && number % WRITES_PER_SCAN === 0) calls.push(this.#scan(kv));
    }
    return calls;
  }

  /** Makes the write with the given number. A put writes that number as its value. */
  async #write(kv: KvClient, key: string, number: number): Promise<void> {
    const { op, valueChars, keys } = this.#backlog;
    const isSmall = op === "overwrite" && number > keys;
    const value = String(number).padEnd(isSmall ? 0 : valueChars, PADDING);
    if (op === "increment") {
      await kv.increment(key);
      this.expected.set(key, String(Number(this.expected.get(key) ?? 0) + 1));
    } else if (op === "update") {
      this.#onUpdated(key, await kv.update(key, (count = "0") => String(Number(count) + 1)));
    } else if (op === "put" || (op === "overwrite" && number % OVERWRITES_PER_TRANSACTION > 0)) {
      const { version } = await kv.put(key, value);
      this.#onPut(key, number, version!.stamp);
    } else {
      const conditions = this.#guard === undefined ? [] : [this.#guard.condition];
      const { succeeded, results } = await kv.transaction({
        if: conditions,
        then: [{ op: "put", key, value }],
      });
      if (succeeded) this.#onPut(key, number, results[0]!.version!.stamp);
      else this.rejectedCount++;
    }
  }

  /**
   * Checks the result of an update. The updates of a key run sequentially, so each must return the previous
   * result plus 1.
   */
  #onUpdated(key: string, result: string | undefined): void {
    const expected = String(Number(this.expected.get(key) ?? 0) + 1);
    this.expected.set(key, expected);
    if (result !== expected) this.wrongResult ??= `update ${expected} of key ${key} returned ${result}`;
  }

  /**
   * Notes the value that a key must have in the end. Usually the last call wins. But in a long backlog, strong
   * writes that are retried may overtake each other, so there the highest stamp wins, except with `overwrite`.
   */
  #onPut(key: string, number: number, stamp: number): void {
    const rank = this.#isStrong && this.#backlog.op !== "overwrite" ? stamp : number;
    if (rank < (this.#ranks.get(key) ?? 0)) return;
    this.#ranks.set(key, rank);
    this.expected.set(key, String(number));
  }

  async #scan(kv: KvClient): Promise<Map<string, string>> {
    const found = new Map<string, string>();
    for await (const { key, value } of kv.scan(this.#prefix)) {
      found.set(String(key), value.split(PADDING, 1)[0]!);
    }
    return found;
  }

  #onError(error: unknown): void {
    this.errors.push(failureOf(error).message);
  }
}
