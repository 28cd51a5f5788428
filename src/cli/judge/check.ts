/** `check`: runs the consistency checkers on a history. @module */
import { plainWord } from "../../base/typed_text.ts";
import { headlineOf } from "../../checker/headline.ts";
import { describeOperation } from "../../checker/history/operation_text.ts";
import { type LineProblem, parseHistory, PROBLEMS_MAX } from "../../checker/history/parser.ts";
import { judgeHistory, type Model, MODELS, parseModel } from "../../checker/judge.ts";
import { renderTimeline } from "../../checker/timeline/timeline.ts";
import type { Verdict } from "../../checker/verdict.ts";
import { type Arguments, UsageError } from "../text/arguments.ts";
import { nearestOf } from "../../base/nearest.ts";
import type { Output } from "../text/output.ts";
import { printable } from "../../base/printable.ts";
import type { LocalVerb } from "../text/verb.ts";
import { orUsageError, readText, writeTimeline } from "./named_file.ts";

const MODEL_DEFAULT: Model = "quorum";
const EXIT: Readonly<Record<Verdict["outcome"], number>> = { ok: 0, violated: 1, unknown: 2 };

/** Maximum size of a history file. Why: the whole history is read into memory. */
const HISTORY_BYTES_MAX = 512 * 1024 * 1024;

/** Maximum number of times that the same error message is printed. */
const ALIKE_MAX = 2;

/** Maximum number of violations that are printed after the first. */
const SHOWN_MAX = 10;

/** The `check FILE` verb. */
export const CHECK: LocalVerb = {
  name: "check",
  words: "FILE",
  summary: "checks a history of client operations for consistency",
  details:
    `FILE is a history, as workload writes it; - reads stdin. For its format, see quartet help histories. The model selects the checks:

  quorum        quorum reads see earlier quorum writes, no acknowledged write is lost, all copies become equal, and no request is refused while enough replicas are live
  linearizable  every key behaves like a single register
  sessions      each client reads its own writes, and never an older value than before
  causal        the guarantees of sessions also hold across clients that read each other's writes, and a single order of all writes explains all reads
  convergent    some time after the last write, all servers return the same value, and that value was put; for workload --servers --converge

quorum exempts a stale get whose level does not overlap that of the write, such as ONE after QUORUM, and a write that only lost
disks had acknowledged. sessions and causal exempt a get marked maybe_stale. An ok verdict counts these operations.

Prints the verdict, and for a violation a small set of operations that shows it. --timeline writes the history as a web
page that marks these operations. Exits with 0 if no violation was found, 1 for a violation, and 2 if the history is invalid
or does not allow a verdict.

EXAMPLES
  quartet client check history.ndjson
  quartet client check history.ndjson --model linearizable --timeline history.html
  quartet client --json check - < history.ndjson`,
  flags: {
    model: { value: "MODEL", help: `${MODELS.join(", ")}; default ${MODEL_DEFAULT}` },
    timeline: { value: "FILE", help: "write the history as a web page" },
    json: { help: "one JSON object on stdout, nothing else" },
  },
  async run({ words, flags }: Arguments, output: Output): Promise<number> {
    const [path, ...rest] = words;
    if (path === undefined || rest.length > 0) {
      throw new UsageError(`check takes one FILE, but ${words.length} arguments were given; - reads stdin`);
    }
    const foreign = [...flags.keys()].find((flag) => !Object.hasOwn(CHECK.flags, flag));
    if (foreign !== undefined) throw new UsageError(`check takes no --${foreign}: it uses no cluster`);
    const model = modelOf(flags.get("model"));
    const source = path === "-" ? "stdin" : path;
    const parsed = parseHistory(
      await orUsageError(`${source} cannot be read`, readText(path, HISTORY_BYTES_MAX)),
    );
    if (!parsed.ok) {
      throw new UsageError(`invalid history:\n${problemLines(parsed.failure, path).join("\n")}`);
    }
    const verdict = judgeHistory(parsed.value, model);
    const page = flags.get("timeline");
    if (page !== undefined) await writeTimeline(page, renderTimeline(parsed.value, verdict));
    print(verdict, model, page, output);
    return EXIT[verdict.outcome];
  },
};

/**
 * Formats the errors, one per line. Prints the same error at most `ALIKE_MAX` times; a final line counts the
 * omitted errors.
 */
function problemLines(problems: readonly LineProblem[], path: string): string[] {
  const counts = new Map<string, number>();
  const lines = problems.flatMap(({ line, message }) => {
    const count = (counts.get(message) ?? 0) + 1;
    counts.set(message, count);
    return count > ALIKE_MAX ? [] : [`${path}:${line}: ${message}`];
  });
  const restCount = problems.length - lines.length;
  if (restCount === 0) return lines;
  return [...lines, `and ${problems.length < PROBLEMS_MAX ? "" : "at least "}${restCount} more such errors`];
}

function modelOf(text: string | undefined): Model {
  if (text === undefined) return MODEL_DEFAULT;
  const model = parseModel(plainWord(text));
  if (model !== undefined) return model;
  const nearest = nearestOf(text, MODELS);
  throw new UsageError(
    `--model ${text}: unknown model; ${
      nearest === undefined ? `known: ${MODELS.join(", ")}` : `did you mean ${nearest}?`
    }`,
  );
}

/** The object that `check --json` prints. */
export function verdictObject(
  verdict: Verdict,
  { model, timeline }: { readonly model: Model; readonly timeline: string | undefined },
): Record<string, unknown> {
  const violations = verdict.outcome === "violated" ? verdict.violations : [];
  return {
    ok: verdict.outcome === "ok",
    outcome: verdict.outcome,
    model,
    sentence: verdict.sentence,
    violations: violations.map(({ judge, headline, sentence, operations }) => ({
      judge,
      headline: headlineOf({ headline, sentence }),
      sentence,
      operations: operations.map(describeOperation),
    })),
    timeline,
  };
}

function print(verdict: Verdict, model: Model, page: string | undefined, output: Output): void {
  const violations = verdict.outcome === "violated" ? verdict.violations : [];
  if (output.isJson) return output.json(verdictObject(verdict, { model, timeline: page }));
  const paint = output.paintOut;
  const colour = { ok: paint.green, violated: paint.red, unknown: paint.yellow }[verdict.outcome];
  const headline = violations[0] ? headlineOf(violations[0]) : verdict.sentence;
  output.line(`${colour(verdict.outcome)}  ${printable(headline)}`);
  if (violations[0]?.operations.length === 0) output.line(`  ${printable(verdict.sentence)}`);
  for (const operation of violations[0]?.operations ?? []) {
    output.line(`  ${printable(describeOperation(operation))}`);
  }
  for (const violation of violations.slice(1, 1 + SHOWN_MAX)) {
    output.line(`${paint.dim("also")}  ${printable(headlineOf(violation))}`);
  }
  const restCount = violations.length - 1 - SHOWN_MAX;
  if (restCount > 0) output.line(`and ${restCount} more; --json lists all of them`);
  if (page !== undefined) output.note(`timeline written to ${page}`);
}
