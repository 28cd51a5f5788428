/** Answers `compact` requests. The store does the work. @module */
import type { CompactResult } from "../ports.ts";
import type { RequestId } from "../protocol/request.ts";
import type { Core } from "./core/core.ts";
import * as failures from "./core/failures.ts";
import type { Group } from "./strong/group.ts";

/** The limit on unanswered requests. */
const REQUESTS_MAX = 64;

/** The `compact` requests of one replica. */
export class Compactions {
  readonly #core: Pick<Core, "selfId" | "queue">;
  #openCount = 0;

  constructor(core: Pick<Core, "selfId" | "queue">) {
    this.#core = core;
  }

  /** Starts a request. `groups` are the Raft groups of this replica. */
  start(id: RequestId, groups: readonly Group[]): void {
    const { queue, selfId } = this.#core;
    if (this.#openCount >= REQUESTS_MAX) {
      return queue.refuse(id, failures.overloaded(selfId, `${this.#openCount} compactions`, REQUESTS_MAX));
    }
    this.#openCount++;
    for (const group of groups) group.release();
    queue.compact((result) => this.#end(id, result));
  }

  #end(id: RequestId, { beforeBytes, afterBytes, isComplete }: CompactResult): void {
    const { queue, selfId } = this.#core;
    this.#openCount--;
    if (isComplete) {
      const sizes = { before_bytes: beforeBytes, after_bytes: afterBytes };
      return queue.reply(id, { kind: "compacted", replica: selfId, ...sizes });
    }
    const message = `the disk of ${selfId} has no room to rewrite some of its files; its data took ` +
      `${beforeBytes} bytes and now takes ${afterBytes}; free some disk space, and compact again`;
    queue.refuse(id, { code: "disk_full", message });
  }
}
