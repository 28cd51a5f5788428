/** Formats the fuzzing results for one cluster as text. @module */
import { lengthMs, type Quantiles } from "./latencies.ts";
import type { Summary } from "./judge.ts";

/** The lines of the report. `directory` contains the logs after a violation. */
export function reportLines(name: string, summary: Summary, directory: string): string[] {
  const { attacks, load, standstill, disk, violations } = summary;
  const attackCount = Object.values(attacks).reduce((sum, count) => sum + count, 0);
  const sizes = Object.entries(summary.rss).map(([id, { startBytes, endBytes, peakBytes }]) => {
    const times = (endBytes / Math.max(1, startBytes)).toFixed(2);
    return `${id} RSS ${megabytes(startBytes)} → ${megabytes(endBytes)} (× ${times}), peak ${
      megabytes(peakBytes)
    }`;
  });
  const stalls = disk?.stalls ?? [];
  const longestMs = Math.max(0, ...stalls.map((stall) => lengthMs([stall])));
  const details = [
    Object.entries(attacks).sort().map(([kind, count]) => `${kind} ${count}`).join(", "),
    ...sizes,
    `polite requests: ${summary.requests}, failed: ${summary.requests_not_done}, ` +
    `failed because of disk stalls: ${summary.requests_excused}`,
    `polite, no attack:    ${latency(summary.quiet)}`,
    `polite under attack:  ${latency(summary.attacked)}`,
    ...(stalls.length === 0 ? [] : [
      "excluding requests delayed by a disk stall (the limits apply to these values):",
      `  no attack:          ${latency(summary.quiet_without_stalls)}`,
      `  under attack:       ${latency(summary.attacked_without_stalls)}`,
    ]),
    `machine: load average up to ${load.max.toFixed(1)} on ${load.processors} processors; ` +
    `the fuzzer was delayed ${standstill.count} times, by up to ${standstill.worst_ms} ms`,
    disk === null
      ? "disk: unknown, because the probe failed"
      : `disk: stalled ${stalls.length} times, for ${seconds(lengthMs(stalls))} of ${
        seconds(disk.watched_ms)
      }, ` +
        `longest stall ${seconds(longestMs)}, slowest sync ${disk.worst_ms} ms`,
    ...summary.unproved.map((text) => `UNPROVED ${text}`),
    ...violations.map((text) => `VIOLATED ${text}`),
    ...(violations.length === 0 ? [] : [`logs and the list of attacks: ${directory}`]),
  ];
  return [
    `${name}: ${attackCount} attacks over ${summary.connections} connections ` +
    `(${summary.connections_not_taken} not accepted), ${megabytes(summary.bytes)} sent`,
    ...details.map((line) => `  ${line}`),
  ];
}

function latency({ count, p50_us, p99_us, p999_us, max_us }: Quantiles): string {
  const [p50, p99, p999, max] = [p50_us, p99_us, p999_us, max_us].map((us) => `${(us / 1000).toFixed(1)} ms`);
  return `${count} requests, p50 ${p50}, p99 ${p99}, p99.9 ${p999}, max ${max}`;
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}

function megabytes(bytes: number): string {
  return `${(bytes / 1e6).toFixed(1)} MB`;
}
