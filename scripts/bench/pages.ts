/** Writes saved results into the pages that show them. @module */
import { attempt } from "../../src/base/attempt.ts";
import { printError } from "../print.ts";
import { table } from "../report/markdown_table.ts";
import { operationName } from "./dialects.ts";
import type { Machine } from "./machine.ts";
import { PAGES } from "./paths.ts";
import { headerLines, tableOf, tableReport } from "./report.ts";
import { loadResults, type Results, type SavedTable, saveResults, type Table } from "./results.ts";
import { stealLines } from "./steal.ts";

const BLOCK = /^(<!-- deno task bench --table (\S+) -->)$.*?^<!-- end -->$/gms;
const SETUP_FIELDS = ["commit", "deno", "cpu", "cpuCount", "kernel"] as const;

/** The texts that are derived from saved results. `setup` is the commit and the machine of `ycsb`. */
const DERIVED = new Map([
  ["summary", () => summaryLines().join("\n")],
  ["failover", () => failoverText(loadResults<SavedTable>("latency"))],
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
  return [`quartet ${machine.commit}, Deno ${machine.deno}`, ...headerLines(machine, binary).slice(1)];
}

/** Saves results, and renews each marked table for which there are results. */
export function publish(name: string, results: Results | SavedTable): void {
  printError(`saved in ${saveResults(name, results)}`);
  const renew = (block: string, mark: string, name: string): string =>
    attempt(() => `${mark}\n\n${pageText(name)}\n\n<!-- end -->`) ?? block;
  for (const page of PAGES) Deno.writeTextFileSync(page, Deno.readTextFileSync(page).replace(BLOCK, renew));
}

/** The median gaps of `--latency`, as sentences. */
export function failoverText({ titles, rows }: Table): string {
  const gaps = (fate: string): string => {
    const row = rows.find(([name]) => name === `gap, leader ${fate}`)!;
    const gap = (store: string): string =>
      `${parseFloat(row[titles.indexOf(store)]!).toLocaleString("en-US")} ms`;
    return `${gap("strong")} (etcd: ${gap("etcd")}, NATS: ${gap("NATS")})`;
  };
  return `When the leader's process is killed, a strong keyspace's puts pause for ${gaps("killed")}.\n` +
    `When it freezes, as if its machine had died, they pause for ${gaps("frozen")}.`;
}

function summaryLines(): string[] {
  const cells = (
    rate: number,
    ratio: number,
    peer: string,
  ): string[] => [Math.round(rate).toLocaleString("en-US"), `${ratio.toFixed(2)} × ${peer}`];
  const workload = (letter: string): string[] => {
    const { titles, rows } = loadResults<SavedTable>("ycsb");
    const row = rows.find(([name]) => name!.startsWith(letter))!;
    return cells(parseFloat(row[1]!), parseFloat(row[titles.indexOf("× Redis")]!), "Redis");
  };
  const small = (name: string, op: string, clients: number, peer: string): string[] => {
    const row = loadResults(name).rows.find(({ run }) =>
      operationName(run) === op && run.clientCount === clients
    )!;
    return cells(row.ours.perSecond.median, row.ratio!.median, peer);
  };
  return table(["load", "values", "calls a second", "compared with"], [
    ["linearizable gets", "128 B", ...small("etcd", "get", 64, "etcd")],
    ["linearizable puts", "128 B", ...small("etcd", "put", 64, "etcd")],
    ["quorums, half gets and half puts (YCSB A)", "1 kB", ...workload("A")],
  ]);
}
