/** The unanswered traced requests of one replica. @module */
import type { Result } from "../../base/failure.ts";
import { mark } from "../../base/mark.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { RequestId } from "./event.ts";
import { Trace } from "./trace.ts";

/** The open traces of one replica. */
export class Traces {
  readonly #nowMs: () => number;
  readonly #send: (id: RequestId, result: Result<Reply, Failure>) => void;
  readonly #traces = new Map<RequestId, Trace>();

  constructor(options: {
    readonly nowMs: () => number;
    /** Answers a request. */
    readonly send: (id: RequestId, result: Result<Reply, Failure>) => void;
  }) {
    this.#nowMs = options.nowMs;
    this.#send = options.send;
  }

  /** The number of open traces. */
  get count(): number {
    return this.#traces.size;
  }

  /**
   * Begins the trace of a request. The answer passes through the trace, which attaches the recorded steps.
   */
  begin(id: RequestId, timeoutMs: number): Trace {
    const trace = new Trace({
      deadlineMs: this.#nowMs() + timeoutMs,
      nowMs: this.#nowMs,
      leave: (result) => {
        this.#traces.delete(id);
        this.#send(id, result);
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
