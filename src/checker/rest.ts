/**
 * Checks that a cluster comes to rest: some time after the last request, it sends and writes about as little as an idle
 * cluster with the same configuration.
 *
 * The checker looks for one quiet period of a given length, the *stretch*. So background work passes the check if it
 * ends, or if it is retried with ever longer pauses. Work that repeats with pauses shorter than the stretch fails the
 * check, however long the cluster is watched.
 * @module
 */

/** A number of messages or writes, and their size. */
export interface Amount {
  readonly count: number;
  readonly bytes: number;
}

/** What a cluster has done in one second. */
export interface Activity {
  /** The messages sent, by sender, receiver and kind of message, such as `r1>r3 snapshot`. */
  readonly sent: ReadonlyMap<string, Amount>;
  /** The writes to disk, by replica. */
  readonly written: ReadonlyMap<string, Amount>;
}

/**
 * A cluster at rest may send and write this many times as much as an idle cluster. The margin is needed because an idle
 * cluster combines messages, such as the heartbeats of its Raft groups, which is not possible for a member that is
 * unreachable or lags behind.
 */
export const IDLE_TIMES = 3;

const MEASURES = [
  { part: "sent", unit: "count", text: "messages sent" },
  { part: "sent", unit: "bytes", text: "bytes sent" },
  { part: "written", unit: "bytes", text: "bytes written to disks" },
] as const;

type Measure = typeof MEASURES[number];

/** A report names this many of the sources (keys of `sent` or `written`) with the most activity. */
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

/** The mean per second of a measure, such as the bytes sent, for each key of `Activity.sent` or `Activity.written`. */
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
