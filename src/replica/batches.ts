/**
 * Handles `put_many` and `get_many`, unless a strong keyspace takes them whole (`strong/many_keys.ts`). The keyspace
 * and the level of a batch are checked once, and its entries then go straight to the write batches, the store or the
 * peers. An entry that cannot take this fast path, for example because it is invalid or needs another coordinator, is
 * handled as a separate `put`, `delete` or `get`.
 * @module
 */
import { fail, ok, type Result } from "../base/failure.ts";
import { mark } from "../base/mark.ts";
import type { Keyspace } from "../placement/keyspace.ts";
import type { Failure } from "../protocol/failure.ts";
import type { Level } from "../protocol/level.ts";
import { GET_MANY_CHARS_MAX, READ_MANY_MAX, SMALL_VALUE_BYTES } from "../protocol/limits.ts";
import { type GetAnswer, type Reply, valueCountOf } from "../protocol/reply.ts";
import type { GetManyRequest, KeyRequest, PutManyRequest, RequestId } from "../protocol/request.ts";
import { type VersionName, versionName } from "../protocol/version_name.ts";
import type { Versions } from "../versions/resolve.ts";
import type { Core } from "./core/core.ts";
import { NO_ROOM_IN_ANSWER } from "./core/failures.ts";
import type { Measure } from "./core/request_meter.ts";
import { JoinedReads } from "./eventual/joined_reads.ts";
import { PutBatch } from "./eventual/put_batch.ts";
import type { Reads } from "./eventual/reads.ts";
import type { RecentWrites } from "./eventual/recent_writes.ts";
import { shownFirst } from "./eventual/siblings.ts";
import { startWholeGets } from "./eventual/whole_gets.ts";
import type { Writes } from "./eventual/writes.ts";
import type { Leaves } from "./merkle/leaves.ts";
import type { CausalTokens } from "./sessions/tokens.ts";

/** The keyspace, the level and the session of a batch that has passed the checks for the fast path. */
export interface Unit {
  readonly keyspace: Keyspace;
  readonly level: Level;
  readonly causal: CausalTokens;
}

interface BatchesOptions {
  readonly core: Core;
  readonly writes: Writes;
  readonly reads: Reads;
  readonly leaves: Leaves;
  readonly recentWrites: RecentWrites;
  readonly alone: (id: RequestId, request: KeyRequest) => void;
}

const FOUND = ok(undefined);
const MISSING = fail({ code: "not_found" } as const);

/** Has the code of `NO_ROOM_IN_ANSWER`, because clients answer that code with a `get`, which returns all siblings. */
const SEVERAL_VALUES: Failure = {
  code: "too_large",
  message: "a get_many returns one value for each key, and this key has siblings; get it on its own",
};

export class Batches {
  readonly #options: BatchesOptions;

  constructor(options: BatchesOptions) {
    this.#options = options;
  }

  putMany(id: RequestId, request: PutManyRequest, unit: Unit | undefined): void {
    const { core: { queue, counters, config }, writes, alone } = this.#options;
    const { entries, after_stamp, deadline_stamp } = request;
    const batch = new PutBatch(queue, id, entries.length, { hasSession: request.session !== undefined });
    // Only small values take the fast path. A UTF-16 code unit takes at most three bytes in UTF-8, so a value of up
    // to `charsMax` units is within the size limit, and need not be measured.
    const charsMax = Math.min(SMALL_VALUE_BYTES, config.settings.valueBytesMax / 3);
    const start = writes.starter(entries.reduce((sum, [, value = ""]) => sum + value.length, 0));
    const measures: { put?: Measure; delete?: Measure } = {};
    const counts = { put: 0, delete: 0 };
    for (let at = 0; at < entries.length; at++) {
      const [given, value, ttlMs] = entries[at]!;
      const op = value === undefined ? "delete" : "put";
      const isSmall = value === undefined || (value.length <= charsMax && value.isWellFormed());
      const key = isSmall ? unit?.keyspace.parseKey(given) : undefined;
      measures[op] ??= unit && queue.meter.measure(op, unit.level, queue.now.monotonicMs, unit.keyspace.name);
      const isStarted = key?.ok && start({
        id,
        keyspace: unit!.keyspace,
        key: key.value,
        value,
        ttlMs,
        deadlineStamp: deadline_stamp,
        level: unit!.level,
        trace: undefined,
        causal: unit!.causal,
        entry: { putMany: batch, at, measure: measures[op]! },
      });
      if (isStarted) counts[op]++;
      else {
        alone(batch.idOf(at), {
          ...value === undefined ? { op: "delete" } : { op: "put", value, ttl_ms: ttlMs },
          key: given,
          keyspace: request.keyspace,
          level: request.level,
          session: request.session,
          after_stamp,
          deadline_stamp,
        });
      }
    }
    const count = counts.put + counts.delete;
    if (count < entries.length) mark("batches: a put of a batch handled alone");
    if (counts.delete > 0) mark("batches: deletes on the fast path");
    queue.meter.onBegun(count);
    counters.add("puts", counts.put);
    counters.add("deletes", counts.delete);
    counters.add("coordinated", count);
  }

  getMany(id: RequestId, request: GetManyRequest, unit: Unit | undefined): void {
    if (request.whole) return this.#getWhole(id, request, unit);
    const { core, core: { queue, counters }, reads, leaves, recentWrites, alone } = this.#options;
    const { keys } = request;
    const batch = new GetBatch(keys.length, request.versions, (reply) => queue.reply(id, reply));
    const measure = unit && queue.meter.measure("get", unit.level, queue.now.monotonicMs, unit.keyspace.name);
    const onAgreed = (at: number, versions: Versions): void => {
      const version = shownFirst(versions);
      queue.meter.endOne(measure!, version?.value === undefined ? MISSING : FOUND, queue.now.monotonicMs);
      if (versions.length > 1 && valueCountOf(versions) > 1) batch.set(at, SEVERAL_VALUES);
      else batch.set(at, version?.value ?? null, request.versions && version && versionName(version));
    };
    const onAnswer = (at: number, answer: Result<Reply, Failure>): void => {
      queue.meter.endOne(measure!, answer, queue.now.monotonicMs);
      batch.onAnswer(at, answer);
    };
    let joined: JoinedReads | undefined;
    let count = 0;
    for (let at = 0; at < keys.length; at++) {
      if (at % READ_MANY_MAX === 0) {
        joined?.send();
        joined = unit && new JoinedReads({ core, reads, leaves, onAgreed, onAnswer, ...unit });
      }
      if (batch.isFull) {
        batch.set(at, NO_ROOM_IN_ANSWER);
        continue;
      }
      const key = unit?.keyspace.parseKey(keys[at]!);
      const isPlain = key?.ok &&
        recentWrites.missableBy(unit!.keyspace, key.value, unit!.level) === undefined;
      const versions = isPlain ? reads.readLocal(unit!.keyspace, key.value, unit!.level) : undefined;
      if (versions !== undefined) onAgreed(at, versions);
      else if (!isPlain || !joined!.add(at, key.value)) {
        const get = { op: "get", key: keys[at]!, keyspace: request.keyspace, level: request.level } as const;
        alone(queue.internalId((answer) => batch.onAnswer(at, answer)), get);
        continue;
      }
      count++;
    }
    joined?.send();
    queue.meter.onBegun(count);
    counters.add("gets", count);
    counters.add("coordinated", count);
  }

  /** Answers each key of a `get_many` as its own `get` would be answered. */
  #getWhole(id: RequestId, request: GetManyRequest, unit: Unit | undefined): void {
    const { core: { queue }, alone } = this.#options;
    const { keys, keyspace, level, session, answer_chars_max } = request;
    const answers: Result<Reply, Failure>[] = new Array(keys.length);
    let openCount = keys.length;
    const onAnswer = (at: number, answer: Result<Reply, Failure>): void => {
      answers[at] = answer;
      if (--openCount === 0) queue.reply(id, { kind: "answers", answers });
    };
    const others = unit ? startWholeGets({ ...this.#options, ...unit, onAnswer }, request) : keys.keys();
    for (const at of others) {
      const get = { op: "get", key: keys[at]!, keyspace, level, session, answer_chars_max } as const;
      alone(queue.internalId((answer) => onAnswer(at, answer)), get);
    }
  }
}

/** Collects the answers of one `get_many`, and replies when every key has its answer. */
class GetBatch {
  readonly #values: GetAnswer[];
  readonly #versions: (VersionName | null)[] | undefined;
  readonly #reply: (reply: Reply) => void;
  #openCount: number;
  #chars = 0;

  constructor(count: number, hasVersions: true | undefined, reply: (reply: Reply) => void) {
    this.#values = new Array(count);
    this.#versions = hasVersions && new Array(count).fill(null);
    this.#reply = reply;
    this.#openCount = count;
  }

  get isFull(): boolean {
    return this.#chars > GET_MANY_CHARS_MAX;
  }

  onAnswer(at: number, answer: Result<Reply, Failure>): void {
    if (answer.ok) {
      const { value, siblings, receipt } = answer.value as Extract<Reply, { kind: "value" }>;
      if (valueCountOf(siblings) > 1) this.set(at, SEVERAL_VALUES);
      else this.set(at, value, receipt.version);
    } else if (answer.failure.code === "not_found") this.set(at, null, answer.failure.version);
    else this.set(at, answer.failure);
  }

  set(at: number, value: GetAnswer, version?: VersionName): void {
    if (typeof value === "string") this.#chars += value.length;
    const fits = typeof value !== "string" || !this.isFull;
    if (!fits) mark("batches: a value does not fit into the answer");
    this.#values[at] = fits ? value : NO_ROOM_IN_ANSWER;
    if (fits && version !== undefined && this.#versions !== undefined) this.#versions[at] = version;
    if (--this.#openCount > 0) return;
    this.#reply({ kind: "values", values: this.#values, ...this.#versions && { versions: this.#versions } });
  }
}
