/** Ends an attempt of a job: deletes the job, enqueues it again after a backoff, or sets it aside. @module */
import { attempt } from "../../base/attempt.ts";
import { mark } from "../../base/mark.ts";
import { isFields, show } from "../../protocol/fields.ts";
import { deletes, type JobRecord, merged, type Move, moveWith, type QueueKeys } from "./queue_keys.ts";
import { GIVING_UP_REFUSED, isRefusedForGood, JoinedMoves, type SendMove } from "./queue_moves.ts";
import type { WorkTerms } from "./queue_options.ts";
import type { JobEnding } from "./queue_types.ts";
import type { ReplicaTime } from "./replica_time.ts";

const BACKOFF_MS_MAX = 3_600_000;
const ERROR_CHARS_MAX = 1000;

export interface Attempt {
  readonly id: string;
  readonly record: JobRecord;
  /** Ends the attempt, unless somebody else has. */
  readonly release: Move;
}

/** Each method may be called again after an error, because `Attempt.release` happens at most once. */
export class JobEndings {
  readonly #keys: QueueKeys;
  readonly #time: ReplicaTime;
  readonly #terms: WorkTerms;
  readonly #send: SendMove;
  readonly #plain = new JoinedMoves();

  constructor(keys: QueueKeys, time: ReplicaTime, terms: WorkTerms, send: SendMove) {
    this.#keys = keys;
    this.#time = time;
    this.#terms = terms;
    this.#send = send;
  }

  /** Deletes a job whose handler has returned. */
  async finish(job: Attempt, ending: JobEnding | undefined): Promise<void> {
    const removal = merged(job.release, { then: deletes(this.#keys.job + job.id) });
    try {
      await (ending === undefined
        ? this.#plain.join(removal, this.#send)
        : moveWith(this.#send, removal, ending));
    } catch (error) {
      if (!isRefusedForGood(error)) throw error;
      mark("queue: the ending of a job refused");
      // Do not try the job again, because its work is done.
      await this.setAside(job, `the handler has returned, but its ending was refused: ${error.message}`);
    }
  }

  /** Counts a failed attempt. The backoff is `stretch` times as long as usual. */
  async fail(job: Attempt, error: string, stretch = 1): Promise<void> {
    const { id, record, release } = job;
    const { attempts: attemptsMax, backoffMs } = this.#terms;
    const attempts = record.attempts + 1;
    if (attempts >= attemptsMax) return await this.setAside(job, error);
    const doubledMs = backoffMs * 2 ** Math.min(record.attempts, 32);
    const due = await this.#time.nextMicros() +
      Math.floor(1000 * stretch * Math.min(doubledMs, Math.max(backoffMs, BACKOFF_MS_MAX)));
    try {
      await this.#send(merged(release, this.#keys.enqueue(id, { ...record, due, attempts, error })));
    } catch (refusal) {
      if (!isRefusedForGood(refusal)) throw refusal;
      await this.setAside(job, `${error}; the job could not be stored again: ${refusal.message}`);
    }
  }

  async setAside({ id, record, release }: Attempt, error: string): Promise<void> {
    mark("queue: a job set aside");
    const move = (error: string): Move =>
      merged(release, this.#keys.setAside(id, { attempts: record.attempts + 1, error }));
    try {
      await moveWith(this.#send, move(error), record.give_up);
    } catch (refusal) {
      if (!isRefusedForGood(refusal)) throw refusal;
      await this.#send(move(`${error}; ${GIVING_UP_REFUSED}: ${refusal.message}`));
    }
  }
}

/** What a handler has thrown, as a short text. It names the `cause` too, because "fetch failed" alone says little. */
export function errorText(thrown: unknown): string {
  const textOf = (each: unknown): string =>
    isFields(each) && !("message" in each) ? show(each) : String(each);
  const text = attempt(() => {
    const cause = isFields(thrown) ? thrown.cause : undefined;
    return cause === undefined ? textOf(thrown) : `${textOf(thrown)} (${textOf(cause)})`;
  });
  return (text ?? "the handler has thrown a value without a text").slice(0, ERROR_CHARS_MAX);
}
