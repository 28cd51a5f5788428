/**
 * Short-lived programs that increment a counter with `update`, use a quota, and then call `drain`. Also the checks of
 * the counter and the quota.
 * @module
 */
import type { Random } from "../../base/random.ts";
import type { BrokenPromise } from "../../checker/calls/call.ts";
import type { KvClient } from "../../client/library/kv_client.ts";
import { isDefinite } from "../../protocol/failure.ts";
import { failureOf } from "./invoke.ts";

const KEY = "count";

/** A counter that conditions keep from 0 to `QUOTA_MAX`. It is small, so that calls often meet both limits. */
const QUOTA_KEY = "quota";
const QUOTA_MAX = 2;

export class Counter {
  readonly #keyspace: string;
  /** What the acknowledged updates have returned. */
  readonly #sums: number[] = [];
  /** Updates that are under way, or have an unknown outcome. */
  #unknownCount = 0;
  readonly #broken: BrokenPromise[] = [];

  constructor(keyspace: string) {
    this.#keyspace = keyspace;
  }

  get broken(): readonly BrokenPromise[] {
    return this.#broken;
  }

  /**
   * Runs one program: it begins some updates, and then calls `drain`, which waits for them and closes the client. If
   * `drain` reports success, no update may have failed because the client was closed.
   */
  async count(client: KvClient, random: Random): Promise<void> {
    const kv = client.keyspace(this.#keyspace);
    const limit = (): number | undefined => random.chance(250) ? random.pick([10, 50, 300]) : undefined;
    const updates = Array.from({ length: random.between(1, 5) }, () => this.#add(kv, limit()));
    updates.push(this.#useQuota(kv, random.pick([1, -1] as const), limit()));
    if (random.chance(500)) await updates[0];
    const isDrained = await kv.drain({ timeout_ms: limit() });
    const cut = (await Promise.all(updates)).find((error) => error?.startsWith("this client"));
    if (isDrained && cut) this.#report("drain", `a drain has succeeded, but an update failed: ${cut}`);
  }

  /** Compares the counter with the outcomes of its updates. */
  async check(client: KvClient): Promise<void> {
    const least = this.#sums.length;
    const text = await client.keyspace(this.#keyspace).get(KEY, { level: "LINEARIZABLE" });
    const found = Number(text ?? 0);
    const most = this.#sums.length + this.#unknownCount;
    if (found >= least && found <= most) return;
    this.#report("count", `a counter is ${found} after ${least} to ${most} updates`);
  }

  /** Adds 1 to the counter. Resolves to the error message if the update fails. */
  async #add(kv: KvClient, timeout_ms: number | undefined): Promise<string | undefined> {
    this.#unknownCount++;
    try {
      const sum = (await kv.updateJson<number>(KEY, (count = 0) => count + 1, { timeout_ms }))!;
      if (this.#sums.includes(sum)) this.#report("count", `two updates have counted to ${sum}`);
      this.#sums.push(sum);
      this.#unknownCount--;
    } catch (error) {
      const failure = failureOf(error);
      if (isDefinite(failure)) this.#unknownCount--;
      return failure.message;
    }
  }

  /** Takes a unit of the quota, or returns one, if the limit allows that. Resolves to the error message, if any. */
  async #useQuota(kv: KvClient, by: 1 | -1, timeout_ms: number | undefined): Promise<string | undefined> {
    const key = QUOTA_KEY;
    try {
      const { succeeded, results } = await kv.transaction(
        {
          if: [by === 1 ? { key, less: QUOTA_MAX } : { key, greater: 0 }],
          then: [{ op: "increment", key, by }],
          else: [{ op: "get", key }],
        },
        { timeout_ms },
      );
      const after = Number(results[0]!.value ?? 0);
      const limit = by === 1 ? QUOTA_MAX : 0;
      const isRight = succeeded ? after >= 0 && after <= QUOTA_MAX : after === limit;
      if (isRight) return undefined;
      this.#report(
        "quota",
        `a quota of ${QUOTA_MAX} is ${after} after ${by} was ${succeeded ? "added" : "refused"}`,
      );
    } catch (error) {
      return failureOf(error).message;
    }
  }

  #report(kind: string, sentence: string): void {
    this.#broken.push({ kind, sentence, keyspace: this.#keyspace, operations: [] });
  }
}
