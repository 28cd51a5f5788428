/** Writes saved results into the pages that show them. @module */
import { attempt } from "../../src/base/attempt.ts";
import { printError } from "../print.ts";
import { operationName } from "./dialects.ts";
import type { Machine } from "./machine.ts";
import type { Row } from "./measurement.ts";
import { PAGES } from "./paths.ts";
import { headerLines, tableOf, tableReport } from "./report.ts";
import { loadResults, type Results, type SavedTable, saveResults, type Table } from "./results.ts";
import { stealLines } from "./steal.ts";

const BLOCK = /^(<!-- deno task bench --table (\S+) -->)$.*?^<!-- end -->$/gms;
const SETUP_FIELDS = ["commit", "deno", "cpu", "cpuCount", "kernel"] as const;

/** The texts that are derived from saved results. `setup` is the commit and the machine of `ycsb`. */
const DERIVED = new Map([
  [
    "speed",
    () => speedText(loadResults("etcd"), loadResults<SavedTable>("ycsb"), loadResults<SavedTable>("latency")),
  ],
  ["setup", () => setupLines().map((line) => `- ${line}`).join("\n")],
]);

/** The results or the derived text of this name, in Markdown. Throws `UsageError`. */
export function savedText(name: string): string {
  return DERIVED.get(name)?.() ?? markdownOf(loadResults<Results | SavedTable>(name));
}

/** Like `savedText`, but without the commit and the machine if `setup` already names them. */
export function pageText(name: string): string {
  if (DERIVED.has(name)) return savedText(name);
  return markdownOf(loadResults<Results | SavedTable>(name), loadResults("ycsb").machine);
}

/** Results in Markdown. They name their commit and machine unless these are the same as in `known`. */
export function markdownOf(saved: Results | SavedTable, known?: Machine): string {
  const { machine } = saved;
  const [shown, binary] = "load" in saved ? [tableOf(saved), saved.load.binary] : [saved, saved.binary];
  const isKnown = SETUP_FIELDS.every((field) => machine[field] === known?.[field]);
  const versions = `quartet from ${binary}${machine.peer === undefined ? "" : `, ${machine.peer}`}`;
  const header = isKnown ? [versions] : headerLines(machine, binary);
  const remarks = [...header, ...stealLines(machine.stolenShare), ...shown.remarks];
  return tableReport({ ...shown, remarks }).lines.join("\n");
}

function setupLines(): string[] {
  const { machine, binary } = loadResults<SavedTable>("ycsb");
  return [
    `quartet ${machine.release} (${machine.commit}), Deno ${machine.deno}`,
    ...headerLines(machine, binary).slice(1),
  ];
}

/** Saves results, and renews each marked table for which there are results. */
export function publish(name: string, results: Results | SavedTable): void {
  printError(`saved in ${saveResults(name, results)}`);
  const renew = (block: string, mark: string, name: string): string =>
    attempt(() => `${mark}\n\n${pageText(name)}\n\n<!-- end -->`) ?? block;
  for (const page of PAGES) Deno.writeTextFileSync(page, Deno.readTextFileSync(page).replace(BLOCK, renew));
}

/** The README's sentences on speed, from the results of `--peer etcd`, `--ycsb` and `--latency`. */
export function speedText(etcd: Results, ycsb: SavedTable, latency: SavedTable): string {
  const setups = [etcd, ycsb, latency].map(({ machine }) =>
    `quartet ${machine.release} on ${machine.cpuCount} cores (${machine.cpu})`
  );
  const put = (clientCount: number): Row =>
    etcd.rows.find(({ run }) => operationName(run) === "put" && run.clientCount === clientCount)!;
  const [many, one] = [put(64), put(1)];
  const gets = (column: string): number => figureOf(ycsb, "C, only gets", column);
  const pause = (fate: string, store: string): string =>
    rounded(figureOf(latency, `gap, leader ${fate}`, store));
  return [
    `We measured ${[...new Set(setups)].join(" and ")}, shared by three servers and the client, without TLS.`,
    "",
    `- With 64 calls in flight, a strong keyspace takes about ${
      rounded(many.ours.perSecond.median)
    } synced puts ` +
    `a second (${many.run.valueBytes} bytes each), which is ${
      rounded(many.ratio!.median)
    } times etcd's rate; ` +
    `with one call in flight, the factor is ${rounded(one.ratio!.median)}.`,
    `- With 64 calls in flight, an eventual keyspace answers about ${
      rounded(gets("ops/s (min–max)"))
    } quorum gets ` +
    `a second (1 kB each), only ${
      rounded(100 * gets("× Redis"))
    } % of the rate of Redis, which reads one copy.`,
    `- With default timeouts, strong puts pause for about ${
      pause("killed", "strong")
    } ms when the leader's process is ` +
    `killed (etcd: ${pause("killed", "etcd")} ms), and for ${pause("frozen", "strong")} ms when it freezes ` +
    `(etcd: ${pause("frozen", "etcd")} ms).`,
  ].join("\n");
}

/** The first figure of a cell, which is the median if a range follows. */
function figureOf({ titles, rows }: Table, rowName: string, column: string): number {
  const row = rows.find(([name]) => name === rowName)!;
  return parseFloat(row[titles.indexOf(column)]!);
}

function rounded(figure: number): string {
  return figure.toLocaleString("en-US", { maximumSignificantDigits: 2 });
}
