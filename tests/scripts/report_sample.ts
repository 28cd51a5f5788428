/** Sample data of reports, with every kind of line that a page can have. @module */
import type { ReportData } from "../../scripts/report/report_data.ts";

/** Everything passed, and nothing was left out. */
export const WELL: ReportData = {
  surroundings: {
    madeAt: "2026-11-20 10:31 UTC",
    commit: "0123abc",
    quartet: "0.1.0",
    deno: "2.8.3",
    v8: "14.9",
    typescript: "6.0",
    systems: ["linux 6.1 x86_64, 2 × Some CPU"],
  },
  filter: undefined,
  tests: [
    {
      file: "tests/base/hash_test.ts",
      name: "Equal bytes have equal hashes",
      outcome: "passed",
      seconds: 1,
      kind: "unit",
    },
    ...["ack_before_sync", "forget_owed"].map((bug) => ({
      file: "tests/soak/planted_judges_test.ts",
      name: `A judge finds the planted bug ${bug}`,
      outcome: "passed",
      seconds: 1,
      kind: "simulation",
    } as const)),
    {
      file: "tests/cluster/disks/disk_full_test.ts",
      name: "H5: a full disk is reported (ignored: only root may mount)",
      outcome: "ignored",
      seconds: 1,
      kind: "cluster",
    },
  ],
  testSeconds: 12.4,
  soak: {
    value: {
      runCount: 2000,
      seconds: 100,
      operationCount: 1_000_000,
      okCount: 930_000,
      simulatedMs: 72_000_000,
      overBudgetCount: 2,
      operations: {
        get: { ok: 500_000, fail: 40_000, info: 0 },
        put: { ok: 430_000, fail: 20_000, info: 10_000 },
        compare_and_set: { ok: 0, fail: 0, info: 0 },
      },
      faults: { kill: 1234, rot: 0 },
      judges: {
        kept_writes: { historyCount: 2500, objectionCount: 0 },
        simulator: { historyCount: 2000, objectionCount: 0 },
      },
      marks: {
        "clock: waited for the ceiling": 1999,
        "writes: refused for a full disk": 0,
        "wal: truncated an incomplete record": 12,
      },
      failed: [],
      traces: [{ seed: 0, trace: "bbbe8ef3681fd684" }],
    },
    exitCode: 0,
  },
  operators: { runCount: 200, okCount: 900, judgedCount: 800, overBudgetCount: 1, failed: [] },
  scores: {
    value: {
      scores: [{
        scenario: "simple_5",
        ok: true,
        problems: [],
        requests: 500,
        unanswered: 0,
        messages: 4440,
        median_ms: 21.4,
        p99_ms: 35,
        leaderless_ms: 0,
      }],
    },
    exitCode: 0,
  },
  bugCount: 2,
  hazards: [{
    number: "H5",
    guards: [
      {
        file: "tests/base/hash_test.ts",
        name: "Equal bytes have equal hashes",
        outcome: "passed",
        seconds: 1,
      },
      {
        file: "tests/cluster/disks/disk_full_test.ts",
        name: "H5: a full disk is reported",
        outcome: "ignored",
        seconds: 1,
      },
    ],
  }],
};

/** Every part failed, and only some tests ran. */
export const RED: ReportData = {
  ...WELL,
  surroundings: { ...WELL.surroundings, commit: "0123abc+" },
  filter: "storage",
  tests: [
    ...WELL.tests,
    {
      file: "tests/storage/wal_test.ts",
      name: "H3: `a|b` <is> *cut*",
      outcome: "failed",
      seconds: 1,
      kind: "unit",
    },
    {
      file: "tests/storage/wal_test.ts",
      name: "a test without a reason",
      outcome: "ignored",
      seconds: 1,
      kind: "unit",
    },
  ],
  soak: {
    value: {
      ...WELL.soak.value,
      judges: {
        kept_writes: { historyCount: 2500, objectionCount: 22 },
        simulator: { historyCount: 2000, objectionCount: 0 },
      },
      failed: Array.from(
        { length: 22 },
        (_, seed) => ({ seed, wrong: `client 3 got 12 = nothing, for the time ${seed}` }),
      ),
    },
    exitCode: 1,
  },
  operators: { ...WELL.operators, failed: [7] },
  scores: {
    value: {
      scores: [{
        ...WELL.scores.value.scores[0]!,
        ok: false,
        problems: ["6 of 500 requests were never answered"],
        unanswered: 6,
      }],
    },
    exitCode: 1,
  },
  hazards: [
    {
      number: "H3",
      guards: [{
        file: "tests/storage/wal_test.ts",
        name: "H3: `a|b` <is> *cut*",
        outcome: "failed",
        seconds: 1,
      }],
    },
    {
      number: "H9",
      guards: [],
    },
  ],
};

/** The part of a page that does not depend on the results: headings, and the first column of two tables. */
export function shapeOf(page: string): string[] {
  return page.split("\n").filter((line) =>
    line.startsWith("#") || /^\| (commit|made|versions|system|unit|all) \|/.test(line)
  )
    .map((line) => line.startsWith("#") ? line : line.split("|")[1]!.trim());
}
