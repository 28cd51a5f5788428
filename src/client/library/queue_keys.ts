/**
 * The keys of a queue, and the transactions that move a job between its states. `quartet_queue.py` uses the same ones.
 * Stored format: only append.
 *
 * ```
 * queues/NAME/job/ID        a line of JSON (`JobRecord`), and then the job's data as JSON
 * queues/NAME/due/TIME/ID   empty; the job is delayed or waiting. TIME has 16 digits, in microseconds since 1970
 * queues/NAME/running/ID    a token that names the attempt
 * queues/NAME/claim/ID      the same token, with a TTL; a running job without it has lost its worker
 * queues/NAME/failed/ID     `attempts` and `error` as JSON; the job is set aside
 * ```
 * Invariant: a job has exactly one of the keys `due`, `running` and `failed`. Each transaction tests the one that it
 * removes, so it happens at most once, however often it is sent.
 * @module
 */
import { attempt } from "../../base/attempt.ts";
import { isCount, isFields } from "../../protocol/fields.ts";
import type { Condition } from "../../protocol/request.ts";
import type { Operation } from "./kv_types.ts";
import type { JobEnding } from "./queue_types.ts";

const TIME_DIGITS = 16;

/** A transaction without `else`. */
export type Move = Required<JobEnding>;

/** A move with only the queue's own operations. */
export interface OwnMove {
  readonly if: readonly Condition[];
  readonly then: readonly Operation[];
}

/** The attempts of a job that have failed, and the error of the last one. */
export interface Failures {
  readonly attempts: number;
  readonly error?: string | undefined;
}

export interface JobRecord extends Failures {
  /** The TIME in the job's latest key under `due`. */
  readonly due: number;
  readonly give_up?: JobEnding | undefined;
  /** The data as JSON. It stays text, so that a worker in another language rounds no number in it. */
  readonly json: string;
}

/** A job that is delayed or waiting. */
export interface DueJob {
  readonly id: string;
  readonly due: number;
}

/** The keys of one queue. The fields are prefixes, which an id completes. */
export class QueueKeys {
  readonly job: string;
  readonly due: string;
  readonly running: string;
  readonly claim: string;
  readonly failed: string;

  constructor(name: string) {
    // Escape slashes. Otherwise the keys of the queue "a/job" would lie among those of "a".
    const root = `queues/${name.replaceAll("%", "%25").replaceAll("/", "%2F")}/`;
    this.job = `${root}job/`;
    this.due = `${root}due/`;
    this.running = `${root}running/`;
    this.claim = `${root}claim/`;
    this.failed = `${root}failed/`;
  }

  dueKey({ id, due }: DueJob): string {
    return `${this.due}${String(due).padStart(TIME_DIGITS, "0")}/${id}`;
  }

  /** The job that a key under `due` names; undefined if the key has another form. */
  parseDueKey(key: string): DueJob | undefined {
    const rest = key.slice(this.due.length);
    const job = { id: rest.slice(TIME_DIGITS + 1), due: Number(rest.slice(0, TIME_DIGITS)) };
    return isCount(job.due) && this.dueKey(job) === key ? job : undefined;
  }

  /** Stores a job as delayed or waiting. */
  enqueue(id: string, { json, ...head }: JobRecord): OwnMove {
    const then = [
      { op: "put", key: this.job + id, value: `${JSON.stringify(head)}\n${json}` },
      { op: "put", key: this.dueKey({ id, due: head.due }), value: "" },
    ] as const;
    return { if: [], then };
  }

  /** Begins an attempt. The first operation writes the claim. */
  take(job: DueJob, token: string, ttl_ms: number): OwnMove {
    const dueKey = this.dueKey(job);
    const then = [
      { op: "put", key: this.claim + job.id, value: token, ttl_ms },
      { op: "put", key: this.running + job.id, value: token },
      { op: "delete", key: dueKey },
    ] as const;
    return { if: [{ key: dueKey, exists: true }], then };
  }

  /** Writes the claim of an attempt anew, even if it has expired. */
  retake(id: string, token: string, ttl_ms: number): OwnMove {
    return {
      if: [{ key: this.running + id, value: token }],
      then: [{ op: "put", key: this.claim + id, value: token, ttl_ms }],
    };
  }

  /** Ends an attempt. The same transaction must delete the job, enqueue it, or set it aside. */
  release(id: string, token: string): OwnMove {
    return {
      if: [{ key: this.running + id, value: token }],
      then: deletes(this.running + id, this.claim + id),
    };
  }

  setAside(id: string, { attempts, error }: Failures): OwnMove {
    return {
      if: [],
      then: [{ op: "put", key: this.failed + id, value: JSON.stringify({ attempts, error }) }],
    };
  }
}

export function deletes(...keys: readonly string[]): Operation[] {
  return keys.map((key) => ({ op: "delete", key }));
}

/** One transaction that has the conditions and the operations of all parts. */
export function merged(...parts: readonly JobEnding[]): Move {
  return { if: parts.flatMap((part) => part.if ?? []), then: parts.flatMap((part) => part.then ?? []) };
}

/** Makes a move together with an ending, or else alone if a condition of the ending fails. Resolves to whether it happened. */
export async function moveWith(
  send: (move: Move) => Promise<boolean>,
  move: Move,
  ending: JobEnding | undefined,
): Promise<boolean> {
  if (ending !== undefined && await send(merged(move, ending))) return true;
  return await send(move);
}

/** Reads the value of a job's key; undefined if there is none, or something other than a queue has written it. */
export function parseJob(value = ""): { readonly record: JobRecord; readonly data: unknown } | undefined {
  const lineEnd = value.indexOf("\n");
  const json = value.slice(lineEnd + 1);
  const head = attempt(() => JSON.parse(value.slice(0, lineEnd)));
  const data = attempt(() => JSON.parse(json));
  if (lineEnd < 0 || data === undefined || !isFailures(head) || !isCount(head.due)) return undefined;
  if (head.give_up !== undefined && !isFields(head.give_up)) return undefined;
  return { record: { ...head, due: head.due, json }, data };
}

/** Reads the value of a key under `failed`. */
export function parseFailures(value: string): Failures {
  const failures = attempt(() => JSON.parse(value));
  return isFailures(failures) ? failures : { attempts: 0 };
}

function isFailures(value: unknown): value is Failures & Readonly<Record<string, unknown>> {
  return isFields(value) && isCount(value.attempts);
}
