/** Takes the requests that peers forward, and lets a stop wait for those that cannot be retried. @module */
import { mark } from "../base/mark.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { ForwardedMessage, ForwardMessage } from "../messages/reads_and_writes.ts";
import { FORWARDS_REMEMBERED } from "../protocol/limits.ts";
import type { Core } from "./core/core.ts";
import * as failures from "./core/failures.ts";
import { ForwardWindow } from "./core/forward_window.ts";
import type { Requests } from "./requests.ts";

/** How long peers may take to learn that this replica is stopping. Until then they may still forward writes to it. */
const STOP_NOTICE_MS = 200;

export class PeerRequests {
  readonly #forwarded = new ForwardWindow({ roundsMax: FORWARDS_REMEMBERED });
  readonly #core: Core;
  readonly #requests: Requests;
  /** The time at which the replica began to stop. */
  #leftMs: number | undefined;
  /** The number of unanswered eventual writes that peers have forwarded; undefined until the first such write. */
  #forwardedWriteCount: number | undefined;

  constructor(core: Core, requests: Requests) {
    this.#core = core;
    this.#requests = requests;
  }

  /** Coordinates a request that a peer has forwarded, in any kind of keyspace. */
  onForward(from: ReplicaId, { round, life: incarnation, request, short }: ForwardMessage): void {
    // Ignore a request that the network has duplicated. Watches need no such check, because repeating one is
    // harmless.
    if (request.op !== "watch" && !this.#forwarded.isFirst(from, { incarnation, round })) {
      return mark("forwards: duplicate request ignored");
    }
    const { queue } = this.#core;
    // Count the eventual writes, because a stop waits for their answers. It need not wait for other requests, which
    // the peer can safely retry if this replica stops.
    const isEventualWrite = (request.op === "put" || request.op === "delete") &&
      this.#requests.keyspaceOf(request)?.config.mode === "eventual";
    if (isEventualWrite) this.#forwardedWriteCount = (this.#forwardedWriteCount ?? 0) + 1;
    const isGet = request.op === "get";
    const id = queue.internalId((result) => {
      if (isEventualWrite) this.#forwardedWriteCount!--;
      const reply = result as ForwardedMessage["reply"];
      queue.send([from], { type: "forwarded", round, reply, isGet, isShort: short });
    });
    if (isEventualWrite && this.#leftMs !== undefined) {
      return queue.refuse(id, failures.stopping(this.#core.selfId));
    }
    this.#requests.coordinate(id, request, from);
  }

  /** During a stop: whether an eventual write that a peer has forwarded is unanswered, or may still arrive. */
  get hasForwardedWrites(): boolean {
    if (this.#forwardedWriteCount === undefined || this.#leftMs === undefined) return false;
    return this.#forwardedWriteCount > 0 || this.#core.queue.now.monotonicMs - this.#leftMs < STOP_NOTICE_MS;
  }

  /** Refuses further forwarded eventual writes, so that the peers pick another coordinator before the links close. */
  leave(): void {
    this.#leftMs = this.#core.queue.now.monotonicMs;
    this.#core.peers.announceStop();
  }
}
