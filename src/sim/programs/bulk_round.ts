/**
 * A round in which one program writes batches to a few hundred keys, and deletes ranges of them that nest and overlap.
 * The ranges are wide, because a store hides a range only if it has many keys (`storage/hidden_ranges.ts`).
 *
 * No other program writes these keys, so a map predicts every answer. The round ends when a write fails.
 * @module
 */
import type { Random } from "../../base/random.ts";
import type { KvClient } from "../../client/library/kv_client.ts";
import type { Receipt, Reply } from "../../protocol/reply.ts";
import type { VersionName } from "../../protocol/version_name.ts";
import { LASTING_TTL_MS } from "../scenario/scenario.ts";
import { failureOf } from "./invoke.ts";
import { coversOf } from "./range_log.ts";

/** A `get_many` of so many keys bypasses the key cache. */
const KEY_COUNT = 300;

/** A range extends by fewer than this many keys to each side of its middle. */
const REACH = 50;

/** These times to live outlast the run and its steps of the clocks, so that no value expires. */
const TTLS_MS = [undefined, undefined, LASTING_TTL_MS, 2 * LASTING_TTL_MS];

const READ = { level: "LINEARIZABLE" } as const;

type Written = Pick<Receipt, "version" | "created">;

export interface BulkRoundOptions {
  readonly kv: KvClient;
  readonly prefix: string;
  readonly random: Random;
  /** Sends one `get_many`, which the library would split. Resolves to undefined if that fails. */
  readonly getMany: (keys: readonly string[]) => Promise<Reply | undefined>;
  readonly onWritten: (key: string, version: VersionName) => void;
  /** Whether a replica may fail with this code because its release or data format lacks a feature. */
  readonly mayRefuse: (code: string) => boolean;
  readonly report: (text: string) => void;
}

export class BulkRound {
  readonly #options: BulkRoundOptions;
  /** In key order. */
  readonly #keys: readonly string[];
  readonly #entries = new Map<string, { readonly value: string; readonly version: VersionName }>();
  /** By stamp: when the times to live of that entry of the log began. */
  readonly #ttlStarts = new Map<number, number>();
  #valueCount = 0;

  constructor(options: BulkRoundOptions) {
    this.#options = options;
    this.#keys = Array.from({ length: KEY_COUNT }, (_, at) => options.prefix + String(at).padStart(3, "0"));
  }

  async run(): Promise<void> {
    const { random } = this.#options;
    await Promise.all(this.#keys.map((key) => this.#put(key)));
    for (let left = 2; left > 0; left--) {
      const middle = random.between(REACH, KEY_COUNT - REACH - 1);
      for (let count = random.between(2, 4); count > 0; count--) await this.#changeAround(middle);
    }
  }

  /** Reads all keys in one of several ways. Requires: no write is in flight, or has failed. */
  async read(): Promise<void> {
    const way = this.#options.random.pick([() => this.#count(), () => this.#scan(), () => this.#getMany()]);
    await way().catch(failureOf);
  }

  /** Deletes a range, writes small batches in and beside it, and reads. */
  async #changeAround(middle: number): Promise<void> {
    const { kv, random } = this.#options;
    const after = this.#keys[middle - random.between(1, REACH)]!;
    const before = this.#keys[middle + random.between(1, REACH)]!;
    const deleted = await kv.deleteRange({ after, before });
    const covered = [...this.#entries.keys()].filter(coversOf({ after, before }));
    this.#expect(`the number of deleted keys between ${after} and ${before}`, deleted, covered.length);
    for (const key of covered) this.#entries.delete(key);
    const near = this.#keys.slice(middle - REACH, middle + REACH);
    const some = (): string[] => random.shuffle(near).slice(0, random.pick([0, 2, 5, 12]));
    await Promise.all(some().map((key) => this.#put(key)));
    await Promise.all(some().map((key) => kv.delete(key).then(() => this.#entries.delete(key))));
    await this.#increment(some()).catch((error) => this.#onIncrementFailed(error));
    await this.read();
  }

  /** Increments keys in one transaction. A time to live applies only to a key that the increment creates. */
  async #increment(keys: readonly string[]): Promise<void> {
    if (keys.length === 0) return;
    const { kv, random } = this.#options;
    const then = keys.map((key) => ({ op: "increment", key, by: 1, ttl_ms: random.pick(TTLS_MS) } as const));
    const { results } = await kv.transaction({ then });
    for (const [at, { key, ttl_ms }] of then.entries()) {
      const result = results[at]!;
      const old = this.#entries.get(key);
      const sum = String(Number(old?.value ?? 0) + 1);
      this.#expect(`the sum of ${key}`, result.value, sum);
      const expiresMs = old === undefined ? this.#expiryOf(result.version!, ttl_ms) : old.version.expires_ms;
      this.#onWritten(key, sum, result, expiresMs);
    }
  }

  /** Lets the round go on after a refusal, so that later reads show whether the transaction has changed nothing. */
  #onIncrementFailed(error: unknown): void {
    const { code, message } = failureOf(error);
    if (code !== "unsupported_version" && code !== "malformed_request") throw error;
    if (!this.#options.mayRefuse(code)) this.#options.report(`increments were refused: ${message}`);
  }

  async #put(key: string): Promise<void> {
    const { kv, random } = this.#options;
    const value = String(this.#valueCount++);
    const ttl_ms = random.pick(TTLS_MS);
    const receipt = await kv.put(key, value, { ttl_ms });
    this.#onWritten(key, value, receipt, this.#expiryOf(receipt.version!, ttl_ms));
  }

  /** When a new version must expire. The first receipt with a stamp tells when its times to live began. */
  #expiryOf({ stamp, wall_ms, expires_ms }: VersionName, ttlMs: number | undefined): number | undefined {
    if (ttlMs === undefined) return undefined;
    const startMs = expires_ms === undefined ? wall_ms : expires_ms - ttlMs;
    return this.#ttlStarts.getOrInsert(stamp, startMs) + ttlMs;
  }

  #onWritten(key: string, value: string, { version, created }: Written, expiresMs: number | undefined): void {
    this.#expect(`the expiry time in the receipt for ${key}`, version!.expires_ms, expiresMs);
    this.#expect(`"created" in the receipt for ${key}`, created === true, !this.#entries.has(key));
    this.#entries.set(key, { value, version: version! });
    this.#options.onWritten(key, version!);
  }

  async #count(): Promise<void> {
    const { kv, prefix, random } = this.#options;
    const range = { prefix, [random.pick(["after", "before"])]: random.pick(this.#keys) };
    const count = await kv.count({ ...range, ...READ });
    const covered = [...this.#entries.keys()].filter(coversOf(range));
    this.#expect(`the count of ${JSON.stringify(range)}`, count, covered.length);
  }

  async #scan(): Promise<void> {
    const { kv, prefix, random } = this.#options;
    const entries = await Array.fromAsync(kv.scan({ prefix, reverse: random.chance(500), ...READ }));
    const found = new Map(entries.map((entry) => [entry.key, entry]));
    for (const key of this.#keys) this.#expectEntry(key, found.get(key)?.value, found.get(key)?.version);
  }

  async #getMany(): Promise<void> {
    const keys = this.#options.random.shuffle(this.#keys);
    const reply = await this.#options.getMany(keys);
    if (reply?.kind !== "values") return;
    for (const [at, key] of keys.entries()) {
      const value = reply.values[at];
      const hasFailed = typeof value === "object" && value !== null;
      if (!hasFailed) this.#expectEntry(key, value ?? undefined, reply.versions?.[at] ?? undefined);
    }
  }

  #expectEntry(key: string, value: string | undefined, version: VersionName | undefined): void {
    const entry = this.#entries.get(key);
    this.#expect(`the value of ${key}`, value, entry?.value);
    this.#expect(`the stamp of ${key}`, version?.stamp, entry?.version.stamp);
    this.#expect(`the expiry time of ${key}`, version?.expires_ms, entry?.version.expires_ms);
  }

  #expect(what: string, found: unknown, expected: unknown): void {
    if (found !== expected) this.#options.report(`${what} is ${found} instead of ${expected}`);
  }
}
