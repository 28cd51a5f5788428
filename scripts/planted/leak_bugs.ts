/** Planted leaks of memory. @module */
import type { Bug } from "./bug.ts";

const LEAKS_TEST = "tests/cluster/limits/leaks_test.ts";

export const LEAK_BUGS = {
  meter_keeps_ended_requests: {
    test: LEAKS_TEST,
    changes: [{ file: "replica/core/request_meter.ts", find: "this.#begun.delete(id);", put: "" }],
  },
  meter_keeps_dropped_keyspaces: {
    test: LEAKS_TEST,
    changes: [{ file: "replica/replica.ts", find: "this.#queue.meter.retain(config.keyspaces);", put: "" }],
  },
} satisfies Readonly<Record<string, Bug>>;
