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
  ["medians", () => mediansText(loadResults<SavedTable>("latency"))],
  ["fan-out", () => fanOutText(loadResults<SavedTable>("watches"))],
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

/** The median latencies of `--latency`, as a sentence. */
export function mediansText(latency: Table): string {
  const [put, get] = ["put", "get"].map((op) => besidePeers(latency, `${op}, p50 / p99`));
  return `At a light load, a strong keyspace's median put takes ${put},\nand its median get ${get}.`;
}

/** The delay of the slowest watcher in `--watches`, as a sentence. */
export function fanOutText(watches: Table): string {
  const count = parseInt(watches.remarks[0]!).toLocaleString("en-US");
  const delay = besidePeers(watches, "one change reaches the slowest watcher, ms");
  return `One change reaches the last of ${count} watches after ${delay}.`;
}

/** The median gaps of `--latency`, as sentences. */
export function failoverText(latency: Table): string {
  const [killed, frozen] = ["killed", "frozen"].map((fate) => besidePeers(latency, `gap, leader ${fate}`));
  return `When the leader's process is killed, a strong keyspace's puts pause for ${killed}.\n` +
    `When it freezes, as if its machine had died, they pause for ${frozen}.`;
}

/** The first figure of a row for a strong keyspace, and in brackets for the peers. */
function besidePeers({ titles, rows }: Table, rowName: string): string {
  const row = rows.find(([name]) => name === rowName)!;
  const time = (store: string): string =>
    `${parseFloat(row[titles.indexOf(store)]!).toLocaleString("en-US")} ms`;
  const peers = ["etcd", "NATS"].filter((peer) => titles.includes(peer));
  return `${time("strong")} (${peers.map((peer) => `${peer}: ${time(peer)}`).join(", ")})`;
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
  const { release, deno, cpuCount, cpu } = loadResults("etcd").machine;
  return [
    `These figures are from quartet ${release} on Deno ${deno}, with TLS off.`,
    `Three servers and the client share ${cpuCount} cores (${cpu}); the rates depend heavily on the machine.`,
    "",
    ...table(["load", "values", "calls in flight", "calls a second", "compared with"], [
      ["linearizable gets", "128 B", "64", ...small("etcd", "get", 64, "etcd")],
      ["linearizable puts", "128 B", "64", ...small("etcd", "put", 64, "etcd")],
      ["linearizable puts", "128 B", "1", ...small("etcd", "put", 1, "etcd")],
      ["quorums, half gets and half puts (YCSB A)", "1 kB", "64", ...workload("A")],
    ]),
  ];
}
