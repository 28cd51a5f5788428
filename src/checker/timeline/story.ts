/**
 * Describes operations, versions, times and faults in words for the timeline page. The descriptions do not
 * depend on the layout or the markup.
 * @module
 */
import {
  compareVersions,
  type FinalState,
  finalStates,
  heldVersions,
  type History,
  type HistoryFault,
  type HistoryVersion,
  type Operation,
} from "../history/history.ts";
import { nameVersion, shortName, unpadded } from "../history/operation_text.ts";
import type { Verdict, Violation } from "../verdict.ts";
import { cutText, numberText, visibleText } from "./markup.ts";

/** The kinds of faults that a picture distinguishes. */
export type FaultKind = "down" | "paused" | "cut" | "other";

/** Words that identify the kind of a fault. The first match wins. */
const FAULT_WORDS: readonly (readonly [FaultKind, RegExp])[] = [
  ["paused", /paus|stopped by a signal|frozen/i],
  ["cut", /cut (off|from)|nothing (goes|comes|of it)|partition|isolat|one.way|unreachable|severed/i],
  ["down", /did not answer|kill|crash|power|blackout|wipe|disk lost|down|restart|died/i],
];

/** If the first operation starts after this time, pictures and tables show times relative to that start. */
const PLAIN_TIME_MS_MAX = 100_000_000;

/** Maximum number of characters of a value that a sentence shows. */
const VALUE_LENGTH_MAX = 120;

/** Holds a history and its verdict, and describes their parts in words. */
export class TimelineStory {
  readonly history: History;
  readonly verdict: Verdict;
  /** The first reported violation, if any. */
  readonly violation: Violation | undefined;
  /**
   * The operations of the violation.
   * Invariant: the operations are sorted by time, and are the same objects as in the history.
   */
  readonly guilty: readonly Operation[];
  /** All faults and disk losses, sorted by time. */
  readonly faults: readonly HistoryFault[];
  /** The final state of each replica that has a snapshot. */
  readonly finals: ReadonlyMap<string, FinalState>;
  /** All replicas, in the order of their lanes. */
  readonly replicas: readonly string[];
  /** The time that pictures and tables show as 0. */
  readonly originMs: number;
  /** The number that the page shows for each operation of the violation, starting at 1. */
  readonly numbers: ReadonlyMap<Operation, number>;
  readonly #ordinals = new Map<string, ReadonlyMap<string, number>>();

  constructor(history: History, verdict: Verdict) {
    this.history = history;
    this.verdict = verdict;
    this.violation = verdict.outcome === "violated" ? verdict.violations[0] : undefined;
    const known = new Map(history.operations.map((operation) => [nameOf(operation), operation]));
    const accused = (this.violation?.operations ?? []).map((operation) => known.get(nameOf(operation)));
    this.guilty = [...new Set(accused.filter((operation) => operation !== undefined))].sort(byTime);
    this.numbers = new Map(this.guilty.map((operation, index) => [operation, index + 1]));
    this.faults = [
      ...history.faults ?? [],
      ...history.diskLosses.map(({ atMs, replica }) => ({ atMs, replicas: [replica], text: "disk lost" })),
    ].sort((a, b) => a.atMs - b.atMs);
    this.finals = finalStates(history);
    this.replicas = [...new Set([...history.replicas ?? [], ...namedReplicas(history).sort(byName)])];
    const firstMs = history.operations.reduce(
      (least, { invokedMs }) => Math.min(least, invokedMs),
      Infinity,
    );
    this.originMs = firstMs > PLAIN_TIME_MS_MAX && firstMs < Infinity ? Math.floor(firstMs) : 0;
    const versions = new Map<string, Map<string, HistoryVersion>>();
    const note = (key: string, version: HistoryVersion | undefined): void => {
      if (!version) return;
      const known = versions.get(key) ?? new Map<string, HistoryVersion>();
      versions.set(key, known.set(nameVersion(version), version));
    };
    for (const operation of history.operations) {
      note(operation.key, operation.version);
      for (const version of [...operation.siblings ?? [], ...operation.context ?? []]) {
        note(operation.key, version);
      }
    }
    for (const state of this.finals.values()) {
      for (const [key, held] of state) for (const version of heldVersions(held)) note(key, version);
    }
    for (const [key, known] of versions) {
      const sorted = [...known.values()].sort(compareVersions);
      this.#ordinals.set(key, new Map(sorted.map((version, index) => [nameVersion(version), index + 1])));
    }
  }

  /** A time, such as `1200.5 ms`, or `+1200.5 ms` if the page shows times relative to `originMs`. */
  time(ms: number): string {
    if (ms === Infinity) return "never";
    return `${this.originMs > 0 ? "+" : ""}${numberText(ms - this.originMs)} ms`;
  }

  /** A duration, such as `1200.5 ms`. */
  length(lengthMs: number): string {
    return `${numberText(lengthMs)} ms`;
  }

  /** A fault with its replicas and times. */
  faultSentence({ atMs, replicas, text, untilMs }: HistoryFault): string {
    const whom = replicas.length === 0 ? "all replicas" : replicas.join(", ");
    if (untilMs === undefined) return `${whom}: ${text}, at ${this.time(atMs)}`;
    const end = untilMs === Infinity ? "until the end" : `to ${this.time(untilMs)}`;
    return `${whom}: ${text}, from ${this.time(atMs)} ${end}`;
  }

  /** The rank of a version among all versions of its key in the history, such as `#2`. */
  ordinal(key: string, version: HistoryVersion | undefined): string {
    const place = version && this.#ordinals.get(key)?.get(nameVersion(version));
    return place === undefined ? "" : `#${place}`;
  }

  /** A short label for a bar: `put 7 = v5`. */
  label(operation: Operation, valueLengthMax = 18): string {
    const { op, outcome } = operation;
    const key = visibleText(cutText(shortName(operation.key), 14));
    if (op === "get") {
      if (outcome !== "ok") return `get ${key} ✗`;
      const length = Math.ceil(valueLengthMax / (operation.siblings?.length ?? 1));
      return `get ${key} → ${contentsOf(operation).map((value) => shortValue(value, length)).join(" | ")}`;
    }
    const mark = { ok: "", fail: " ✗", info: " ?" }[outcome];
    if (op === "delete") return `delete ${key}${mark}`;
    const value = shortValue(operation.value, valueLengthMax);
    if (op === "put") return `put ${key} = ${value}${mark}`;
    return `cas ${key} ${shortValue(operation.expected, valueLengthMax)} ⇒ ${value}${mark}`;
  }

  /** The text below a bar: the version or the error, and the replicas that answered. */
  receipt(operation: Operation): string {
    const { acked } = operation;
    const by = acked.length > 0 ? `by ${cutText(acked.join(" "), 24)}` : "";
    return [this.#resultText(operation), by].filter((word) => word !== "").join(" · ");
  }

  #resultText({ code, key, outcome, version }: Operation): string {
    if (outcome === "ok") return this.ordinal(key, version);
    if (code !== undefined) return code;
    return outcome === "info" ? "no answer" : "failed";
  }

  /** Describes an operation in full sentences. */
  sentences(operation: Operation): string {
    const { acked, client, coordinator, key, op, outcome, required } = operation;
    const value = contentText(operation);
    const isRead = op === "get";
    const name = `key ${cutText(key, 60)}`;
    const expected = operation.expected === undefined ? "nothing" : quoted(operation.expected);
    const what = {
      get: `get ${name}`,
      put: `put ${name} = ${value}`,
      delete: `delete ${name}`,
      compare_and_set: `set ${name} to ${value} if it holds ${expected}`,
    }[op];
    const replicas = required === 1 ? "replica" : "replicas";
    const need = required === 0 ? "" : `; ${required} ${replicas} must answer`;
    const asked = `At ${this.time(operation.invokedMs)} client ${client} asks ${
      coordinator || "a replica"
    } to ${what}${need}.`;
    const result = this.#outcome(operation, value);
    const verb = isRead ? "Answered" : "Acknowledged";
    const by = acked.length > 0 ? ` ${verb} by ${acked.join(", ")}.` : "";
    const seen = outcome === "ok" && isRead ? this.#seen(operation) : "";
    return `${asked} ${result}${by}${seen}`;
  }

  #seen({ key, version, siblings }: Operation): string {
    if (!siblings) return version ? ` The get returned ${this.version({ key, version })}.` : "";
    return ` The get returned ${
      siblings.map((sibling) => this.version({ key, version: sibling })).join(" and ")
    }.`;
  }

  /** A version in full: `version #2 (r1.a@5)`. */
  version({ key, version }: { readonly key: string; readonly version?: HistoryVersion }): string {
    return version ? `version ${this.ordinal(key, version)} (${nameVersion(version)})` : "no version";
  }

  #outcome(operation: Operation, value: string): string {
    const { code, endedMs, op, outcome } = operation;
    const why = code ? ` (${code})` : "";
    switch (outcome) {
      case "ok":
        if (op === "get") return `At ${this.time(endedMs)} the answer is ${value}.`;
        return `At ${this.time(endedMs)} the request succeeds${
          operation.version ? ` as ${this.version(operation)}` : ""
        }.`;
      case "fail": {
        const end = endedMs === Infinity ? "The request" : `At ${this.time(endedMs)} the request`;
        return `${end} fails${why}: ${op === "get" ? "nothing was read" : "it had no effect"}.`;
      }
      case "info":
        return op === "get"
          ? `The get did not succeed${why}: nothing was read.`
          : `The outcome is unknown${why}: the request may take effect at any later time, or never.`;
    }
  }
}

/** The kind of a fault, from its description. */
export function faultKind({ text }: HistoryFault): FaultKind {
  return FAULT_WORDS.find(([, pattern]) => pattern.test(text))?.[0] ?? "other";
}

/**
 * Compares by invocation time, then by client, key and end time, so that equal histories give equal pages.
 */
export function byTime(a: Operation, b: Operation): number {
  if (a.invokedMs !== b.invokedMs) return a.invokedMs - b.invokedMs;
  if (a.client !== b.client) return a.client - b.client;
  if (a.key !== b.key) return a.key < b.key ? -1 : 1;
  return a.endedMs === b.endedMs ? 0 : a.endedMs - b.endedMs;
}

/** Compares names in natural order: r2 comes before r10. */
export function byName(a: string, b: string): number {
  const [, wordA = "", digitsA = ""] = /^(\D*)(\d*)/.exec(a) ?? [];
  const [, wordB = "", digitsB = ""] = /^(\D*)(\d*)/.exec(b) ?? [];
  if (wordA === wordB && digitsA !== digitsB) {
    return Number(digitsA) - Number(digitsB) || (digitsA < digitsB ? -1 : 1);
  }
  return a < b ? -1 : a > b ? 1 : 0;
}

/** Quotes a value for a table or a sentence. Long values are shortened. */
export function quoted(value: string): string {
  const cut = cutText(unpadded(value), VALUE_LENGTH_MAX);
  return `“${cut}”${cut === value ? "" : ` (${value.length} characters)`}`;
}

/** The values that an operation read or wrote, in quotation marks. */
export function contentText(operation: Operation): string {
  return contentsOf(operation).map((value) => value === undefined ? "nothing" : quoted(value)).join(" and ");
}

/** The values that an operation read or wrote. */
function contentsOf({ siblings, value }: Operation): readonly (string | undefined)[] {
  return siblings ? siblings.map((sibling) => sibling.value ?? undefined) : [value];
}

function shortValue(value: string | undefined, lengthMax: number): string {
  if (value === undefined) return "nothing";
  return value.trim() === ""
    ? `“${visibleText(cutText(value, lengthMax))}”`
    : visibleText(cutText(shortName(value), lengthMax));
}

/**
 * Identifies an operation within its history. The result is unique because a client runs one operation at a
 * time.
 */
function nameOf({ client, invokedMs, key, op, value }: Operation): string {
  return JSON.stringify([client, invokedMs, op, key, value]);
}

function namedReplicas(history: History): string[] {
  const names = new Set<string>();
  for (const { acked, coordinator } of history.operations) {
    if (coordinator !== "") names.add(coordinator);
    for (const replica of acked) names.add(replica);
  }
  for (const { replicas } of history.faults ?? []) {
    for (const replica of replicas) names.add(replica);
  }
  for (const { replica } of [...history.diskLosses, ...history.snapshots ?? []]) names.add(replica);
  return [...names];
}
