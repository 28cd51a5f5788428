/**
 * For each origin, the spans of stamps in which this replica has all of the origin's writes to eventual
 * keyspaces.
 *
 * A span covers the writes with `after` < stamp <= `until`. The replica has all such writes to its assigned
 * keys, or newer versions. A span remains valid as long as the data directory exists, except while the
 * replica fetches newly assigned keys.
 * @module
 */
import { decodeText, encodeText } from "../../base/bytes.ts";
import { mark } from "../../base/mark.ts";
import type { Stamp } from "../../versions/stamp.ts";
import type { Origin } from "../../versions/version.ts";

/** All writes of an origin with `after` < stamp <= `until`. */
export interface StampRange {
  readonly after: Stamp;
  readonly until: Stamp;
}

interface OwnSpan extends StampRange {
  until: Stamp;
}

/** The ranges of stamps (spans) in which this replica has all writes of one origin. */
interface OriginRanges {
  /** Invariant: the spans are sorted, and neither overlap nor touch. */
  readonly spans: readonly OwnSpan[];
  /**
   * The stamp at which each run (one process lifetime) of the origin began. Invariant: the stamps are in
   * ascending order.
   */
  readonly runs: readonly Stamp[];
}

const UNKNOWN: OriginRanges = { spans: [], runs: [] };

/** The maximum number of stamp ranges, and of process starts (`runs`), that are remembered for each origin. */
const SPANS_MAX = 8;

/** The maximum number of origins that are stored on disk, and of stamp ranges and process starts per origin. */
const STORED_ORIGINS_MAX = 64;
const STORED_SPANS_MAX = 6;

/**
 * The maximum number of origins that are remembered per member. Why: a replica gets a new origin each time it
 * is wiped.
 */
const ORIGINS_PER_MEMBER_MAX = 8;

/** The spans for which one replica has all writes. */
export class Spans {
  #originsMax = 0;
  #known = new Map<Origin, OriginRanges>();

  constructor({ memberCount }: { readonly memberCount: number }) {
    this.setMemberCount(memberCount);
  }

  setMemberCount(memberCount: number): void {
    this.#originsMax = ORIGINS_PER_MEMBER_MAX * memberCount;
  }

  /** Adds a span, which may be empty or overlap with others. */
  add(origin: Origin, span: StampRange): void {
    const before = this.#known.get(origin) ?? UNKNOWN;
    let { after, until } = span;
    const last = before.spans.at(-1);
    // Fast path: the new span starts within the last span.
    if (last !== undefined && last.after <= after && after <= last.until) {
      if (until > last.until) last.until = until;
      return;
    }
    const others: OwnSpan[] = [];
    for (const other of before.spans) {
      if (other.until < after || other.after > until) {
        others.push(other);
        continue;
      }
      after = Math.min(after, other.after);
      until = Math.max(until, other.until);
    }
    const spans = [...others, { after, until }].sort((a, b) => a.after - b.after);
    if (spans.length > SPANS_MAX) mark("spans: old span forgotten");
    this.#set(origin, { ...before, spans: spans.slice(-SPANS_MAX) });
  }

  /** Records the stamp at which a process of the origin started. */
  addRun(origin: Origin, run: Stamp): void {
    const before = this.#known.get(origin) ?? UNKNOWN;
    if (before.runs.includes(run)) return;
    this.#set(origin, { ...before, runs: [...before.runs, run].sort((a, b) => a - b).slice(-SPANS_MAX) });
  }

  /** Encodes only the latest spans for storage. Why: the record must fit into a log segment. */
  encode(): Uint8Array {
    const latest = this.#byLatestStamp().slice(-STORED_ORIGINS_MAX);
    return encodeText(JSON.stringify(latest.map(([origin, { spans, runs }]) => [origin, {
      spans: spans.slice(-STORED_SPANS_MAX),
      runs: runs.slice(-STORED_SPANS_MAX),
    }])));
  }

  /** Restores stored spans. Requires: bytes from `encode`, before any `add`. */
  load(bytes: Uint8Array): void {
    this.#known = new Map(JSON.parse(decodeText(bytes)));
  }

  /** Whether a known span of the origin contains the given span. */
  has(origin: Origin, { after, until }: StampRange): boolean {
    return this.reach(origin, after) >= until;
  }

  /** The end of the span of an origin that contains the stamp `after`; -1 if there is no such span. */
  reach(origin: Origin, after: Stamp): Stamp {
    const { spans } = this.#known.get(origin) ?? UNKNOWN;
    return spans.find((span) => span.after <= after && after <= span.until)?.until ?? -1;
  }

  /** The stamp at which the origin's process last started before `stamp`; 0 if no such start is known. */
  runOf(origin: Origin, stamp: Stamp): Stamp {
    return this.#known.get(origin)?.runs.findLast((run) => run < stamp) ?? 0;
  }

  /** The end of the last span; 0 if there is none. */
  endOf(origin: Origin): Stamp {
    return this.#known.get(origin)?.spans.at(-1)?.until ?? 0;
  }

  #set(origin: Origin, known: OriginRanges): void {
    this.#known.set(origin, known);
    if (this.#known.size <= this.#originsMax) return;
    mark("spans: old origin forgotten");
    this.#known.delete(this.#byLatestStamp().find(([other]) => other !== origin)![0]);
  }

  /** All origins, ordered by their latest stamp. */
  #byLatestStamp(): [Origin, OriginRanges][] {
    return [...this.#known].sort(([, a], [, b]) => latestIn(a) - latestIn(b));
  }
}

function latestIn({ spans, runs }: OriginRanges): Stamp {
  return Math.max(spans.at(-1)?.until ?? 0, runs.at(-1) ?? 0);
}
