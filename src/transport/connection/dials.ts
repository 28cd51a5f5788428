/** Opens TCP connections to other replicas, with a timeout. @module */
import type { Member } from "../../config/cluster.ts";
import type { Socket } from "./line_channel.ts";
import { lookUp } from "./lookups.ts";
import { isSilent, type Obstacle } from "./obstruction.ts";
import { connectToAny } from "./tcp_connect.ts";

/** Tracks the connection attempts in progress, so that the attempts can be aborted. */
export class Dials {
  readonly #attempts = new Set<AbortController>();
  /** The host names whose lookup took longer than the dial timeout. A name is removed when its lookup succeeds. */
  readonly #slowNames = new Set<string>();

  /** Connects to a replica. `obstacle` is the injected fault between the two replicas, if any. */
  async connect(
    member: Member,
    { timeoutMs, obstacle }: { readonly timeoutMs: number; readonly obstacle: Obstacle | undefined },
  ): Promise<Socket> {
    const attempt = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    this.#attempts.add(attempt);
    try {
      const addresses = await this.#lookUp(member.host, timeoutMs, attempt);
      attempt.signal.throwIfAborted();
      timer = setTimeout(() => attempt.abort(`no connection within ${timeoutMs} ms`), timeoutMs);
      if (isSilent(obstacle)) await aborted(attempt.signal);
      return await connectToAny(addresses, member.port, attempt.signal);
    } finally {
      clearTimeout(timer);
      this.#attempts.delete(attempt);
    }
  }

  /** Aborts all connection attempts. */
  abort(): void {
    for (const attempt of this.#attempts) attempt.abort();
  }

  /**
   * Resolves a host name. The first slow lookup aborts its dial after `timeoutMs`, so that the log names the cause
   * and startup is not delayed. Later dials to that host wait for the resolver without a timeout. Otherwise the
   * answer could arrive between two dials every time, and never be used.
   */
  async #lookUp(host: string, timeoutMs: number, attempt: AbortController): Promise<readonly string[]> {
    const timer = this.#slowNames.has(host) ? undefined : setTimeout(() => {
      this.#slowNames.add(host);
      attempt.abort(`no answer to the lookup of ${host} within ${timeoutMs} ms; check the name servers`);
    }, timeoutMs);
    const addresses = await lookUp(host, attempt.signal).finally(() => clearTimeout(timer));
    this.#slowNames.delete(host);
    return addresses;
  }
}

/** Rejects with the signal's reason when the signal aborts. */
function aborted(signal: AbortSignal): Promise<never> {
  return new Promise((_resolve, reject) =>
    signal.addEventListener("abort", () => reject(signal.reason), { once: true })
  );
}
