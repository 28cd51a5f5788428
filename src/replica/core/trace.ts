/**
 * Records the steps of one traced request. The answer is delayed until the last step or until a deadline.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Failure } from "../../protocol/failure.ts";
import { TRACE_CHARS_MAX, TRACE_MESSAGE_CHARS_MAX } from "../../protocol/limits.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { TraceStep, TraceWord } from "../../protocol/trace.ts";
import { versionName } from "../../protocol/version_name.ts";
import { type Versions, winner } from "../../versions/resolve.ts";

/** The fields of a step, except its event name and its time. */
export type StepFields = Omit<TraceStep, "at_ms" | "what">;

/** Identifies a write. */
type Dot = Parameters<typeof versionName>[0];

type Leave = (result: Result<Reply, Failure>, steps: readonly TraceStep[]) => void;

/** The trace of one request. */
export class Trace {
  readonly deadlineMs: number;
  /** Set if the client has not asked for the trace. The answer then neither waits for steps nor carries them. */
  readonly isSample: boolean;
  readonly #beginMs: number;
  readonly #nowMs: () => number;
  readonly #leave: Leave;
  readonly #steps: TraceStep[] = [];
  #chars = 0;
  /** The number of unfinished parts of the request. */
  #openCount = 0;
  #result: Result<Reply, Failure> | undefined;
  #hasLeft = false;

  constructor(options: {
    /** The time after which the answer no longer waits for further steps. */
    readonly deadlineMs: number;
    /** Returns the current monotonic time. */
    readonly nowMs: () => number;
    /** Called once, with the answer that carries the trace. */
    readonly leave: Leave;
    readonly isSample?: boolean;
  }) {
    this.deadlineMs = options.deadlineMs;
    this.isSample = options.isSample ?? false;
    this.#nowMs = options.nowMs;
    this.#leave = options.leave;
    this.#beginMs = options.nowMs();
  }

  /** Adds a step. Steps after the answer was sent, or beyond the size limit, are dropped. */
  step(what: TraceWord, fields: StepFields = {}): void {
    if (this.#hasLeft || this.#chars > TRACE_CHARS_MAX) return;
    const { message, ...others } = fields;
    const cut = message === undefined
      ? {}
      : { message: message.slice(0, TRACE_MESSAGE_CHARS_MAX).toWellFormed() };
    this.#push({ at_ms: this.#atMs(), what, ...others, ...cut });
  }

  #push(step: TraceStep): void {
    if (this.#chars > TRACE_CHARS_MAX) return;
    this.#chars += JSON.stringify(step).length;
    this.#steps.push(this.#chars > TRACE_CHARS_MAX ? { at_ms: step.at_ms, what: "cut" } : step);
  }

  /** Adds the steps for a message that was meant for `replicas` but sent only to those in `alive`. */
  asked(replicas: readonly ReplicaId[], alive: readonly ReplicaId[]): void {
    if (alive.length > 0) this.step("asked", { replicas: alive });
    const dead = replicas.filter((id) => !alive.includes(id));
    if (dead.length > 0) this.step("not_asked", { replicas: dead });
  }

  /** Adds the step for a replica that answered a read with the versions in `versions`. */
  answered(replica: ReplicaId, versions: Versions, { counts }: { counts: boolean }): void {
    this.step("answered", { replica, ...winnerOf(versions), recovering: counts ? undefined : true });
  }

  /** Adds the step for a read repair, which sends the merged versions to these replicas. */
  repairing(replicas: readonly ReplicaId[], versions: Versions): void {
    this.step("repairing", { replicas, ...winnerOf(versions) });
  }

  /** Adds the step for a replica that has stored the write, or already had the newer version `by`. */
  written(
    what: "stored" | "acked",
    replica: ReplicaId,
    { by, counts }: { readonly by: Dot | undefined; readonly counts: boolean },
  ): void {
    this.step(what, {
      replica,
      superseded_by: by ? versionName(by) : undefined,
      recovering: counts ? undefined : true,
    });
  }

  /** Records the `targets` that missed the write, and for each whether its hint is kept or dropped. */
  hinted(targets: readonly ReplicaId[], dropped: readonly ReplicaId[]): void {
    this.step("owed", { replicas: targets });
    const kept = targets.filter((id) => !dropped.includes(id));
    if (kept.length > 0) this.step("hint_kept", { replicas: kept });
    if (dropped.length > 0) this.step("hint_dropped", { replicas: dropped });
  }

  /** Delays the answer until `release` is called as often as `hold`, or until the deadline. */
  hold(): void {
    this.#openCount++;
  }

  /** Ends one `hold`. */
  release(): void {
    this.#openCount--;
    if (this.#openCount === 0 && this.#result) this.end();
  }

  /** Records the final answer, and sends it if no `hold` is active. Otherwise `release` or `end` sends it. */
  onResult(result: Result<Reply, Failure>): void {
    this.#result = result;
    if (result.ok) {
      const { value } = result;
      this.#last("level_met", "receipt" in value ? { replicas: value.receipt.acked } : {});
    } else {
      const { code, acked } = result.failure;
      const replicas = acked === undefined ? {} : { replicas: acked };
      if (code === "not_found") this.#last("level_met", replicas);
      else this.#last("failed", { code, ...replicas });
    }
    if (this.#openCount === 0 || this.isSample) this.end();
  }

  /** Records the answer to a request that was forwarded at `askedMs`, and appends the coordinator's steps. */
  onForwarded(result: Result<Reply, Failure>, askedMs: number): void {
    if (traceOf(result) === undefined) return this.onResult(result);
    this.#join(result, askedMs, { hasEnded: true });
    this.#result = result;
    this.end();
  }

  /**
   * Appends the steps of a coordinator whose answer does not go to the client now, for example because the request is
   * sent to another coordinator. Omits its final step, `level_met` or `failed`.
   */
  onSetAside(result: Result<Reply, Failure>, askedMs: number): void {
    this.#join(result, askedMs, { hasEnded: false });
  }

  #join(result: Result<Reply, Failure>, fromMs: number, { hasEnded }: { readonly hasEnded: boolean }): void {
    const nowMs = this.#atMs();
    for (const step of traceOf(result) ?? []) {
      // Caps the step's time at the current time. Why: the other replica's clock may run faster, and further
      // local steps may follow.
      const moved = { ...step, at_ms: Math.min(this.#toMs(fromMs + step.at_ms), nowMs) };
      if (step.what !== "level_met" && step.what !== "failed") this.#push(moved);
      else if (hasEnded) this.#steps.push(moved);
    }
  }

  /** Whether the answer is ready and is only waiting for the remaining steps. */
  get hasResult(): boolean {
    return this.#result !== undefined;
  }

  /** Sends the answer. Requires: `hasResult`. */
  end(): void {
    if (this.#hasLeft) return;
    this.#hasLeft = true;
    this.#leave(this.isSample ? this.#result! : withTrace(this.#result!, this.#steps), this.#steps);
  }

  /** Adds the final step, which is exempt from the size limit. */
  #last(what: TraceWord, fields: StepFields): void {
    this.#steps.push({ at_ms: this.#atMs(), what, ...fields });
  }

  #atMs(): number {
    return this.#toMs(this.#nowMs());
  }

  #toMs(monotonicMs: number): number {
    return Math.round((monotonicMs - this.#beginMs) * 1000) / 1000;
  }
}

function winnerOf(versions: Versions): StepFields {
  const version = winner(versions);
  if (!version) return {};
  return { version: versionName(version), ...(version.value === undefined ? { deleted: true } : {}) };
}

function traceOf(result: Result<Reply, Failure>): readonly TraceStep[] | undefined {
  if (!result.ok) return result.failure.trace;
  return "receipt" in result.value ? result.value.receipt.trace : undefined;
}

function withTrace(result: Result<Reply, Failure>, trace: readonly TraceStep[]): Result<Reply, Failure> {
  if (!result.ok) return fail({ ...result.failure, trace });
  const reply = result.value;
  switch (reply.kind) {
    case "written":
      return ok({ kind: "written", receipt: { ...reply.receipt, trace } });
    case "value":
    case "transacted":
      return ok({ ...reply, receipt: { ...reply.receipt, trace } });
    default:
      return result;
  }
}
