/** The fields with which the put of an update keeps the expiry time of its key. @module */
import { TTL_MS_MAX } from "../../protocol/limits.ts";
import type { Calls } from "./calls.ts";
import { STATUS } from "./coordinator.ts";

/** A replica's clock is read again after this time. */
const READING_AGE_MS_MAX = 5000;

/** A put has both, because replicas of 0.6.0 ignore `expires_ms`. */
export interface Expiry {
  readonly expires_ms: number;
  /** The time that is left, by a replica's clock. */
  readonly ttl_ms: number;
}

export class KeptExpiry {
  readonly #calls: Calls;
  /** A replica's wall clock minus the client's monotonic clock; undefined if no replica has answered. */
  #offsetMs: Promise<number | undefined> | undefined;
  #askedMs = -Infinity;

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** For a value that was written at `writtenMs`. That time stands in for the present if no replica tells its clock. */
  async of(expiresMs: number, writtenMs: number): Promise<Expiry> {
    const wallMs = await this.#replicaWallMs() ?? writtenMs;
    const leftMs = Math.round(expiresMs - wallMs);
    return { expires_ms: expiresMs, ttl_ms: Math.min(TTL_MS_MAX, Math.max(1, leftMs)) };
  }

  async #replicaWallMs(): Promise<number | undefined> {
    const { clock } = this.#calls;
    if (clock.nowMs() - this.#askedMs > READING_AGE_MS_MAX) {
      this.#askedMs = clock.nowMs();
      this.#offsetMs = this.#askForOffset();
    }
    const offsetMs = await this.#offsetMs;
    return offsetMs === undefined ? undefined : clock.nowMs() + offsetMs;
  }

  async #askForOffset(): Promise<number | undefined> {
    const { result } = await this.#calls.send(STATUS);
    const wallMs = result.ok && result.value.kind === "status" ? result.value.status.wall_ms : undefined;
    return wallMs === undefined ? undefined : wallMs - this.#calls.clock.nowMs();
  }
}
