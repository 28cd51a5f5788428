/** Computes the score of a scenario, and compares the score with the goals. @module */
import type { Operation } from "../../checker/history/history.ts";
import { hasLost } from "../../checker/register/register.ts";
import { SimRun } from "../sim_run.ts";
import type { Scenario } from "./scenario.ts";
import { type Cause, ScoreMeter } from "./score_meter.ts";

/** The score of one scenario. Times are in milliseconds. A median is 0 if there were no requests. */
export interface Score {
  /** The missed goals and violations, if any. */
  readonly problems: readonly string[];
  readonly requests: number;
  /** Number of requests that certainly failed, not counting conflicts. */
  readonly failed: number;
  /** Number of requests that neither succeeded nor certainly failed, such as those that timed out. */
  readonly unanswered: number;
  /** Number of times that a put was applied again. */
  readonly duplicates: number;
  /** Number of messages between replicas in the fault phase, by cause. */
  readonly messages: Readonly<Record<Cause, number>>;
  /** Number of dials between replicas in the fault phase, except those that are refused. */
  readonly dials: number;
  readonly medianMs: number;
  readonly p99Ms: number;
  /** Median latency of puts sent to the leader. */
  readonly putMs: number;
  /** Median latency of puts sent to a replica other than the leader. */
  readonly forwardedPutMs: number;
  readonly leaderlessMs: number;
}

/** Runs a scenario and scores it. */
export async function scoreScenario(
  scenario: Scenario,
  onWarning?: (warning: string) => void,
): Promise<Score> {
  const meter = new ScoreMeter();
  const run = new SimRun(scenario, { meter, isFile: true });
  meter.watch(run);
  const { findings, warnings, histories } = await run.run();
  for (const warning of warnings) onWarning?.(warning);
  // Later operations are the final reads, which do not count towards the score.
  const operations = [...histories.values()].flatMap((history) => history.operations)
    .filter(({ invokedMs }) => invokedMs < scenario.phases.faultsMs);
  const done = operations.filter((operation) => operation.outcome === "ok" || hasLost(operation));
  const refused = operations.filter((operation) => !done.includes(operation) && isRefused(operation));
  const puts = done.filter(({ op }) => op === "put");
  const isOwn = ({ coordinator, invokedMs }: Operation): boolean => meter.leaderAt(invokedMs) === coordinator;
  const requests = scenario.steps.length;
  const score = {
    requests,
    failed: refused.length,
    // This number includes requests that were never sent, because their client was still waiting for an
    // earlier request when the fault phase ended.
    unanswered: requests - done.length - refused.length,
    duplicates: meter.duplicates,
    messages: Object.fromEntries(meter.messages) as Record<Cause, number>,
    dials: meter.dials,
    medianMs: percentileMs(done, 500),
    p99Ms: percentileMs(done, 990),
    putMs: percentileMs(puts.filter(isOwn), 500),
    forwardedPutMs: percentileMs(puts.filter((put) => !isOwn(put)), 500),
    leaderlessMs: meter.leaderlessMs,
  };
  return {
    ...score,
    problems: [...findings.map(({ sentence }) => sentence), ...missedGoals(score, scenario)],
  };
}

/** The number of messages of all causes. */
export function messageCount({ messages }: Pick<Score, "messages">): number {
  return Object.values(messages).reduce((sum, count) => sum + count, 0);
}

function isRefused({ outcome, code }: Operation): boolean {
  return outcome === "fail" && code !== "timeout" && code !== "connection_lost";
}

function missedGoals(score: Omit<Score, "problems">, { goals }: Scenario): string[] {
  const { requests, failed, unanswered, duplicates, putMs, forwardedPutMs } = score;
  const rows: readonly (readonly [what: string, is: number, max: number])[] = [
    ["writes applied twice", duplicates, 0],
    ["messages", messageCount(score), goals.messagesMax],
    ["unanswered requests", unanswered, goals.unansweredPerMilleMax * requests / 1000],
    ["failed requests", failed, goals.failedPerMilleMax * requests / 1000],
    ["ms for the median put through the leader", putMs, goals.putMsMax],
    ["ms for the median put through another replica", forwardedPutMs, goals.forwardedPutMsMax],
  ];
  return rows.filter(([, is, max]) => is > max)
    .map(([what, is, max]) => `${is} ${what}; the goal is at most ${max}`);
}

/** A percentile of the operations' latencies. */
function percentileMs(operations: readonly Operation[], perMille: number): number {
  const times = operations.map(({ invokedMs, endedMs }) => endedMs - invokedMs).sort((a, b) => a - b);
  const ms = times[Math.max(0, Math.ceil(times.length * perMille / 1000) - 1)] ?? 0;
  return Math.round(ms * 10) / 10;
}
