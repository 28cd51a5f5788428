/** The unanswered traced requests of one replica. @module */
import type { Result } from "../../base/failure.ts";
import { mark } from "../../base/mark.ts";
import type { Failure } from "../../protocol/failure.ts";
import { TRACES_MAX } from "../../protocol/limits.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { RequestId } from "../../protocol/request.ts";
import type { TraceStep } from "../../protocol/trace.ts";
import { Trace } from "./trace.ts";

/**
 * The minimum interval between two sampled requests. A sampled request is traced although its client has not asked
 * for that, so that its steps can be logged if it turns out slow.
 */
const SAMPLE_MS = 100;

type Send = (id: RequestId, result: Result<Reply, Failure>, steps: readonly TraceStep[]) => void;

/** The open traces of one replica. */
export class Traces {
  readonly #nowMs: () => number;
  readonly #send: Send;
  readonly #traces = new Map<RequestId, Trace>();
  #sampleMs = 0;

  constructor(options: {
    readonly nowMs: () => number;
    /** Answers a request. */
    readonly send: Send;
  }) {
    this.#nowMs = options.nowMs;
    this.#send = options.send;
  }

  /** The number of open traces. */
  get count(): number {
    return this.#traces.size;
  }

  get isSampleDue(): boolean {
    return this.#nowMs() >= this.#sampleMs && this.#traces.size < TRACES_MAX / 2;
  }

  /**
   * Begins the trace of a request. The answer passes through the trace, which attaches the recorded steps.
   */
  begin(id: RequestId, timeoutMs: number, { isSample = false } = {}): Trace {
    if (isSample) this.#sampleMs = this.#nowMs() + SAMPLE_MS;
    const trace = new Trace({
      isSample,
      deadlineMs: this.#nowMs() + timeoutMs,
      nowMs: this.#nowMs,
      leave: (result, steps) => {
        this.#traces.delete(id);
        this.#send(id, result, steps);
      },
    });
    this.#traces.set(id, trace);
    return trace;
  }

  /** Passes the answer to the request's trace. Returns false if the request is not traced. */
  onResult(id: RequestId, result: Result<Reply, Failure>): boolean {
    const trace = this.#traces.size === 0 ? undefined : this.#traces.get(id);
    if (!trace) return false;
    trace.onResult(result);
    return true;
  }

  /** Sends the answers whose traces are still incomplete at their deadline. */
  tick(): void {
    const nowMs = this.#nowMs();
    for (const trace of this.#traces.values()) {
      if (!trace.hasResult || trace.deadlineMs > nowMs) continue;
      mark("traces: answer left before late steps");
      trace.end();
    }
  }
}
