/** What reads and writes share when this replica serves them: how they are answered, refused or tried again. @module */
import { mark } from "../../../base/mark.ts";
import { isWrite } from "../../../protocol/request.ts";
import type { Core } from "../../core/core.ts";
import * as failures from "../../core/failures.ts";
import type { valueAnswer } from "../answers.ts";
import type { Expirations, Unsettled } from "../expirations.ts";
import type { Pending } from "./pending.ts";
import type { PendingRequests } from "./pending_requests.ts";
import type { RangeJobs } from "./range_jobs.ts";
import type { Router } from "./router.ts";

/** What `LocalReads` and `LocalWrites` need. */
export interface LocalParts {
  readonly core: Core;
  readonly requests: PendingRequests;
  readonly endings: LocalEndings;
  readonly expirations: Expirations;
  readonly rangeJobs: RangeJobs;
}

export class LocalEndings {
  readonly #core: Core;
  readonly #requests: PendingRequests;
  readonly #router: Router;

  constructor(core: Core, requests: PendingRequests, router: Router) {
    this.#core = core;
    this.#requests = requests;
    this.#router = router;
  }

  onNotApplied(pending: Pending, kind: Unsettled): void {
    const { asked: { request }, lastOpen } = pending;
    switch (kind) {
      case "lost":
        return this.onLeadershipLost(pending);
      case "unknown":
        // Requests other than writes are safe to retry.
        if (!isWrite(request)) return this.onLeadershipLost(pending);
        return this.#requests.refuse(
          pending,
          failures.strongTimeout(this.#core.selfId, request, "lost leadership"),
        );
      case "full":
      case "short":
      case "no_space":
        return this.#requests.refuse(pending, failures.notLogged(kind, this.#core, lastOpen !== undefined));
    }
  }

  /** Retries a request that changed no value, after this replica has stopped serving as the leader. */
  onLeadershipLost(pending: Pending): void {
    mark("strong requests: a leader was replaced before it answered");
    if (pending.state === "ended") return;
    pending.leaveLocal();
    this.#router.attempt(pending);
  }

  answeredRequest({ asked: { keyspace, key, level, causal } }: Pending): Parameters<typeof valueAnswer>[0] {
    return { keyspace, key: keyspace.wireKey(key), level, causal, selfId: this.#core.selfId };
  }
}
