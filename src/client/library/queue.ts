/** A job queue in a strong keyspace. It uses only public requests; `queue_keys.ts` shows its keys. @module */
import type { Condition } from "../../protocol/request.ts";
import type { Calls } from "./calls.ts";
import { toJson } from "./json.ts";
import type { Reading } from "./kv_types.ts";
import { checkSurplus, plainOptions } from "./options.ts";
import { QuartetError, refuse } from "./quartet_error.ts";
import { LATEST, type QueueClient } from "./queue_client.ts";
import {
  deletes,
  type JobRecord,
  merged,
  type Move,
  moveWith,
  parseFailures,
  parseJob,
  QueueKeys,
} from "./queue_keys.ts";
import { GIVING_UP_REFUSED, isRefusedForGood, JoinedMoves, type SendMove } from "./queue_moves.ts";
import { checkedEnding, checkedText, durationMs, workTermsOf } from "./queue_options.ts";
import type {
  AddOptions,
  Job,
  JobState,
  JobStatus,
  PreparedJob,
  RetryOptions,
  WorkOptions,
} from "./queue_types.ts";
import { QueueWorker } from "./queue_worker.ts";
import { ReplicaTime } from "./replica_time.ts";

/** The client that a queue belongs to. */
export interface QueueOwner {
  readonly calls: Calls;
  readonly keyspace: string | undefined;
  /** Runs several requests as one call, which `drain` waits for. */
  whole<T>(steps: (kv: QueueClient) => Promise<T>): Promise<T>;
}

/** The keys of one job, except for the one under `due`. */
interface JobReadings {
  readonly job: Reading;
  readonly running: Reading;
  readonly failed: Reading;
}

/**
 * A job queue, which workers in JavaScript and Python can share. Each job runs at least once, about in the order of the
 * times at which the jobs are due. `Data` is the type of a job's data, which is stored as JSON.
 */
export class Queue<Data = unknown> {
  readonly #owner: QueueOwner;
  readonly #keys: QueueKeys;
  readonly #time: ReplicaTime;
  readonly #adds = new JoinedMoves();

  /** Applications call `kv.queue` instead of this constructor. */
  constructor(owner: QueueOwner, name: string) {
    this.#owner = owner;
    this.#keys = new QueueKeys(checkedText("the name of the queue", name));
    this.#time = ReplicaTime.of(owner.calls);
  }

  /**
   * Adds a job. If the queue still has a job with this id, in any state, `added` is false, and nothing changes. So with
   * an id of your own, you can repeat a call whose outcome is unknown; the job runs again only if it has finished since.
   *
   * @example
   * ```ts
   * const mails = kv.queue("mails");
   * console.log(await mails.add({ to: "ann@example.com" }, { id: "ann" })); // => { id: 'ann', added: true }
   * console.log(await mails.add({ to: "ann@example.com" }, { id: "ann" })); // => { id: 'ann', added: false }
   * ```
   */
  async add(data: Data, options: AddOptions = {}): Promise<{ readonly id: string; readonly added: boolean }> {
    refuse(checkSurplus("queue.add", arguments, 2));
    return await this.#owner.whole(async (kv) => {
      const job = await this.#prepare(data, plainOptions("queue.add", options));
      return { id: job.id, added: await this.#adds.join(moveOf(job), senderOf(kv)) };
    });
  }

  /**
   * Returns the conditions and operations that add a job inside a transaction. The conditions fail if the id is taken.
   * The `delay` counts from this call. In the ending of another job, leave the id random, because a failed condition
   * drops the whole ending.
   *
   * @example
   * ```ts
   * const giveUpWith = { then: [{ op: "increment", key: "pending", by: -1 }] } as const;
   * const job = await kv.queue("mails").prepare({ to: "ann@example.com" }, { giveUpWith });
   * const { succeeded } = await kv.transaction({
   *   if: [{ key: "pending", less: 100 }, ...job.conditions],
   *   then: [{ op: "increment", key: "pending", by: 1 }, ...job.operations],
   * });
   * console.log(succeeded); // => true
   * ```
   */
  async prepare(data: Data, options: AddOptions = {}): Promise<PreparedJob> {
    refuse(checkSurplus("queue.prepare", arguments, 2));
    return await this.#owner.whole(() => this.#prepare(data, plainOptions("queue.prepare", options)));
  }

  /**
   * Runs jobs until `signal` aborts, or the client is drained or closed, and resolves once the running ones have ended.
   * A job has succeeded if `handle` returns, whatever it returns, and is then deleted. If `handle` throws or its worker
   * dies, the job is tried again after a backoff. After its last attempt it is set aside.
   *
   * The worker outlasts any outage. It throws only a lasting error, such as that of a revoked token.
   *
   * @example
   * ```ts
   * const mails = kv.queue<{ to: string }>("mails");
   * await mails.add({ to: "ann@example.com" });
   * const stop = new AbortController();
   * await mails.work((job) => {
   *   console.log(job.data.to, job.attempt); // => ann@example.com 1
   *   job.endWith({ then: [{ op: "increment", key: "sent", by: 1 }] });
   *   stop.abort();
   * }, { concurrency: 32, signal: stop.signal });
   * console.log(await kv.get("sent")); // => 1
   * ```
   */
  async work(handle: (job: Job<Data>) => unknown, options: WorkOptions = {}): Promise<void> {
    refuse(checkSurplus("queue.work", arguments, 2));
    if (typeof handle !== "function") refuse("work takes a function first, which handles one job");
    const terms = workTermsOf(options);
    const place = { ...this.#owner, keys: this.#keys, time: this.#time };
    await this.#owner.whole((kv) => new QueueWorker({ ...place, kv }, terms, handle).run());
  }

  /**
   * Reads a job; undefined if it has finished, was cancelled, or was never added.
   *
   * @example
   * ```ts
   * const mails = kv.queue("mails");
   * const { id } = await mails.add({ to: "ann@example.com" }, { delay: "5m" });
   * console.log((await mails.get(id))?.state); // => delayed
   * ```
   */
  async get(id: string): Promise<JobStatus<Data> | undefined> {
    refuse(checkSurplus("queue.get", arguments, 1));
    return await this.#owner.whole(async (kv) => {
      const { job, running, failed } = await this.#read(kv, id);
      if ((job.value ?? failed.value) === undefined) return undefined;
      const { record, data } = parseJob(job.value) ?? {};
      const { attempts = 0, error } = failed.value === undefined ? record ?? {} : parseFailures(failed.value);
      const status = { data: data as Data, attempts, ...(error !== undefined && { error }) };
      if (failed.value !== undefined) return { id, state: "failed", ...status };
      if (running.value !== undefined) return { id, state: "running", ...status };
      const isDue = (record?.due ?? 0) <= await this.#time.nowMicros();
      return { id, state: isDue ? "waiting" : "delayed", ...status };
    });
  }

  /**
   * Deletes a job in any state, and resolves to false if there is none. Its `giveUpWith` happens, unless the job was set
   * aside before. The handler of a running job learns of it by its signal, within a third of the claim's `ttl`.
   *
   * If the operations of `giveUpWith` are refused for good, the job is set aside instead, and the call throws.
   *
   * @example
   * ```ts
   * const mails = kv.queue("mails");
   * const { id } = await mails.add({ to: "ann@example.com" });
   * console.log(await mails.cancel(id), await mails.cancel(id)); // => true false
   * ```
   */
  async cancel(id: string): Promise<boolean> {
    refuse(checkSurplus("queue.cancel", arguments, 1));
    const keys = this.#keys;
    return await this.#owner.whole(async (kv) => {
      for (;;) {
        const { job, running, failed } = await this.#read(kv, id);
        if ((job.value ?? failed.value) === undefined) return false;
        const record = parseJob(job.value)?.record;
        const dueKeys = record === undefined ? [] : [keys.dueKey({ id, due: record.due })];
        const then = deletes(keys.running + id, keys.claim + id, ...dueKeys);
        const stop = { if: [job, running, failed].map(unchanged), then };
        const removal = merged(stop, { then: deletes(keys.job + id, keys.failed + id) });
        const ending = failed.value === undefined ? record?.give_up : undefined;
        try {
          if (await moveWith(senderOf(kv), removal, ending)) return true;
        } catch (refusal) {
          if (ending === undefined || !isRefusedForGood(refusal)) throw refusal;
          const error = `it was cancelled; ${GIVING_UP_REFUSED}: ${refusal.message}`;
          const notice = keys.setAside(id, { attempts: record!.attempts, error });
          if (!await senderOf(kv)(merged(stop, notice))) continue;
          throw new QuartetError({ ...refusal.failure, message: `the job is set aside: ${error}` });
        }
      }
    });
  }

  /**
   * Gives a job that was set aside all its attempts again, and resolves to false if there is no such job. Its earlier
   * `giveUpWith` has happened, and is dropped.
   *
   * @example
   * ```ts
   * const mails = kv.queue("mails");
   * for await (const { id } of mails.failed()) await mails.retry(id);
   * console.log(await mails.retry("unknown")); // => false
   * ```
   */
  async retry(id: string, options: RetryOptions = {}): Promise<boolean> {
    refuse(checkSurplus("queue.retry", arguments, 2));
    return await this.#owner.whole(async (kv) => {
      const job = await this.#prepareRetry(kv, id, plainOptions("queue.retry", options));
      return job !== undefined && await senderOf(kv)(moveOf(job));
    });
  }

  /**
   * Like `prepare`, for `retry`, so that a transaction can take the job's quota again. Resolves to undefined unless the
   * job is set aside.
   *
   * @example
   * ```ts
   * const job = await kv.queue("mails").prepareRetry("ann");
   * if (job === undefined) console.log("not set aside"); // => not set aside
   * else await kv.transaction({ if: job.conditions, then: job.operations });
   * ```
   */
  async prepareRetry(id: string, options: RetryOptions = {}): Promise<PreparedJob | undefined> {
    refuse(checkSurplus("queue.prepareRetry", arguments, 2));
    return await this.#owner.whole((kv) =>
      this.#prepareRetry(kv, id, plainOptions("queue.prepareRetry", options))
    );
  }

  /**
   * Yields the jobs that were set aside, by their ids. They stay until you cancel or retry them.
   *
   * @example
   * ```ts
   * const mails = kv.queue("mails");
   * await mails.add({ to: "nobody" }, { id: "first" });
   * const stop = new AbortController();
   * await mails.work(() => {
   *   stop.abort();
   *   throw new Error("no such address");
   * }, { attempts: 1, signal: stop.signal });
   * for await (const { id, error } of mails.failed()) console.log(id, error); // => first Error: no such address
   * ```
   */
  async *failed(): AsyncGenerator<JobStatus<Data>, void, void> {
    refuse(checkSurplus("queue.failed", arguments, 0));
    const prefix = this.#keys.failed;
    for (let after = prefix;;) {
      const page = await this.#owner.whole((kv) =>
        Array.fromAsync(kv.keys(prefix, { ...LATEST, after, limit: FAILED_PAGE_COUNT }))
      );
      const jobs = await Promise.all(page.map((key) => this.get(key.slice(prefix.length))));
      for (const job of jobs) if (job?.state === "failed") yield job;
      if (page.length < FAILED_PAGE_COUNT) return;
      after = page.at(-1)!;
    }
  }

  /**
   * Counts the jobs in each state. A job that changes its state meanwhile may be missed, or counted twice.
   *
   * @example
   * ```ts
   * const mails = kv.queue("mails");
   * await mails.add({ to: "ann@example.com" }, { delay: "5m" });
   * console.log(await mails.counts()); // => { delayed: 1, waiting: 0, running: 0, failed: 0 }
   * ```
   */
  async counts(): Promise<Record<JobState, number>> {
    refuse(checkSurplus("queue.counts", arguments, 0));
    const keys = this.#keys;
    return await this.#owner.whole(async (kv) => {
      const bound = keys.dueKey({ id: "", due: await this.#time.nextMicros() });
      const [delayed, waiting, running, failed] = await Promise.all([
        kv.count(keys.due, { ...LATEST, after: bound }),
        kv.count(keys.due, { ...LATEST, before: bound }),
        kv.count(keys.running, LATEST),
        kv.count(keys.failed, LATEST),
      ]);
      return { delayed, waiting, running, failed };
    });
  }

  async #prepare(data: Data, options: AddOptions): Promise<PreparedJob> {
    const id = checkedText("id", options.id ?? this.#owner.calls.clock.uniqueName());
    const { then } = this.#keys.enqueue(id, await this.#newRecord(toJson(data), options));
    const keys = [this.#keys.job + id, this.#keys.failed + id];
    return { id, conditions: keys.map((key) => ({ key, absent: true })), operations: then };
  }

  async #prepareRetry(kv: QueueClient, id: string, options: RetryOptions): Promise<PreparedJob | undefined> {
    const [{ job, failed }, fresh] = await Promise.all([this.#read(kv, id), this.#newRecord("", options)]);
    const json = parseJob(job.value)?.record.json;
    if (json === undefined || failed.value === undefined) return undefined;
    const { then } = this.#keys.enqueue(id, { ...fresh, json });
    return {
      id,
      conditions: [job, failed].map(unchanged),
      operations: [...then, ...deletes(this.#keys.failed + id)],
    };
  }

  async #newRecord(json: string, { delay = 0, giveUpWith }: RetryOptions): Promise<JobRecord> {
    const delayMs = durationMs("delay", delay);
    const give_up = giveUpWith === undefined ? undefined : checkedEnding("giveUpWith", giveUpWith);
    return { due: await this.#time.nextMicros() + 1000 * delayMs, attempts: 0, give_up, json };
  }

  async #read(kv: QueueClient, id: string): Promise<JobReadings> {
    const keys = this.#keys;
    const read = (prefix: string): Promise<Reading> => kv.read(prefix + checkedText("id", id), LATEST);
    const [job, running, failed] = await Promise.all([read(keys.job), read(keys.running), read(keys.failed)]);
    return { job, running, failed };
  }
}

/** `failed` reads this many jobs at a time. */
const FAILED_PAGE_COUNT = 32;

function moveOf({ conditions, operations }: PreparedJob): Move {
  return { if: conditions, then: operations };
}

function senderOf(kv: QueueClient): SendMove {
  return async (move) => (await kv.transaction(move)).succeeded;
}

function unchanged({ key, value, version }: Reading): Condition {
  return value === undefined ? { key, absent: true } : { key, version: version!.stamp };
}
