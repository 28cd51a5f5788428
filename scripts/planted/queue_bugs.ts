/** Bugs in the library's job queue. @module */
import type { Bug } from "./bug.ts";

const common = { draw: { mode: "strong" }, test: "tests/sim/library/queue_test.ts" } as const;
const QUEUE = "client/library/queue.ts";

/** The bugs, by name. */
export const QUEUE_BUGS = {
  /** An attempt can end although another one has taken its place, or the job was cancelled. */
  job_ends_unguarded: {
    ...common,
    changes: [{
      file: "client/library/queue_keys.ts",
      find: "if: [{ key: this.running + id, value: token }],\n      then: deletes(",
      put: "if: [],\n      then: deletes(",
    }],
    testName: "cancelled while it runs",
  },
  /** Cancelling a job that was set aside gives it up a second time. */
  failed_job_given_up_again: {
    ...common,
    changes: [{
      file: QUEUE,
      find: "failed.value === undefined ? record?.give_up : undefined",
      put: "record?.give_up",
    }],
    testName: "gives its quota back once",
  },
  /** A job replaces one with the same id. */
  job_id_unchecked: {
    ...common,
    changes: [{ file: QUEUE, find: "[this.#keys.job + id, this.#keys.failed + id]", put: "[]" }],
    testName: "id that is still in the queue",
  },
  /** A job counts as done when its handler returns because the claim is lost. */
  lost_claim_counts_as_success: {
    ...common,
    changes: [{
      file: "client/library/queue_worker.ts",
      find: "if (lease.signal.aborted) return mark",
      put: "if (!lease) return mark",
    }],
    testName: "outlasts an outage",
  },
} satisfies Readonly<Record<string, Bug>>;
