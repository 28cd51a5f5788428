/** Writes saved results into the pages that show them. @module */
import { join } from "@std/path";
import { attempt } from "../../src/base/attempt.ts";
import { printError } from "../print.ts";
import { table } from "../report/markdown_table.ts";
import { ROOT } from "../repository.ts";
import { operationName } from "./dialects.ts";
import { headerLines, markdownLines, tableReport } from "./report.ts";
import { loadResults, type Results, type SavedTable, saveResults } from "./results.ts";

export const PAGES = ["README.md", "scripts/bench/README.md"].map((path) => join(ROOT, path));

const BLOCK = /^(<!-- deno task bench --table (\S+) -->)$.*?^<!-- end -->$/gms;

/** The results of this name in Markdown; `summary` is taken from several. Throws `UsageError`. */
export function savedText(name: string): string {
  if (name === "summary") return summaryLines().join("\n");
  const saved = loadResults<Results | SavedTable>(name);
  if ("load" in saved) return markdownLines(saved).join("\n");
  const remarks = [...headerLines(saved.machine, saved.binary), ...saved.remarks];
  return tableReport({ ...saved, remarks }).lines.join("\n");
}

/** Saves results, and renews each marked table for which there are results. */
export function publish(name: string, results: Results | SavedTable): void {
  printError(`saved in ${saveResults(name, results)}`);
  const renew = (block: string, mark: string, name: string): string =>
    attempt(() => `${mark}\n\n${savedText(name)}\n\n<!-- end -->`) ?? block;
  for (const page of PAGES) Deno.writeTextFileSync(page, Deno.readTextFileSync(page).replace(BLOCK, renew));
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
    ["by default: only gets (YCSB C)", "1 kB", ...workload("C")],
    ["by default: 5 % puts (YCSB B)", "1 kB", ...workload("B")],
    ["by default: half puts (YCSB A)", "1 kB", ...workload("A")],
    ["gets of one copy", "128 B", ...small("library-redis", "get-ONE", 64, "Redis")],
    ["gets of one copy, one call at a time", "128 B", ...small("library-redis", "get-ONE", 1, "Redis")],
    ["linearizable gets", "128 B", ...small("etcd", "get", 64, "etcd")],
    ["linearizable puts", "128 B", ...small("etcd", "put", 64, "etcd")],
  ]);
}
