/** Parses the text of a history (`histories.md`), and reports invalid lines by line number. @module */
import { fail, ok, type Result } from "../../base/failure.ts";
import { type JsonProblem, parseJsonInput } from "../../base/json_input.ts";
import {
  compareVersions,
  type DiskLoss,
  type HeldKey,
  heldKey,
  heldVersions,
  type History,
  type HistoryFault,
  type Operation,
  OPS,
  type Snapshot,
} from "./history.ts";
import {
  CLIENT,
  COUNT,
  FLAG,
  KEY,
  LEVELS,
  LineFields,
  MILLISECONDS,
  NAME,
  NAMES,
  oneOf,
  SIBLINGS,
  TEXT,
  TRUE,
  VALUE,
  VERSION,
  VERSIONS,
} from "./line_fields.ts";

/** The only format version. */
export const HISTORY_FORMAT = 1;

/** Maximum number of lines in a history. */
const HISTORY_LINES_MAX = 1_000_000;

/** Maximum line length, in characters: a 1 MiB value with worst-case JSON escaping, plus the other fields. */
export const HISTORY_LINE_CHARS_MAX = 6 * 1024 * 1024 + 64 * 1024;

/** Number of invalid lines after which parsing stops. */
export const PROBLEMS_MAX = 20;

/** A problem in one line. */
export interface LineProblem {
  /** The line number. The first line has number 1. */
  readonly line: number;
  readonly message: string;
}

/** The content of the header, which is the first line that is not blank. */
type Header = Omit<History, "operations" | "diskLosses" | "snapshots" | "faults"> & {
  readonly levels: Readonly<Record<string, number>>;
};

const TYPES = [
  "invoke",
  "ok",
  "fail",
  "info",
  "fault",
  "disk_loss",
  "clocks",
  "copies",
  "final",
  "holders",
  "inconclusive",
] as const;

/** Parses a history. On failure, returns the first problems with their line numbers. */
export function parseHistory(text: string): Result<History, readonly LineProblem[]> {
  const parser = new HistoryParser();
  const problems: LineProblem[] = [];
  let number = 0;
  for (let begin = 0; begin < text.length && problems.length < PROBLEMS_MAX;) {
    const newline = text.indexOf("\n", begin);
    const end = newline < 0 ? text.length : newline;
    const message = parser.line(++number, text, begin, end);
    if (message !== undefined) problems.push({ line: number, message });
    begin = end + 1;
  }
  if (problems.length === 0 && !parser.hasHeader) {
    problems.push({ line: 1, message: `the header is missing; a history begins with ${HEADER_EXAMPLE}` });
  }
  return problems.length > 0 ? fail(problems) : ok(parser.history());
}

const HEADER_EXAMPLE = `{"type":"history","format":${HISTORY_FORMAT}}`;

/** An operation whose completion has not been parsed yet. */
interface OpenOperation {
  readonly line: number;
  /** The index of the operation among all operations. */
  readonly index: number;
}

/** Parses a history line by line. */
class HistoryParser {
  readonly #operations: Operation[] = [];
  /** The open operation of each client. */
  readonly #open = new Map<number, OpenOperation>();
  /** Time of the last line of each client. */
  readonly #lastMs = new Map<number, number>();
  readonly #diskLosses: DiskLoss[] = [];
  readonly #faults: HistoryFault[] = [];
  readonly #snapshots = new Map<string, Snapshot & { readonly state: Map<string, HeldKey> }>();
  readonly #holders = new Map<string, ReadonlySet<string>>();
  #header: Header | undefined;
  #clockSpreadMs: number | undefined;
  #copies = 0;
  #inconclusive: string | undefined;

  get hasHeader(): boolean {
    return this.#header !== undefined;
  }

  /** Parses the line `text[begin, end)`, and returns its problem, if any. */
  line(number: number, text: string, begin: number, end: number): string | undefined {
    if (number > HISTORY_LINES_MAX) {
      return `too many lines; at most ${HISTORY_LINES_MAX} are allowed; check fewer keys`;
    }
    if (end - begin > HISTORY_LINE_CHARS_MAX) {
      return `too long: ${end - begin} characters; allowed: ${HISTORY_LINE_CHARS_MAX}, so use shorter values`;
    }
    const whole = text.slice(begin, end).trimEnd();
    const content = whole.trimStart();
    if (content === "") return undefined;
    const json = parseJsonInput(content);
    if (!json.ok) return jsonProblem(json.failure, whole.length - content.length);
    const line = new LineFields(json.value);
    if (!this.#header) this.#onHeader(line);
    else this.#onLine(number, line, this.#header);
    return line.problem;
  }

  /** The parsed history. Requires: the header has been parsed, and no line had a problem. */
  history(): History {
    const { levels: _levels, ...header } = this.#header!;
    return {
      ...header,
      copies: Math.max(header.copies, this.#copies),
      operations: this.#operations,
      clockSpreadMs: this.#clockSpreadMs ?? Infinity,
      diskLosses: this.#diskLosses,
      faults: this.#faults,
      // The snapshots are sorted by time. Why: a file may contain the snapshots of one replica after the
      // snapshots of another.
      snapshots: [...this.#snapshots.values()].sort((a, b) => a.atMs - b.atMs),
      ...(this.#holders.size > 0 && { holders: this.#holders }),
      ...(this.#inconclusive !== undefined && { inconclusive: this.#inconclusive }),
    };
  }

  #onHeader(line: LineFields): void {
    const type = line.required("type", TEXT);
    if (type !== "history") return line.refuse(`the first line must be a header, such as ${HEADER_EXAMPLE}`);
    const format = line.required("format", COUNT);
    if (format !== HISTORY_FORMAT) line.refuse(`"format" is ${format}; allowed: ${HISTORY_FORMAT}`);
    this.#clockSpreadMs = line.optional("clock_spread_ms", MILLISECONDS);
    this.#header = {
      ...line.spread("keyspace", NAME, "keyspace"),
      copies: line.optional("copies", COUNT) ?? 1,
      clockSpreadMs: Infinity,
      ...line.spread("replicas", NAMES, "replicas"),
      levels: line.optional("levels", LEVELS) ?? {},
      ...line.spread("deadline_ms", MILLISECONDS, "deadlineMs"),
      ...line.spread("convergence_bound_ms", MILLISECONDS, "convergenceBoundMs"),
      ...line.spread("collects_tombstones", FLAG, "collectsTombstones"),
    };
    line.finish();
  }

  #onLine(number: number, line: LineFields, header: Header): void {
    const type = line.required("type", oneOf(TYPES));
    if (line.problem !== undefined) return;
    switch (type) {
      case "invoke":
        return this.#onInvoke(number, line, header);
      case "ok":
      case "fail":
      case "info":
        return this.#onCompletion(line, type);
      case "fault":
        return this.#onFault(line);
      case "disk_loss": {
        const loss = { replica: line.required("replica", NAME), atMs: time(line) };
        const copiedMs = line.optional("copied_ms", MILLISECONDS);
        this.#diskLosses.push(copiedMs === undefined ? loss : { ...loss, copiedMs });
        return line.finish();
      }
      case "clocks":
        this.#clockSpreadMs = Math.max(
          this.#clockSpreadMs ?? 0,
          line.required("spread_ms", MILLISECONDS),
        );
        return line.finish();
      case "copies":
        this.#copies = Math.max(this.#copies, line.required("copies", COUNT));
        return line.finish();
      case "inconclusive":
        this.#inconclusive = line.required("text", TEXT);
        return line.finish();
      case "final":
        return this.#onFinal(line);
      case "holders":
        this.#holders.set(
          String(line.required("key", KEY)),
          new Set(line.required("replicas", NAMES)),
        );
        return line.finish();
    }
  }

  #onInvoke(number: number, line: LineFields, { levels }: Header): void {
    const client = line.required("client", CLIENT);
    const invokedMs = time(line);
    const op = line.required("op", oneOf(OPS));
    const key = String(line.required("key", KEY));
    const writes = op === "put" || op === "compare_and_set" ? { value: line.required("value", TEXT) } : {};
    const expected = op === "compare_and_set" ? line.optional("expected", VALUE) ?? undefined : undefined;
    const level = line.optional("level", NAME);
    if (level !== undefined && !Object.hasOwn(levels, level)) {
      line.refuse(`"level" is ${level}, which "levels" in the first line does not define`);
    }
    const required = line.optional("required", COUNT) ?? (level === undefined ? 0 : levels[level] ?? 0);
    const open = this.#open.get(client);
    if (open) {
      line.refuse(
        `client ${client} still has the open operation of line ${open.line}; a client has one operation at a time`,
      );
    }
    this.#step(line, client, invokedMs);
    const operation: Operation = {
      client,
      op,
      key,
      ...writes,
      ...(expected === undefined ? {} : { expected }),
      required,
      coordinator: line.optional("coordinator", NAME) ?? "",
      invokedMs,
      // Without a completion, the outcome stays unknown.
      endedMs: Infinity,
      outcome: "info",
      acked: [],
      ...line.spread("session", NAME, "session"),
      ...line.spread("live", COUNT, "live"),
      ...(op === "put" || op === "delete" ? line.spread("context", VERSIONS, "context") : {}),
    };
    line.finish();
    if (line.problem !== undefined) return;
    this.#open.set(client, { line: number, index: this.#operations.push(operation) - 1 });
  }

  #onCompletion(line: LineFields, outcome: Operation["outcome"]): void {
    const client = line.required("client", CLIENT);
    const endedMs = time(line);
    const open = this.#open.get(client);
    if (!open) return line.refuse(`client ${client} has no open operation; an "invoke" line must come first`);
    const operation = this.#operations[open.index]!;
    const isGet = operation.op === "get";
    // If a get found nothing, its value is null or absent.
    const value = isGet && outcome === "ok" ? line.optional("value", VALUE) : undefined;
    const ended: Operation = {
      ...operation,
      ...(value === undefined || value === null ? {} : { value }),
      ...(outcome === "info" ? { gaveUpMs: endedMs } : { endedMs }),
      outcome,
      ...(outcome === "ok" ? line.spread("version", VERSION, "version") : {}),
      ...(outcome === "ok" && isGet
        ? { ...siblingsOf(line), ...line.spread("maybe_stale", TRUE, "maybeStale") }
        : {}),
      acked: line.optional("acked", NAMES) ?? [],
      ...line.spread("coordinator", NAME, "coordinator"),
      ...(outcome === "ok" ? {} : line.spread("code", NAME, "code")),
      ...line.spread("live", COUNT, "live"),
    };
    this.#step(line, client, endedMs);
    line.finish();
    this.#open.delete(client);
    this.#operations[open.index] = ended;
  }

  #onFault(line: LineFields): void {
    const atMs = time(line);
    const fault: HistoryFault = {
      atMs,
      ...line.spread("until_ms", MILLISECONDS, "untilMs"),
      replicas: line.optional("replicas", NAMES) ?? [],
      text: line.required("text", TEXT),
    };
    if (fault.untilMs !== undefined && fault.untilMs < atMs) {
      line.refuse(`"until_ms" is ${fault.untilMs}, before "time_ms", which is ${atMs}`);
    }
    line.finish();
    this.#faults.push(fault);
  }

  #onFinal(line: LineFields): void {
    const replica = line.required("replica", NAME);
    const atMs = time(line);
    const key = line.optional("key", KEY);
    const held = key === undefined
      ? undefined
      : { ...line.required("version", VERSION), ...line.spread("value", VALUE, "value") };
    line.finish();
    if (line.problem !== undefined) return;
    const name = `${atMs} ${replica}`;
    const snapshot = this.#snapshots.get(name) ?? { replica, atMs, state: new Map<string, HeldKey>() };
    this.#snapshots.set(name, snapshot);
    if (!held) return;
    const others = heldVersions(snapshot.state.get(String(key)));
    if (others.some((other) => compareVersions(other, held) === 0)) {
      line.refuse(`key ${key} has the same version twice on ${replica} at ${atMs} ms`);
    }
    snapshot.state.set(String(key), heldKey([held, ...others]));
  }

  /**
   * Checks that a client's lines are in chronological order. Lines of different clients may be in any order.
   */
  #step(line: LineFields, client: number, ms: number): void {
    const lastMs = this.#lastMs.get(client) ?? 0;
    if (ms < lastMs) line.refuse(`"time_ms" is ${ms}, before client ${client}'s last line at ${lastMs}`);
    this.#lastMs.set(client, ms);
  }
}

/** All siblings, greatest first. A single version must use `version` and `value` instead. */
function siblingsOf(line: LineFields): Pick<Operation, "siblings"> {
  const siblings = line.optional("siblings", SIBLINGS);
  if (!siblings) return {};
  if (siblings.length < 2) {
    line.refuse(
      `"siblings" has ${siblings.length} versions; allowed: 2 or more, so use "version" for a single one`,
    );
  }
  const sorted = [...siblings].sort((a, b) => compareVersions(b, a));
  if (sorted.some((one, index) => index > 0 && compareVersions(one, sorted[index - 1]!) === 0)) {
    line.refuse(`"siblings" has the same version twice`);
  }
  return { siblings: sorted };
}

function time(line: LineFields): number {
  return line.required("time_ms", MILLISECONDS);
}

/** The message for a line that is not valid JSON. `indent` characters were removed from its beginning. */
function jsonProblem({ kind, reason, line, column }: JsonProblem, indent: number): string {
  if (line > 1) return "the lines end with CR; save the file with LF or CR LF";
  const place = `column ${indent + column}: ${reason}`;
  return kind === "syntax" ? `not JSON; each line must be one JSON object (${place})` : place;
}
