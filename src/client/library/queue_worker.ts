/**
 * One call of `work`. Three loops run until it stops: one claims due jobs for all free places, one watches for new
 * jobs and wakes the first, and one returns the jobs of dead workers.
 * @module
 */
import { onAbort } from "../../base/abort.ts";
import { mark } from "../../base/mark.ts";
import { Random } from "../../base/random.ts";
import { PAGE_COUNT_MAX, TRANSACTION_PARTS_MAX } from "../../protocol/limits.ts";
import { pause } from "../clock.ts";
import { isRetryable, type LeasePlace, RenewedKey } from "./lease.ts";
import { type ClockReading, elapsedMs, readClocks } from "./lease_time.ts";
import { QuartetError, refuse } from "./quartet_error.ts";
import { type Attempt, errorText, JobEndings } from "./queue_endings.ts";
import { LATEST, type QueueClient } from "./queue_client.ts";
import {
  deletes,
  type DueJob,
  type JobRecord,
  merged,
  type Move,
  parseJob,
  type QueueKeys,
} from "./queue_keys.ts";
import { checkedEnding, type WorkTerms } from "./queue_options.ts";
import type { Job } from "./queue_types.ts";
import type { ReplicaTime } from "./replica_time.ts";

/** The claim of a job has one condition and three operations. */
const CLAIMED_COUNT_MAX = TRANSACTION_PARTS_MAX / 4;

/** With one more job, which shows whether any is left, a listing fills one page. */
const LISTED_COUNT_MAX = PAGE_COUNT_MAX - 1;

/** The spread shrinks by this factor with each race that the worker wins. */
const SPREAD_DECAY = 0.95;

/** The pause after a request has failed for a reason that may pass. */
const AGAIN_MS = 250;

/** A worker looks for the jobs of dead workers, and for jobs that its watch has missed, at least this often. */
const CHECK_MS_MAX = 3000;

/** The job of a dead worker waits up to this many backoffs longer than one that has failed. */
const LOST_STRETCH_MAX = 3;

const LOST = "the worker has died, or lost its claim";

export interface WorkPlace extends LeasePlace {
  readonly kv: QueueClient;
  readonly keys: QueueKeys;
  readonly time: ReplicaTime;
}

interface ReadJob extends DueJob {
  readonly record: JobRecord;
  readonly data: unknown;
}

export class QueueWorker<Data> {
  readonly #place: WorkPlace;
  readonly #terms: WorkTerms;
  readonly #handle: (job: Job<Data>) => unknown;
  readonly #endings: JobEndings;
  readonly #random: Random;
  readonly #checkMs: number;
  readonly #stop = new AbortController();
  readonly #running = new Set<Promise<void>>();
  /** The handlers that have not returned yet. A place is free again while its job is still being ended. */
  #busyCount = 0;
  /** Ends the pause of the loop that claims. */
  #wake = new AbortController();
  /** What that loop waits for: a free place, or a job that is due before this time. */
  #awaited: "place" | number = Infinity;
  /**
   * The worker chooses among this many times as many jobs as it can take. The number grows with each race that it
   * loses, so that workers stop competing for the first jobs.
   */
  #spread = 1;
  /** Set while more jobs are due than the worker can take. It needs no watch then. Aborts when that ends. */
  #backlog: AbortController | undefined;
  /** The most jobs that one transaction claims. */
  #claimedMax = CLAIMED_COUNT_MAX;
  /** The first lasting error. */
  #failure: { readonly error: unknown } | undefined;

  constructor(place: WorkPlace, terms: WorkTerms, handle: (job: Job<Data>) => unknown) {
    this.#place = place;
    this.#terms = terms;
    this.#handle = handle;
    const send = async (move: Move): Promise<boolean> => (await place.kv.transaction(move)).succeeded;
    this.#endings = new JobEndings(place.keys, place.time, terms, send);
    this.#random = Random.of(0, place.calls.clock.uniqueName());
    this.#checkMs = Math.min(CHECK_MS_MAX, terms.ttlMs / 2);
  }

  async run(): Promise<void> {
    const { calls } = this.#place;
    const stopped = this.#stop.signal;
    for (const each of [this.#terms.signal, calls.draining, calls.closed]) {
      onAbort(stopped, onAbort(each, () => this.#stop.abort()));
    }
    onAbort(stopped, () => [this.#wake, this.#backlog].forEach((each) => each?.abort()));
    const steps = [() => this.#claimAndWait(), () => this.#watch(), () => this.#returnLostJobs()];
    await Promise.all(steps.map(async (step) => {
      while (!stopped.aborted) await this.#insist(step, () => stopped.aborted);
    }));
    await Promise.all(this.#running);
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  /** Repeats a step until it succeeds. Resolves to undefined if `mayGiveUp`, or after a lasting error, which stops the worker. */
  async #insist<T>(step: () => Promise<T>, mayGiveUp: () => boolean): Promise<T | undefined> {
    const { clock, closed } = this.#place.calls;
    for (;;) {
      try {
        return await step();
      } catch (error) {
        if (closed.aborted) return undefined;
        if (!(error instanceof QuartetError && isRetryable(error.failure))) {
          this.#failure ??= { error };
          this.#stop.abort();
          return undefined;
        }
      }
      await pause(clock, AGAIN_MS, closed);
      if (mayGiveUp()) return undefined;
    }
  }

  async #watch(): Promise<void> {
    const { kv, keys, calls: { clock } } = this.#place;
    if (this.#backlog !== undefined) return await pause(clock, this.#checkMs, this.#backlog.signal);
    let hasBegun = false;
    const onProgress = (): void => {
      // Look again once the watch has begun, because it does not report the jobs that were added before.
      if (!hasBegun) this.#wake.abort();
      hasBegun = true;
    };
    try {
      for await (const { key, value } of kv.watch(keys.due, { signal: this.#stop.signal, onProgress })) {
        if (this.#backlog !== undefined) return;
        if (value === undefined || this.#awaited === "place") continue;
        if ((keys.parseDueKey(key)?.due ?? Infinity) < this.#awaited) this.#wake.abort();
      }
    } catch (error) {
      // Begin a new watch if this one has missed changes. With `onReset` it would list all delayed jobs.
      if (!(error instanceof QuartetError && error.code === "compacted")) throw error;
    }
  }

  get #freeCount(): number {
    const { concurrency } = this.#terms;
    // Limit the jobs that are being ended too. Otherwise a worker whose endings fail would claim the whole queue.
    return Math.min(LISTED_COUNT_MAX, concurrency - this.#busyCount, 2 * concurrency - this.#running.size);
  }

  async #claimAndWait(): Promise<void> {
    const { calls: { clock }, time } = this.#place;
    const wake = new AbortController();
    this.#wake = wake;
    if (this.#freeCount === 0) {
      this.#awaited = "place";
      return await pause(clock, this.#checkMs, wake.signal);
    }
    this.#awaited = Infinity;
    const nextDue = await this.#claimDue();
    this.#awaited = nextDue;
    if (nextDue > 0) this.#backlog?.abort();
    this.#backlog = nextDue > 0 ? undefined : this.#backlog ?? new AbortController();
    const waitMs = Math.ceil((nextDue - await time.nowMicros()) / 1000);
    if (waitMs > 0) await pause(clock, Math.min(waitMs, this.#checkMs), wake.signal);
  }

  /** Claims and starts due jobs. Resolves to the time at which there may be more, which is 0 if some are left. */
  async #claimDue(): Promise<number> {
    const choiceCount = (): number => Math.floor(this.#freeCount * this.#spread);
    // List enough jobs for all places, because more may be free by the time of the answer.
    const listedCount = Math.min(LISTED_COUNT_MAX, Math.max(this.#terms.concurrency, choiceCount()));
    const first = await this.#firstJobs(listedCount + 1);
    const now = await this.#place.time.nowMicros();
    const due = first.filter((job) => job.due <= now);
    const freeCount = this.#freeCount;
    const begin = this.#random.below(Math.max(0, Math.min(choiceCount(), due.length) - freeCount) + 1);
    const chosen = due.slice(begin, begin + freeCount);
    const jobs = (await Promise.all(chosen.map((job) => this.#read(job)))).filter((job) => job !== undefined);
    const claims: Promise<boolean>[] = [];
    while (jobs.length > 0 && !this.#stop.signal.aborted) {
      claims.push(this.#claim(jobs.splice(0, this.#claimedMax)));
    }
    if ((await Promise.all(claims)).some((hasWon) => !hasWon)) {
      mark("queue: a race for jobs lost");
      this.#spread = Math.min(PAGE_COUNT_MAX, 4 * this.#spread);
      return 0;
    }
    const hasLeftSome = due.length > chosen.length;
    this.#spread = hasLeftSome ? Math.max(1, this.#spread * SPREAD_DECAY) : 1;
    return hasLeftSome ? 0 : first[due.length]?.due ?? Infinity;
  }

  /** The jobs that are due first. Passes over keys that name no job. */
  async #firstJobs(count: number): Promise<DueJob[]> {
    const { kv, keys } = this.#place;
    const jobs: DueJob[] = [];
    let after = keys.due;
    for (let limit = count; jobs.length < count; limit = PAGE_COUNT_MAX) {
      const page = await Array.fromAsync(kv.keys(keys.due, { ...LATEST, after, limit }));
      jobs.push(...page.flatMap((key) => keys.parseDueKey(key) ?? []));
      if (page.length < limit) break;
      after = page.at(-1)!;
    }
    return jobs.slice(0, count);
  }

  /** Reads a due job. If there is no such job, removes its key under `due`, which would otherwise stay first for ever. */
  async #read(job: DueJob): Promise<ReadJob | undefined> {
    const { kv, keys } = this.#place;
    const { key, value, version } = await kv.read(keys.job + job.id, LATEST);
    const found = parseJob(value);
    if (found?.record.due === job.due) return { ...job, ...found };
    const dueKey = keys.dueKey(job);
    // Write nothing if the key is gone already, which means that another worker has been faster.
    if (await kv.get(dueKey, LATEST) === undefined) return undefined;
    mark("queue: a key that is no job removed");
    const unchanged = value === undefined ? { key, absent: true } as const : { key, version: version!.stamp };
    // Leave a notice even if there is no job, because a restore may write the job after its key under `due`.
    const notice = found === undefined
      ? keys.setAside(job.id, { attempts: 0, error: `the key ${key} held no job` })
      : {};
    await kv.transaction(
      merged({ if: [unchanged, { key: dueKey, exists: true }], then: deletes(dueKey) }, notice),
    );
    return undefined;
  }

  /** Claims all of these jobs and starts them, or none. */
  async #claim(jobs: readonly ReadJob[]): Promise<boolean> {
    const { kv, keys, calls: { clock } } = this.#place;
    const { ttlMs } = this.#terms;
    const token = clock.uniqueName();
    let sentCount = 0;
    const write = (moves: readonly Move[]): Promise<ClockReading & { stamp: number } | undefined> =>
      this.#insist(async () => {
        sentCount++;
        const sent = readClocks(clock);
        const answer = await kv.transaction(merged(...moves)).catch((error) => {
          if (error.code !== "too_large" || jobs.length === 1) throw error;
          // Claim fewer from now on, because the ids are long, or the cluster has a small `value_bytes_max`.
          this.#claimedMax = Math.ceil(jobs.length / 2);
        });
        return answer?.succeeded ? { ...sent, stamp: answer.results[0]!.version!.stamp } : undefined;
      }, () => this.#stop.signal.aborted);
    let claim = await write(jobs.map((job) => keys.take(job, token, ttlMs)));
    // Write the claims again if an attempt without an answer may have taken the jobs, or the answer came late. Otherwise
    // the claims would expire, and each job would lose an attempt without having run.
    const isInDoubt = claim === undefined ? sentCount > 1 : elapsedMs(clock, claim) > ttlMs / 2;
    if (isInDoubt) claim = await write(jobs.map(({ id }) => keys.retake(id, token, ttlMs)));
    if (claim === undefined) return false;
    for (const job of jobs) {
      const lease = new RenewedKey(this.#place, {
        key: keys.claim + job.id,
        value: token,
        ttlMs,
        isUnique: false,
      });
      lease.beginAfter({ ...claim, ttlMs });
      const running = this.#runJob({ ...job, release: keys.release(job.id, token) }, lease).then(() => {
        lease.stopRenewing();
        this.#running.delete(running);
        if (this.#awaited === "place") this.#wake.abort();
      });
      this.#running.add(running);
    }
    return true;
  }

  async #runJob(job: ReadJob & Attempt, lease: RenewedKey): Promise<void> {
    this.#busyCount++;
    const end = await this.#callHandler(job, lease);
    this.#busyCount--;
    if (this.#awaited === "place") this.#wake.abort();
    // Leave the job to `#returnLostJobs` if its claim is lost, because the handler may have returned only for that reason.
    if (lease.signal.aborted) return mark("queue: a handler has lost its claim");
    await this.#insist(end, () => this.#stop.signal.aborted && lease.signal.aborted);
  }

  /** Resolves to the function that ends the attempt. */
  async #callHandler(job: ReadJob & Attempt, lease: RenewedKey): Promise<() => Promise<void>> {
    const { id, data, record } = job;
    const { calls } = this.#place;
    // Give the handler a signal of its own, because that of the lease also aborts when the job has ended.
    const lost = new AbortController();
    const stopListening = onAbort(lease.signal, () => lost.abort(lease.signal.reason));
    let ending: Move | undefined;
    let hasReturned = false;
    let refusal: string | undefined;
    let error: string | undefined;
    calls.lockedWorkCount++;
    try {
      await this.#handle({
        id,
        data: data as Data,
        attempt: record.attempts + 1,
        get signal(): AbortSignal {
          // Reading the signal of the lease notices an expiry whose timer has not run yet.
          void lease.signal;
          return lost.signal;
        },
        endWith: (more) => {
          if (hasReturned) {
            refuse("endWith comes too late, because the job's handler has ended; await your work in it");
          }
          try {
            ending = checkedEnding("endWith", merged(ending ?? {}, checkedEnding("endWith", more)));
          } catch (thrown) {
            refusal ??= errorText(thrown);
            throw thrown;
          }
        },
      });
    } catch (thrown) {
      error = errorText(thrown);
    } finally {
      hasReturned = true;
      calls.lockedWorkCount--;
      stopListening();
    }
    // Do not try again after an invalid ending, because the handler would repeat its work and fail alike.
    if (refusal !== undefined) return () => this.#endings.setAside(job, refusal!);
    return () => error === undefined ? this.#endings.finish(job, ending) : this.#endings.fail(job, error);
  }

  /** Counts a failed attempt for each running job whose claim has expired. */
  async #returnLostJobs(): Promise<void> {
    const { kv, keys, calls: { clock } } = this.#place;
    const running = await Array.fromAsync(kv.scan(keys.running, LATEST));
    const claims = new Set(running.length === 0 ? [] : await Array.fromAsync(kv.keys(keys.claim, LATEST)));
    await Promise.all(running.map(async ({ key, value: token }) => {
      const id = key.slice(keys.running.length);
      if (claims.has(keys.claim + id)) return;
      const [current, value] = await Promise.all([kv.get(key, LATEST), kv.get(keys.job + id, LATEST)]);
      // Skip a job that has ended between the two listings, which is the usual reason for a missing claim.
      if (current !== token) return;
      mark("queue: the job of a dead worker returned");
      const release = merged(keys.release(id, token), { if: [{ key: keys.claim + id, absent: true }] });
      const record = parseJob(value)?.record;
      // Spread the jobs over time, because one of them may have crashed the worker, and would take the others along again.
      const stretch = 1 + this.#random.below(LOST_STRETCH_MAX * 1000) / 1000;
      if (record !== undefined) return await this.#endings.fail({ id, record, release }, LOST, stretch);
      const error = `the key ${keys.job + id} held no job`;
      await kv.transaction(
        merged(release, value === undefined ? {} : keys.setAside(id, { attempts: 0, error })),
      );
    }));
    await pause(clock, this.#checkMs, this.#stop.signal);
  }
}
