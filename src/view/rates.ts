/** Computes request rates, failure rates and latencies from two status samples of each replica. @module */
import type { RequestStatus, Status } from "../protocol/status.ts";
import { REQUEST_TIME_BOUNDS_MS } from "../replica/core/request_meter.ts";
import { printable } from "../base/printable.ts";

/** Request rates and latencies in the interval between two status samples. */
export interface Rate {
  readonly perSecond: number;
  readonly failedPerSecond: number;
  /**
   * The upper bound of the histogram bucket that contains the median latency. Undefined without requests, and
   * `Infinity` if the median is above the bounds of all buckets.
   */
  readonly p50Ms: number | undefined;
  readonly p99Ms: number | undefined;
}

/** A sample of a replica's status, and the time of the sample. */
export interface Look {
  readonly atMs: number;
  readonly status: Status;
}

interface Sum {
  ok: number;
  failed: number;
  readonly times: number[];
}

/** The request rate of each keyspace, summed over the replicas that appear in both samples. */
export function ratesByKeyspace(
  before: ReadonlyMap<string, Look>,
  now: ReadonlyMap<string, Look>,
): Map<string, Rate> {
  const sums = new Map<string, Sum>();
  let spanMs = 0;
  for (const [id, look] of now) {
    const earlier = before.get(id);
    if (earlier === undefined) continue;
    spanMs = Math.max(spanMs, look.atMs - earlier.atMs);
    for (const requests of look.status.requests ?? []) {
      const sum = sums.get(requests.keyspace) ?? { ok: 0, failed: 0, times: requests.times.map(() => 0) };
      sums.set(requests.keyspace, sum);
      addSince(sum, requests, countsBefore(earlier.status, look.status, requests.keyspace));
    }
  }
  return new Map([...sums].map(([keyspace, sum]) => [keyspace, rateOf(sum, spanMs)]));
}

/** Requests per second that a replica answered; undefined if there is no earlier sample. */
export function requestsPerSecond(before: Look | undefined, now: Look): number | undefined {
  if (before === undefined || now.atMs <= before.atMs) return undefined;
  const sum: Sum = { ok: 0, failed: 0, times: [] };
  for (const requests of now.status.requests ?? []) {
    addSince(sum, requests, countsBefore(before.status, now.status, requests.keyspace));
  }
  return (sum.ok + sum.failed) * 1000 / (now.atMs - before.atMs);
}

/** Rows of the table, the header first; empty if there are no rates. */
export function rateRows(rates: ReadonlyMap<string, Rate>): string[][] {
  if (rates.size === 0) return [];
  return [
    ["keyspace", "requests/s", "failed/s", "p50", "p99"],
    ...[...rates].map(([keyspace, { perSecond, failedPerSecond, p50Ms, p99Ms }]) => [
      printable(keyspace),
      countText(perSecond),
      countText(failedPerSecond),
      boundText(p50Ms),
      boundText(p99Ms),
    ]),
  ];
}

/** A number of requests, such as `0`, `0.4` or `1,204`. */
export function countText(count: number): string {
  const rounded = count < 9.95 ? Math.round(count * 10) / 10 : Math.round(count);
  return rounded.toLocaleString("en-US");
}

function boundText(boundMs: number | undefined): string {
  if (boundMs === undefined) return "";
  return boundMs === Infinity ? `> ${REQUEST_TIME_BOUNDS_MS.at(-1)! / 1000} s` : `≤ ${boundMs} ms`;
}

/**
 * The request counters of a keyspace in the earlier sample. Undefined if the uptime shows a restart, because
 * a restart resets the counters.
 */
function countsBefore(before: Status, now: Status, keyspace: string): RequestStatus | undefined {
  if (now.uptime_ms < before.uptime_ms) return undefined;
  return before.requests?.find((each) => each.keyspace === keyspace);
}

function addSince(sum: Sum, now: RequestStatus, before: RequestStatus | undefined): void {
  sum.ok += now.ok - (before?.ok ?? 0);
  sum.failed += now.failed - (before?.failed ?? 0);
  for (const [index, count] of now.times.entries()) {
    sum.times[index] = (sum.times[index] ?? 0) + count - (before?.times[index] ?? 0);
  }
}

function rateOf({ ok, failed, times }: Sum, spanMs: number): Rate {
  const perMs = spanMs > 0 ? 1000 / spanMs : 0;
  return {
    perSecond: (ok + failed) * perMs,
    failedPerSecond: failed * perMs,
    p50Ms: boundOf(times, 0.5),
    p99Ms: boundOf(times, 0.99),
  };
}

function boundOf(times: readonly number[], share: number): number | undefined {
  const wanted = share * times.reduce((sum, count) => sum + count, 0);
  if (wanted === 0) return undefined;
  let seen = 0;
  const index = times.findIndex((count) => {
    seen += count;
    return seen >= wanted;
  });
  return REQUEST_TIME_BOUNDS_MS[index] ?? Infinity;
}
