/**
 * Counts the dials that real links would make to peers that are cut off or paused. A simulated link stays open
 * in that case and does not dial, so this class computes when a real link would dial, without affecting the
 * run.
 * @module
 */
import type { ClusterConfig } from "../../config/cluster.ts";
import { DialPace, dialTimeoutMs, silenceMsMax } from "../../membership/dial_pace.ts";
import type { SimRun } from "../sim_run.ts";

export class SilentDials {
  count = 0;
  /** The links whose peer is silent, each with the time of its next dial. */
  readonly #links = new Map<string, { readonly pace: DialPace; dueMs: number }>();

  /** Counts the dials that are due. */
  poll({ replicas, network, world }: SimRun): void {
    for (const source of replicas) {
      for (const target of replicas) {
        const name = `${source.id}>${target.id}`;
        const isSilent = target.isPaused || network.isBlocked(source.id, target.id);
        if (isSilent && source.isUp && !source.isPaused) {
          this.#onSilent(name, source.config, world.queue.nowMs);
        } else this.#links.delete(name);
      }
    }
  }

  #onSilent(name: string, { settings, members }: ClusterConfig, nowMs: number): void {
    const { failureTimeoutMs, redialCapMs } = settings;
    const link = this.#links.get(name) ??
      { pace: DialPace.afterOutage(), dueMs: nowMs + silenceMsMax(failureTimeoutMs) };
    this.#links.set(name, link);
    if (nowMs < link.dueMs) return;
    this.count++;
    const patienceMs = link.pace.patienceMs({ redialCapMs, peerCount: members.length - 1 });
    if (patienceMs !== undefined) link.pace.onSpareDial();
    link.dueMs += patienceMs ?? dialTimeoutMs(redialCapMs);
  }
}
