/** Computes the verdict on one cluster: a summary of the measurements, and the violations. @module */
import type { Spent } from "./budget.ts";
import type { DiskRecord } from "./disk_probe.ts";
import { isExplained, lengthMs, type Quantiles } from "./latencies.ts";
import type { PoliteRecord } from "./polite_client.ts";
import type { Vitals } from "./vitals.ts";

/** The measurements and violations from the attack on one cluster. */
export interface Observations {
  /** Replica crashes, wrong answers, and other events that are always violations. */
  readonly complaints: readonly string[];
  readonly spent: Spent;
  readonly polite: Pick<PoliteRecord, "requestCount" | "undoneCount" | "undone" | "latencies">;
  readonly vitals: Pick<Vitals, "standstill" | "load" | "rssBytes">;
  /** The disk measurements; undefined if the disk probe failed. */
  readonly disk: DiskRecord | undefined;
}

/** The resident memory of one replica. */
export type Growth = Readonly<Record<"startBytes" | "endBytes" | "peakBytes", number>>;

type Counts = "connections" | "connections_not_taken" | "requests" | "requests_not_done" | "requests_excused";
type Phases = "quiet" | "attacked" | "quiet_without_stalls" | "attacked_without_stalls";

/** The results that `--json` prints for each cluster. */
export interface Summary
  extends
    Pick<Spent, "attacks" | "bytes">,
    Pick<Vitals, "standstill" | "load">,
    Readonly<Record<Counts, number>>,
    Readonly<Record<Phases, Quantiles>> {
  readonly rss: Readonly<Record<string, Growth>>;
  readonly disk: DiskRecord | null;
  /** Properties that this run could not check because the machine was too slow. */
  readonly unproved: readonly string[];
  readonly violations: readonly string[];
}

/** Runs of at least this many seconds have strict limits. */
const STRICT_FROM_S = 30;
/**
 * If the disk stalls for more than this fraction of the time, the latencies say little about the replicas.
 */
const STALLED_SHARE_MAX = 0.01;
/** A lower bound for the baseline of the latency limit. The baseline is the p99 latency without attacks. */
const QUIET_US_MIN = 1000;
const SHOWN_MAX = 20;

/** Computes the summary, with the violations and the properties that the run could not check. */
export function judge(seen: Observations, seconds: number): Summary {
  const { spent, polite, vitals: { standstill, load, rssBytes }, disk } = seen;
  const stalls = disk?.stalls ?? [];
  const { quiet, attacked } = polite.latencies;
  const excused = new Set(polite.undone.filter((request) => request.isLate && isExplained(request, stalls)));
  const measured = {
    attacks: spent.attacks,
    connections: spent.opened,
    connections_not_taken: spent.unopened,
    bytes: spent.bytes,
    rss: Object.fromEntries(Object.entries(rssBytes).map(([id, sizes]) => [id, growthOf(sizes)])),
    requests: polite.requestCount,
    requests_not_done: polite.undoneCount,
    requests_excused: excused.size,
    disk: disk ?? null,
    load,
    standstill,
    quiet: quiet.quantiles(),
    attacked: attacked.quantiles(),
    quiet_without_stalls: quiet.quantiles(stalls),
    attacked_without_stalls: attacked.quantiles(stalls),
  };

  const isStrict = seconds >= STRICT_FROM_S;
  const violations = [
    ...seen.complaints,
    ...Object.entries(spent.objections).map(([kind, { count, example }]) =>
      `${kind} (${count} times): ${example}`
    ),
  ];
  if (disk === undefined) violations.push("the disk probe failed, so disk stalls could not be detected");
  if (measured.quiet.count === 0 || measured.attacked.count === 0) {
    violations.push("no latency was measured under attack or without an attack, so the run proves nothing");
  }
  // The allowed fraction of failed requests stays below 1 even if the main thread was starved of CPU time.
  // Why: a run in which most requests fail proves nothing (HAZARD H24).
  const undoneShareMax = isStrict ? 0 : standstill.count > 0 ? 0.5 : 0.02;
  const undoneCount = polite.undoneCount - excused.size;
  if (undoneCount > undoneShareMax * polite.requestCount) {
    const shown = polite.undone.filter((request) => !excused.has(request)).slice(0, SHOWN_MAX);
    violations.push(
      `${undoneCount} of ${polite.requestCount} polite requests failed`,
      ...shown.map(({ text }) => text),
    );
  }
  const growthMax = isStrict ? 1.2 : 2.5;
  for (const [id, { startBytes, endBytes }] of Object.entries(measured.rss)) {
    if (endBytes <= growthMax * startBytes) continue;
    const times = (endBytes / startBytes).toFixed(2);
    violations.push(
      `the memory of ${id} grew from ${startBytes} to ${endBytes} bytes, to ${times} times its size; allowed: ${growthMax}`,
    );
  }
  const { quiet_without_stalls: { p99_us: quietUs }, attacked_without_stalls: { p99_us: attackedUs } } =
    measured;
  if (isStrict && quietUs > 0 && attackedUs > 3 * Math.max(quietUs, QUIET_US_MIN)) {
    const times = (attackedUs / quietUs).toFixed(1);
    violations.push(
      `under attack, the p99 latency of polite requests is ${attackedUs} µs, ${times} times the ${quietUs} µs without an attack; allowed: ${
        3 * Math.max(quietUs, QUIET_US_MIN)
      } µs`,
    );
  }
  const stalledShare = lengthMs(stalls) / Math.max(1, disk?.watched_ms ?? 0);
  const unproved = stalledShare <= STALLED_SHARE_MAX ? [] : [
    `latency: the disk stalled for ${(100 * stalledShare).toFixed(1)} % of the time, more than ` +
    `${100 * STALLED_SHARE_MAX} %; try --data with a directory on another disk or a tmpfs`,
  ];
  return { ...measured, unproved, violations };
}

/**
 * The resident memory at the start, at the end and at its peak. The start and end values are medians of the
 * first and last tenth of the samples. Why: garbage collection makes individual samples noisy.
 */
export function growthOf(sizes: readonly number[]): Growth {
  const window = Math.max(1, Math.floor(sizes.length / 10));
  const median = (some: readonly number[]): number =>
    some.toSorted((a, b) => a - b)[Math.floor(some.length / 2)] ?? 0;
  return {
    startBytes: median(sizes.slice(0, window)),
    endBytes: median(sizes.slice(-window)),
    peakBytes: Math.max(0, ...sizes),
  };
}
