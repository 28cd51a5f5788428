/** Throttles a backup or an export: pauses between its pages while other clients use the cluster. @module */
import type { Cluster } from "./cluster.ts";

/** The minimum time between two polls of the replicas' load. */
const LOOK_MS = 250;
/**
 * When other clients send at least this many requests a second, the job pauses for `REST_FACTOR` times as long as
 * its last page took. At lower rates the pause is shorter in proportion.
 */
const BUSY_PER_SECOND = 500;
const REST_FACTOR = 3;
/**
 * The longest pause. A page may have taken long only because it waited for a replica, which puts no load on the
 * cluster. Also, a replica discards the snapshot of a scan that stays idle for too long.
 */
const REST_MS_MAX = 500;

export class Pace {
  readonly #cluster: Pick<Cluster, "send" | "live" | "nowMs" | "pause">;
  /**
   * The last poll of each replica: its uptime, the number of requests that it had answered, the number of pages
   * that this job had read, and the request rate of other clients since the poll before.
   */
  readonly #loads = new Map<
    string,
    { readonly atMs: number; readonly count: number; readonly pages: number; readonly perSecond: number }
  >();
  #pages = 0;
  #lookedMs = -Infinity;
  #restedMs: number | undefined;

  constructor(cluster: Pick<Cluster, "send" | "live" | "nowMs" | "pause">) {
    this.#cluster = cluster;
  }

  /** Pauses according to the load from other clients. Call this before each page. */
  async rest(): Promise<void> {
    const cluster = this.#cluster;
    const nowMs = cluster.nowMs();
    if (this.#pages++ > 0 && nowMs - this.#lookedMs >= LOOK_MS) {
      this.#lookedMs = nowMs;
      // Do not await the polls, so that a replica that does not answer cannot delay the job.
      for (const id of cluster.live) this.#look(id).catch(() => {});
    }
    const others = [...this.#loads.values()].reduce((sum, { perSecond }) => sum + perSecond, 0);
    const restMs = (nowMs - (this.#restedMs ?? nowMs)) * REST_FACTOR * Math.min(1, others / BUSY_PER_SECOND);
    if (restMs >= 1) await cluster.pause(Math.min(restMs, REST_MS_MAX));
    this.#restedMs = cluster.nowMs();
  }

  async #look(id: string): Promise<void> {
    const answer = await this.#cluster.send({ op: "status" }, id);
    if (!answer.ok || answer.value.kind !== "status") {
      this.#loads.delete(id);
      return;
    }
    const { requests = [], uptime_ms: atMs } = answer.value.status;
    const count = requests.reduce((sum, { ok }) => sum + ok, 0);
    const pages = this.#pages;
    const before = this.#loads.get(id) ?? { atMs, count, pages };
    const others = Math.max(0, count - before.count - (pages - before.pages));
    this.#loads.set(id, {
      atMs,
      count,
      pages,
      perSecond: 1000 * others / Math.max(LOOK_MS, atMs - before.atMs),
    });
  }
}
