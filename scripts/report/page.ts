/** Renders a report as a short Markdown page. The same data always produces the same page. @module */
import { describeOperators } from "../soak/operator_summary.ts";
import type { SoakSummary } from "../soak/soak_tally.ts";
import { isUnguarded } from "./hazard.ts";
import { plainText, table } from "./markdown_table.ts";
import { grouped, plural } from "./plural.ts";
import { bugsFoundBy, omissionsOf, problemsOf, type ReportData, type Scores } from "./report_data.ts";
import { TEST_KINDS } from "./test_kind.ts";
import { plainName, type TestResult, whyIgnored } from "../test/results.ts";

/** The maximum number of failed runs that the report lists. */
const FAILED_SHOWN_MAX = 20;

/** The text of the page. */
export function renderReport(data: ReportData): string {
  const lines = [
    "# Test report",
    "",
    ...verdictLines(data),
    "",
    ...surroundingLines(data),
    "",
    "## Tests",
    "",
    ...testLines(data),
    "",
    ...hazardLines(data),
    "",
    "## Simulated clusters",
    "",
    ...simulationLines(data.soak.value),
    "",
    `With the reckless operator, ${plural(data.operators.runCount, "seed")}: ${
      describeOperators(data.operators)
    }.`,
    "",
    "## Strong keyspaces",
    "",
    ...scoreLines(data.scores.value),
    "",
    "## Planted bugs",
    "",
    `The tests found ${
      bugsFoundBy(data.tests).length
    } of the ${data.bugCount} bugs in \`scripts/planted/\`. ` +
    "Each is planted in a copy of the code, where a test must fail. A checker must also find some of them in a range of seeds.",
    "",
    "## Not in this report",
    "",
    "`deno task fuzz`, `deno task bench`, the long runs in [README.md](README.md), and the cluster tests on " +
    "the compiled binary.",
  ];
  return lines.join("\n") + "\n";
}

/** The lines that say whether everything passed, and which parts the report leaves out. */
function verdictLines(data: ReportData): string[] {
  const problems = problemsOf(data);
  const omissions = omissionsOf(data);
  const parts = [
    plural(data.tests.filter(({ outcome }) => outcome === "passed").length, "test"),
    plural(data.soak.value.runCount, "simulated run"),
    plural(data.scores.value.scores.length, "scored scenario"),
    plural(bugsFoundBy(data.tests).length, "planted bug"),
  ];
  return [
    problems.length > 0 ? `**Failed:** ${problems.join("; ")}.` : `**Passed:** ${parts.join(", ")}.`,
    ...(omissions.length > 0 ? ["", `**Incomplete:** ${omissions.join("; ")}.`] : []),
  ];
}

function surroundingLines({ surroundings }: ReportData): string[] {
  const { madeAt, commit, quartet, deno, v8, typescript, systems } = surroundings;
  return [
    "Written by `deno task report` for the commit below. `+` means that files differed from the commit.",
    "",
    ...table(
      ["", ""],
      [
        ["commit", `\`${commit}\``],
        ["made", madeAt],
        ["versions", `quartet ${quartet}, Deno ${deno}, V8 ${v8}, TypeScript ${typescript}`],
        ["system", systems.join("; ")],
      ],
    ),
  ];
}

function testLines({ tests: results, testSeconds }: ReportData): string[] {
  const row = (kind: string, some: readonly TestResult[]): string[] => {
    const count = (wanted: TestResult["outcome"]): string =>
      grouped(some.filter(({ outcome }) => outcome === wanted).length);
    const files = new Set(some.map(({ file }) => file));
    return [kind, grouped(files.size), count("passed"), count("failed"), count("ignored")];
  };
  const name = (result: TestResult): string => `${plainText(plainName(result))} (\`${result.file}\`)`;
  const unpassed = results.flatMap((result) => {
    if (result.outcome === "failed") return [`- **failed:** ${name(result)}`];
    if (result.outcome === "passed") return [];
    return [`- ignored: ${name(result)}: ${plainText(whyIgnored(result) ?? "no reason given")}`];
  });
  return [
    `${plural(results.length, "test")} in ${testSeconds.toFixed(0)} s.`,
    "",
    ...table(
      ["kind", "files", "passed", "failed", "ignored"],
      [
        ...TEST_KINDS.map((kind) => row(kind, results.filter((result) => result.kind === kind))),
        row("all", results),
      ],
    ),
    ...(unpassed.length === 0 ? [] : ["", ...unpassed]),
  ];
}

function hazardLines({ hazards }: ReportData): string[] {
  const failed = hazards.filter(({ guards }) => guards.some(({ outcome }) => outcome === "failed"));
  const unrun = hazards.filter(({ guards }) => isUnguarded(guards));
  const names = (some: ReportData["hazards"]): string => some.map(({ number }) => number).join(", ");
  const passedCount = hazards.length - failed.length - unrun.length;
  return [
    `Hazards in [src/README.md](../src/README.md) whose tests passed: ${passedCount} of ${hazards.length}.` +
    (failed.length > 0 ? ` **Failed:** ${names(failed)}.` : "") +
    (unrun.length > 0 ? ` Not run: ${names(unrun)}.` : ""),
  ];
}

function simulationLines(soak: SoakSummary): string[] {
  const { runCount, seconds, simulatedMs, okCount, operationCount, failed, marks } = soak;
  const share = operationCount === 0 ? 0 : Math.floor(100 * okCount / operationCount);
  const markCounts = Object.values(marks);
  const shown = failed.slice(0, FAILED_SHOWN_MAX).map(({ seed, wrong }) =>
    `- **failed:** \`deno task sim ${seed}\`: ${plainText(wrong)}`
  );
  const more = failed.length - shown.length;
  const listed = (counts: Readonly<Record<string, number>>): string =>
    Object.entries(counts).map(([name, count]) => `${name} ${grouped(count)}`).join(", ");
  return [
    `${plural(runCount, "seed")} in ${seconds.toFixed(0)} s, ${
      (simulatedMs / 3_600_000).toFixed(1)
    } simulated hours. ` +
    `${grouped(okCount)} of ${plural(operationCount, "request")} succeeded (${share} %) ` +
    "before the final reads of each run. The table counts the judged histories, which include those reads. " +
    `Searches over budget: ${soak.overBudgetCount}.`,
    ...(shown.length === 0 ? [] : ["", ...shown]),
    ...(more > 0 ? [`- and ${more} more`] : []),
    "",
    ...table(
      ["operation", "succeeded", "failed", "unknown"],
      Object.entries(soak.operations).filter(([, { ok, fail, info }]) => ok + fail + info > 0)
        .map(([op, { ok, fail, info }]) => [op, grouped(ok), grouped(fail), grouped(info)]),
    ),
    "",
    ...table(
      ["checker", "histories", "violations"],
      Object.entries(soak.judges).map(([judge, { historyCount, objectionCount }]) => [
        judge,
        grouped(historyCount),
        objectionCount === 0 ? "0" : `**${grouped(objectionCount)}**`,
      ]),
    ),
    "",
    `Faults: ${listed(soak.faults)}.`,
    "",
    `Rare branches reached: ${markCounts.filter((count) => count > 0).length} of ${markCounts.length}. ` +
    "`deno task soak` lists the others.",
    "",
    `Trace hashes: ${soak.traces.map(({ seed, trace }) => `seed ${seed} \`${trace}\``).join(", ")}.`,
  ];
}

function scoreLines({ scores }: Scores): string[] {
  const failed = scores.filter(({ ok }) => !ok);
  return [
    "Scenarios in `tests/sim/ladder/`; the last number in each name is the number of replicas. Times are simulated milliseconds, with a mean round trip " +
    "of 10. `deno task score` prints more.",
    "",
    ...table(
      ["scenario", "requests", "unanswered", "messages", "median", "p99", "without a leader"],
      scores.map((score) => [
        score.scenario,
        ...[
          score.requests,
          score.unanswered,
          score.messages,
          score.median_ms,
          score.p99_ms,
          score.leaderless_ms,
        ]
          .map((figure) => grouped(Math.round(figure))),
      ]),
    ),
    ...(failed.length === 0 ? [] : [""]),
    ...failed.map(({ scenario, problems }) => `- **failed:** ${scenario}: ${plainText(problems.join("; "))}`),
  ];
}
