/**
 * The client of a `RealCluster`. It closes its connections when it is idle. Otherwise, if a test did not stop its
 * cluster, the open connections would keep the test's process from exiting.
 * @module
 */
import { clearTimeout, setTimeout } from "../base/real_time.ts";
import { Caller } from "../client/caller.ts";
import { TcpLink } from "../client/tcp_link.ts";
import type { ClusterConfig } from "../config/cluster.ts";

/** Longer than a replica with default settings takes to answer a request. */
const CLIENT_TIMEOUT_MS = 4000;

const IDLE_MS = 2000;

/** A `Caller` that exists only while it is used. */
export class LazyCaller {
  readonly #config: ClusterConfig;
  #caller: Caller | undefined;
  #userCount = 0;
  #idleTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(config: ClusterConfig) {
    this.#config = config;
  }

  /** Calls `work` with a caller that stays open until the work has ended. */
  async use<T>(work: (caller: Caller) => Promise<T>): Promise<T> {
    const { cluster, members: replicas } = this.#config;
    clearTimeout(this.#idleTimer);
    this.#caller ??= new Caller({
      link: new TcpLink({ cluster }),
      replicas,
      areAllMembers: true,
      timeoutMs: CLIENT_TIMEOUT_MS,
    });
    this.#userCount++;
    try {
      return await work(this.#caller);
    } finally {
      if (--this.#userCount === 0 && this.#caller !== undefined) {
        this.#idleTimer = setTimeout(() => this.close(), IDLE_MS).unref();
      }
    }
  }

  close(): void {
    clearTimeout(this.#idleTimer);
    this.#caller?.close();
    this.#caller = undefined;
  }
}
