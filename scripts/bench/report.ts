/** Formats measurements as text for the user. @module */
import { formatTable } from "../../src/cli/text/table.ts";
import { table } from "../report/markdown_table.ts";
import { plural } from "../report/plural.ts";
import { operationName, type Run } from "./dialects.ts";
import type { Machine } from "./machine.ts";
import { type Measured, type Row, runName } from "./measurement.ts";
import type { Results, Table } from "./results.ts";
import { spreadText } from "./rounds.ts";

/** The result of a measurement. */
export interface Report {
  /** The fields that this measurement adds to the JSON object. */
  readonly fields: object;
  /** The text for the user. */
  readonly lines: readonly string[];
  readonly exitCode?: number;
  /** What `--save` keeps. */
  readonly table?: Table;
}

/** A report in Markdown that can be saved. */
export function tableReport(shown: Table): Report {
  const lines = [...shown.remarks.map((text) => `- ${text}`), "", ...table(shown.titles, shown.rows)];
  return { fields: shown, lines, table: shown };
}

/** The columns of the table for one store: the title, and a function that formats the value. */
const COLUMNS: Readonly<Record<string, (measured: Measured) => string>> = {
  "p50 ms": ({ p50Us }) => milliseconds(p50Us),
  "p99": ({ p99Us }) => milliseconds(p99Us),
  "p99.9": ({ p999Us }) => milliseconds(p999Us),
  "max": ({ maxUs }) => milliseconds(maxUs),
  "errors": ({ errorCount }) => String(errorCount),
  "CPU µs/op": ({ cpuUs }) => micro(cpuUs.median),
  "by process": ({ serverCpuUs }) => serverCpuUs.map(micro).join(" "),
  "load": ({ generatorCpuUs }) => micro(generatorCpuUs),
  "syncs/op": ({ syncsPerOperation, tracedSyncsPerOperation }) =>
    [syncsPerOperation?.toFixed(3), tracedSyncsPerOperation?.toFixed(3).concat(" (strace)")]
      .filter((text) => text !== undefined).join(", "),
  "RSS MB": ({ rssBytes }) => rssBytes.map((bytes) => Math.round(bytes / 1e6)).join(" "),
};

/** The lines before the results: the versions and the machine. */
export function headerLines(machine: Machine, binary: string): string[] {
  const { kernel, deno, peer, commit, cpu, cpuCount, fdatasyncUs, loadAverage } = machine;
  return [
    `quartet ${commit} from ${binary}, Deno ${deno}${peer === undefined ? "" : `, ${peer}`}`,
    `${cpuCount} × ${cpu}, ${kernel}, load average ${loadAverage.toFixed(2)}`,
    `fdatasync p50 ${fdatasyncUs} µs (512 bytes of an existing file)`,
  ];
}

/** One line that describes the load. */
function loadLine(
  { rounds, seconds, connections, coordinator, generatorCount, hasLease }: Results["load"],
): string {
  const processes = `${generatorCount} load process${generatorCount === 1 ? "" : "es"}`;
  const target = `connections: ${connections}, coordinator: ${coordinator}`;
  return `${plural(rounds, "round")} of ${seconds} s, ${target}, ${processes}${
    hasLease ? ", with a lease" : ""
  }`;
}

/** Formats the load parameters and the results table, followed by the warnings. */
export function resultLines(results: Results): string[] {
  const titles = ["op", "clients", "bytes", "store", "ops/s (min–max)", "ratio (min–max)"];
  const cells = [[...titles, ...Object.keys(COLUMNS)]];
  for (const row of results.rows) {
    for (const [store, measured] of storesOf(row)) {
      const shown = row.ratio && measured === row.ours ? spreadText(row.ratio, 2) : "";
      const figures = Object.values(COLUMNS).map((show) => show(measured));
      cells.push([...runCells(row.run), store, spreadText(measured.perSecond, 0), shown, ...figures]);
    }
  }
  return [loadLine(results.load), "", ...formatTable(cells), ...warnings(results)];
}

function storesOf({ ours, peer }: Row): [string, Measured][] {
  return Object.entries({ quartet: ours, ...(peer && { peer }) });
}

/** What may distort the figures: failed operations, and busy load generators. */
function warnings({ rows, load }: Results): string[] {
  const lines = [];
  let busiest = 0;
  for (const row of rows) {
    for (const [store, { errorCount, firstError, generatorBusy }] of storesOf(row)) {
      busiest = Math.max(busiest, generatorBusy / load.generatorCount);
      if (errorCount > 0) {
        lines.push(`${runName(row.run)}, ${store}: ${errorCount} errors, first: ${firstError}`);
      }
    }
  }
  if (busiest > 0.85) {
    const share = `${Math.round(busiest * 100)} % of a processor`;
    lines.push(
      `each load process used up to ${share}, which may limit the rate; ` +
        `try --generators ${load.generatorCount + 1} on a machine with free processors`,
    );
  }
  return lines;
}

/** Saved results as a table with one row for each run. */
export function tableOf(results: Results): Table {
  const titles = [
    ...["op", "clients", "bytes", "ops/s (min–max)", "peer ops/s", "ratio (min–max)"],
    ...["p50 ms", "p99 ms", "CPU µs/op", "syncs/op"],
  ];
  const rows = results.rows.map(({ run, ours, peer, ratio }) => {
    const both = (show: (measured: Measured) => string): string =>
      peer ? `${show(ours)} / ${show(peer)}` : show(ours);
    return [
      ...runCells(run),
      spreadText(ours.perSecond, 0),
      peer?.perSecond.median.toFixed(0) ?? "",
      ratio ? spreadText(ratio, 2) : "",
      both(({ p50Us }) => milliseconds(p50Us)),
      both(({ p99Us }) => milliseconds(p99Us)),
      both(({ cpuUs }) => micro(cpuUs.median)),
      both((measured) => (measured.syncsPerOperation ?? measured.tracedSyncsPerOperation)?.toFixed(2) ?? "–"),
    ];
  });
  return { remarks: [loadLine(results.load), ...warnings(results)], titles, rows };
}

/** The cells that identify a run: the operation, the number of clients and the value size. */
function runCells(run: Run): string[] {
  return [operationName(run), String(run.clientCount), String(run.valueBytes)];
}

export function milliseconds(us: number): string {
  return (us / 1000).toFixed(us < 10_000 ? 2 : 1);
}

export function micro(us: number): string {
  return us.toFixed(us < 10 ? 1 : 0);
}
