/**
 * Checks that a cluster comes to rest: some time after the last request, it sends and writes about as little as an idle
 * cluster with the same configuration.
 *
 * The checker looks for one quiet stretch of a given length. So work that ends passes, and so do retries whose pauses
 * keep growing. Work that repeats with shorter pauses than the stretch fails, however long the cluster is watched.
 * @module
 */

/** A number of messages or writes, and their size. */
export interface Amount {
  readonly count: number;
  readonly bytes: number;
}

/** What a cluster has done in one second. */
export interface Activity {
  /** By sender, receiver and kind of message, such as `r1>r3 snapshot`. */
  readonly sent: ReadonlyMap<string, Amount>;
  /** By replica. */
  readonly written: ReadonlyMap<string, Amount>;
}

/**
 * A cluster at rest may do this many times as much as an idle one. An idle cluster lets one message serve several
 * purposes, which is not possible with a member that is away or behind.
 */
export const IDLE_TIMES = 3;

const MEASURES = [
  { part: "sent", unit: "count", text: "messages sent" },
  { part: "sent", unit: "bytes", text: "bytes sent" },
  { part: "written", unit: "bytes", text: "bytes written to disks" },
] as const;

type Measure = typeof MEASURES[number];

/** A finding names this many of the largest sources. */
const SOURCES_SHOWN = 4;

/**
 * Describes the work that does not end, or returns undefined if `seconds` has a quiet stretch of `stretch` seconds.
 * `idle` is the activity of an idle cluster. Requires: `seconds` is at least as long as the stretch.
 */
export function judgeRest(
  seconds: readonly Activity[],
  { idle, stretch }: { readonly idle: readonly Activity[]; readonly stretch: number },
): string | undefined {
  const excessesIn = (part: readonly Activity[]): Measure[] =>
    MEASURES.filter((measure) => rateOf(part, measure) > IDLE_TIMES * rateOf(idle, measure));
  for (let end = seconds.length; end >= stretch; end--) {
    if (excessesIn(seconds.slice(end - stretch, end)).length === 0) return undefined;
  }
  const last = seconds.slice(-stretch);
  const figures = excessesIn(last).map((measure) =>
    `${Math.ceil(rateOf(last, measure))} ${measure.text} (idle: ${Math.ceil(rateOf(idle, measure))}; ` +
    `most by ${largestSources(last, measure)})`
  );
  return `the cluster was never at rest for ${stretch} s in ${seconds.length} s without requests; ` +
    `in the end, each second: ${figures.join(", ")}`;
}

/** The mean of a measure per second, by source. */
function ratesBySource(seconds: readonly Activity[], { part, unit }: Measure): Map<string, number> {
  const rates = new Map<string, number>();
  for (const second of seconds) {
    for (const [source, amount] of second[part]) {
      rates.set(source, (rates.get(source) ?? 0) + amount[unit] / seconds.length);
    }
  }
  return rates;
}

function rateOf(seconds: readonly Activity[], measure: Measure): number {
  return [...ratesBySource(seconds, measure).values()].reduce((sum, rate) => sum + rate, 0);
}

function largestSources(seconds: readonly Activity[], measure: Measure): string {
  return [...ratesBySource(seconds, measure)].sort(([, a], [, b]) => b - a).slice(0, SOURCES_SHOWN)
    .map(([source, rate]) => `${source} ${Math.ceil(rate)}`).join(", ");
}
