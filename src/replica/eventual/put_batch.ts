/** Collects the answers to the writes of one `put_many`, and replies when the last write has ended. @module */
import { ok, type Result } from "../../base/failure.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { PutAnswer, Receipt, Reply } from "../../protocol/reply.ts";
import type { RequestId } from "../../protocol/request.ts";
import type { Version } from "../../versions/version.ts";
import type { EffectQueue } from "../core/effect_queue.ts";
import type { Measure } from "../core/request_meter.ts";

interface WrittenPut {
  readonly version: Pick<Version, "stamp" | "value" | "expires">;
  readonly isNew: boolean;
  readonly supersededBy: object | undefined;
}

const WRITTEN = ok(undefined);

export class PutBatch {
  readonly #queue: EffectQueue;
  readonly #id: RequestId;
  readonly #answers: PutAnswer[];
  /** With a session, each put needs a whole receipt, because its tokens are its own. */
  readonly #hasSession: boolean;
  #openCount: number;
  /**
   * The index that follows the last successful put. If the put at this index succeeds next, with the same
   * `#acked`, `#isCreated` and `#expires`, its answer is only its stamp instead of a whole receipt.
   */
  #nextAt = -1;
  #acked: readonly ReplicaId[] | undefined;
  #isCreated = false;
  #expires: number | undefined;

  constructor(
    queue: EffectQueue,
    id: RequestId,
    count: number,
    { hasSession }: { readonly hasSession: boolean },
  ) {
    this.#hasSession = hasSession;
    this.#queue = queue;
    this.#id = id;
    this.#answers = new Array(count);
    this.#openCount = count;
  }

  /**
   * Creates a request id for running the put at index `at` separately. The answer to that id fills the entry.
   */
  idOf(at: number): RequestId {
    return this.#queue.internalId((answer) => this.#set(at, answer));
  }

  /**
   * Records the answer to a put that succeeded. `acked` is compared with that of the previous put by identity,
   * because the writes of one write batch that are answered together share one list.
   */
  onWritten(
    { at, measure }: BatchEntry,
    { version, isNew, supersededBy }: WrittenPut,
    acked: readonly ReplicaId[],
    receipt: () => Receipt,
  ): void {
    const isCreated = isNew && version.value !== undefined;
    const isShort = at === this.#nextAt && acked === this.#acked && isCreated === this.#isCreated &&
      version.expires === this.#expires && !supersededBy;
    this.#nextAt = supersededBy || this.#hasSession ? -1 : at + 1;
    this.#acked = acked;
    this.#isCreated = isCreated;
    this.#expires = version.expires;
    this.#queue.meter.endOne(measure, WRITTEN, this.#queue.now.monotonicMs);
    this.#set(at, isShort ? version.stamp : ok({ kind: "written", receipt: receipt() }));
  }

  onFailed({ at, measure }: BatchEntry, answer: Result<Reply, Failure>): void {
    this.#queue.meter.endOne(measure, answer, this.#queue.now.monotonicMs);
    this.#set(at, answer);
  }

  #set(at: number, answer: PutAnswer): void {
    this.#answers[at] = answer;
    if (--this.#openCount === 0) this.#queue.reply(this.#id, { kind: "answers", answers: this.#answers });
  }
}

/** Identifies one put within a `put_many`. */
export interface BatchEntry {
  readonly putMany: PutBatch;
  readonly at: number;
  readonly measure: Measure;
}
