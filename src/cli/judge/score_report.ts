/** Formats scores as a table, JSON or JUnit XML, and compares them with saved scores. @module */
import { parseJsonInput } from "../../base/json_input.ts";
import { escapeText } from "../../checker/timeline/markup.ts";
import { messageCount, type Score } from "../../sim/scenario/score.ts";
import { CAUSES } from "../../sim/scenario/score_meter.ts";
import { printable } from "../../base/printable.ts";
import { formatTable } from "../text/table.ts";

/** A table with a row for each scenario, followed by the problems of the scenarios that fail. */
export function scoreTable(rows: readonly ScoreRow[]): string[] {
  const head = [
    "scenario",
    "",
    "requests",
    "unanswered",
    "failed",
    "duplicates",
    "messages",
    "per request",
    ...CAUSES,
    "dials",
    "median",
    "p99",
    "leaderless",
  ];
  const cells = rows.map((row) => [
    row.name,
    row.problems.length === 0 ? "pass" : "FAIL",
    ...[row.requests, row.unanswered, row.failed, row.duplicates, messageCount(row)].map(String),
    perRequest(row).toFixed(1),
    ...CAUSES.map((cause) => String(row.messages[cause])),
    String(row.dials),
    ...[row.medianMs, row.p99Ms, row.leaderlessMs].map((ms) => `${Math.round(ms)} ms`),
  ]);
  return [
    ...formatTable([head, ...cells]),
    ...rows.flatMap(({ name, problems }) => problems.map((problem) => `${name}: ${printable(problem)}`)),
  ];
}

/** The object that `sim --score --json` prints. */
export function scoreObject(rows: readonly ScoreRow[]): Record<string, unknown> {
  return {
    ok: rows.every(({ problems }) => problems.length === 0),
    scores: rows.map((row) => ({
      scenario: row.name,
      ok: row.problems.length === 0,
      problems: row.problems,
      requests: row.requests,
      unanswered: row.unanswered,
      failed: row.failed,
      duplicates: row.duplicates,
      messages: messageCount(row),
      messages_per_request: rounded(perRequest(row)),
      by_cause: row.messages,
      dials: row.dials,
      median_ms: rounded(row.medianMs),
      p99_ms: rounded(row.p99Ms),
      put_ms: rounded(row.putMs),
      forwarded_put_ms: rounded(row.forwardedPutMs),
      leaderless_ms: row.leaderlessMs,
    })),
  };
}

/** Formats the results as JUnit XML for CI servers. */
export function junitOf(rows: readonly ScoreRow[]): string {
  const failedCount = rows.filter(({ problems }) => problems.length > 0).length;
  const cases = rows.flatMap(({ name, problems }) => {
    const open = `  <testcase classname="score" name="${escapeText(name)}"`;
    if (problems.length === 0) return [`${open}/>`];
    const failures = problems.map((problem) => `    <failure message="${escapeText(problem)}"/>`);
    return [`${open}>`, ...failures, "  </testcase>"];
  });
  return [
    '<?xml version="1.0" encoding="UTF-8"?>',
    `<testsuite name="score" tests="${rows.length}" failures="${failedCount}">`,
    ...cases,
    "</testsuite>",
    "",
  ].join("\n");
}

function perRequest(row: ScoreRow): number {
  return messageCount(row) / Math.max(1, row.requests);
}

function rounded(value: number): number {
  return Math.round(value * 10) / 10;
}

/**
 * The score of one scenario. Without `--save`, `problems` also lists the metrics that are significantly worse
 * than their saved values.
 */
export interface ScoreRow extends Score {
  readonly name: string;
}

/**
 * A score as `scores.json` stores it. Files of earlier versions lack `dials` (the number of connection attempts between
 * replicas), which is then not compared.
 */
type SavedScore = Omit<Score, "problems" | "dials"> & { readonly dials?: number };

/** Saved scores, keyed by scenario name. */
export type SavedScores = Readonly<Record<string, SavedScore>>;

/**
 * A scenario fails if a metric exceeds its saved value both by more than this fraction and by more than
 * `leastDifference`.
 */
const WORSE_MAX = 0.05;

/**
 * The metrics to compare. A difference up to `leastDifference` is ignored. Why: a code change can alter the
 * sequence of random numbers, and therefore the scores.
 */
const COMPARED: readonly {
  readonly what: string;
  readonly of: (score: SavedScore) => number;
  readonly leastDifference: number;
}[] = [
  { what: "messages", of: messageCount, leastDifference: 20 },
  { what: "forwards", of: ({ messages }) => messages.forwards, leastDifference: 100 },
  { what: "dials", of: ({ dials }) => dials ?? Number.MAX_SAFE_INTEGER, leastDifference: 30 },
  { what: "requests without success", of: (score) => score.failed + score.unanswered, leastDifference: 2 },
  { what: "ms median latency", of: ({ medianMs }) => medianMs, leastDifference: 1 },
  { what: "ms p99 latency", of: ({ p99Ms }) => p99Ms, leastDifference: 500 },
  { what: "ms without a leader", of: ({ leaderlessMs }) => leaderlessMs, leastDifference: 500 },
];

/** Returns one message for each metric that is worse than its saved value by more than the tolerance. */
export function worsenedSince(before: SavedScore, now: SavedScore): string[] {
  return COMPARED.flatMap(({ what, of, leastDifference }) => {
    const was = of(before);
    const is = of(now);
    if (is <= was * (1 + WORSE_MAX) || is - was <= leastDifference) return [];
    return [`${Math.round(is)} ${what}, saved score: ${Math.round(was)}`];
  });
}

/** Parses saved scores; undefined if the text is invalid. */
export function parseSavedScores(text: string): SavedScores | undefined {
  const json = parseJsonInput(text);
  const parsed = json.ok ? json.value : undefined;
  if (typeof parsed !== "object" || parsed === null) return undefined;
  const saved = parsed as SavedScores;
  const isValid = Object.values(saved).every((score) =>
    typeof score === "object" && typeof score?.messages === "object" && score.messages !== null &&
    COMPARED.every(({ of }) => Number.isFinite(of(score)))
  );
  return isValid ? saved : undefined;
}
