/** Opens TCP connections to other replicas, with a timeout. @module */
import type { Member } from "../../config/cluster.ts";
import type { Socket } from "./line_channel.ts";
import { isSilent, type Obstacle } from "./obstruction.ts";
import { connectTcp } from "./tcp_connect.ts";

/** Tracks the connection attempts in progress, so that the attempts can be aborted. */
export class Dials {
  readonly #attempts = new Set<AbortController>();

  /** Connects to a replica. `obstacle` is the injected fault between the two replicas, if any. */
  async connect(
    member: Member,
    { timeoutMs, obstacle }: { readonly timeoutMs: number; readonly obstacle: Obstacle | undefined },
  ): Promise<Socket> {
    const attempt = new AbortController();
    const timer = setTimeout(() => attempt.abort(`no connection within ${timeoutMs} ms`), timeoutMs);
    this.#attempts.add(attempt);
    try {
      if (isSilent(obstacle)) await aborted(attempt.signal);
      return await connectTcp(member, attempt.signal);
    } finally {
      clearTimeout(timer);
      this.#attempts.delete(attempt);
    }
  }

  /** Aborts all connection attempts. */
  abort(): void {
    for (const attempt of this.#attempts) attempt.abort();
  }
}

/** Rejects with the signal's reason when the signal aborts. */
function aborted(signal: AbortSignal): Promise<never> {
  return new Promise((_resolve, reject) =>
    signal.addEventListener("abort", () => reject(signal.reason), { once: true })
  );
}
