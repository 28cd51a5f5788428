/** Tests of saved results and reports in `scripts/bench/`. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes, assertThrows } from "@std/assert";
import { join } from "@std/path";
import type { Machine } from "../../scripts/bench/machine.ts";
import type { Measured, Row } from "../../scripts/bench/measurement.ts";
import { parseBenchOptions } from "../../scripts/bench/options.ts";
import { markdownOf, pageText, speedText } from "../../scripts/bench/pages.ts";
import { PAGES } from "../../scripts/bench/paths.ts";
import { resultLines } from "../../scripts/bench/report.ts";
import {
  loadResults,
  type Results,
  resultsOf,
  savedTableOf,
  saveResults,
} from "../../scripts/bench/results.ts";
import { UsageError } from "../../src/cli/text/arguments.ts";

const MACHINE: Machine = {
  kernel: "linux 6.1 x86_64",
  deno: "2.8.3",
  peer: "Redis 7.0.15",
  commit: "abc1234",
  cpu: "a processor",
  cpuCount: 2,
  fdatasyncUs: 100,
  loadAverage: 0,
};

function measuredAt(perSecond: number): Measured {
  return {
    perSecond: { median: perSecond, min: perSecond - 10, max: perSecond + 10 },
    p50Us: 500,
    p99Us: 1500,
    p999Us: 12_000,
    maxUs: 20_000,
    errorCount: 0,
    cpuUs: { median: 100, min: 90, max: 110 },
    serverCpuUs: [40, 60],
    generatorCpuUs: 5.25,
    generatorBusy: 0.4,
    syncsPerOperation: 0.5,
    rssBytes: [100e6, 120e6],
  };
}

function resultsAt(perSecond: number, peerPerSecond: number, takenAt = "2026-11-20T00:00:00.000Z"): Results {
  const ratio = perSecond / peerPerSecond;
  const row: Row = {
    run: { op: "put", level: "TWO", clientCount: 16, valueBytes: 128 },
    ours: measuredAt(perSecond),
    peer: measuredAt(peerPerSecond),
    ratio: { median: ratio, min: ratio - 0.1, max: ratio + 0.1 },
  };
  return { ...resultsOf(MACHINE, parseBenchOptions([]), [row]), takenAt };
}

Deno.test("The table has rows for quartet and the peer, and remarks on errors and limits", () => {
  const results = resultsAt(1000, 2000);
  const [row] = results.rows as [Row];
  const lines = resultLines(results).slice(2);
  assertEquals(lines.length, 3);
  assertStringIncludes(
    lines[1]!,
    "quartet  1000 (990–1010)   0.50 (0.40–0.60)  0.50    1.50  12.0   20.0  0",
  );
  assertStringIncludes(lines[2]!, "peer     2000 (1990–2010)");
  const spoiled = { ...row, ours: { ...row.ours, errorCount: 3, firstError: "timeout", generatorBusy: 0.9 } };
  const remarks = resultLines({ ...results, rows: [spoiled] }).slice(5);
  assertEquals(remarks[0], "put-TWO at 16 clients, 128 bytes, quartet: 3 errors, first: timeout");
  assertStringIncludes(remarks[1]!, "90 % of a processor");
  assertStringIncludes(markdownOf({ ...results, rows: [spoiled] }), `- ${remarks[0]}\n- ${remarks[1]}\n`);
});

Deno.test("A table shows the stolen share only if it was measured", () => {
  const textOf = (machine: Machine): string => markdownOf({ ...resultsAt(1, 1), machine }, MACHINE);
  assertStringIncludes(textOf({ ...MACHINE, stolenShare: 0.034 }), "- the host stole 3.4 %");
  assertStringIncludes(textOf({ ...MACHINE, stolenShare: 0 }), "- the host stole 0.0 %");
  assert(!textOf(MACHINE).includes("stole"));
});

Deno.test("A table names its commit and machine unless the page has already named the same", () => {
  const results = resultsAt(1, 1);
  const firstLine = (known?: Machine): string => markdownOf(results, known).split("\n")[0]!;
  assertEquals(firstLine({ ...MACHINE, loadAverage: 1 }), "- quartet from source, Redis 7.0.15");
  for (const known of [undefined, { ...MACHINE, commit: "abc1234+" }, { ...MACHINE, cpu: "another" }]) {
    assertEquals(firstLine(known), "- quartet abc1234 from source, Deno 2.8.3, Redis 7.0.15");
  }
});

Deno.test("Results say how the clients were connected", () => {
  const { load } = resultsOf(MACHINE, parseBenchOptions(["--peer", "etcd"]), []);
  assertEquals([load.connections, load.coordinator], ["one per 64 clients", "leader"]);
});

Deno.test("Results are saved by name", async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-results-" });
  try {
    assertThrows(() => loadResults("a", directory), UsageError, "--save NAME");
    const [first, second] = [
      resultsAt(1, 1, "2026-11-21T00:00:00.000Z"),
      resultsAt(2, 2, "2026-11-20T00:00:00.000Z"),
    ];
    saveResults("a", first, directory);
    saveResults("b", second, directory);
    assertEquals(loadResults("a", directory), first);
    assertEquals(loadResults("b", directory), second);
    assertThrows(() => loadResults("c", directory), UsageError, "known: a b");
    await Deno.writeTextFile(join(directory, "old.json"), '{"format":0}');
    assertThrows(() => loadResults("old", directory), UsageError, "measure them again");
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("The sentences on speed have rounded medians, and name each release that was measured", () => {
  const putsOf = (clientCount: number, perSecond: number): Row => ({
    ...resultsAt(perSecond, 1000).rows[0]!,
    run: { op: "put", level: undefined, clientCount, valueBytes: 128 },
  });
  const machine = { ...MACHINE, release: "2.0.0" };
  const etcd = { ...resultsAt(1, 1), machine, rows: [putsOf(1, 876), putsOf(64, 12_345)] };
  const ycsb = savedTableOf(machine, "source", {
    remarks: [],
    titles: ["workload", "× Redis", "ops/s (min–max)"],
    rows: [["A, half puts", "9 (9–9)", "9 (9–9)"], ["C, only gets", "0.57 (0.1–0.9)", "45678 (1–99999)"]],
  });
  const latency = savedTableOf({ ...MACHINE, release: "1.0.0" }, "source", {
    remarks: [],
    titles: ["times in ms", "etcd", "strong"],
    rows: [
      ["gap, leader frozen", "4444 (1–5000)", "333 (1–400)"],
      ["gap, leader killed", "22 (1–30)", "1 (0–2)"],
    ],
  });
  const [setup, , puts, gets, failover] = speedText(etcd, ycsb, latency).split("\n");
  assertMatch(setup!, /^We measured quartet 2\.0\.0 on 2 cores \(a processor\) and quartet 1\.0\.0 on /);
  assertMatch(puts!, / 12,000 synced puts .* 12 times .* the factor is 0\.88\./);
  assertMatch(gets!, / 46,000 quorum gets .* 57 % /);
  assertMatch(failover!, / 1 ms .* killed \(etcd: 22 ms\).* 330 ms .* freezes \(etcd: 4,400 ms\)/);
});

Deno.test("The pages contain the saved results", () => {
  const page = PAGES.map((path) => Deno.readTextFileSync(path)).join("\n");
  const tables = [...page.matchAll(/^<!-- deno task bench --table (\S+) -->\n\n(.*?)\n\n<!-- end -->$/gms)];
  assert(tables.length > 0, "the page shows no table");
  for (const [, name, text] of tables) {
    assertEquals(text, pageText(name!));
  }
});

Deno.test("--library measures 1, 64 and 1024 calls on one connection, and refuses flags that it would ignore", () => {
  const { clientCounts, connectionCount, operations } = parseBenchOptions(["--library", "--peer", "redis"]);
  assertEquals([clientCounts, connectionCount, operations.length], [[1, 64, 1024], 1, 2]);
  for (const other of [["--http"], ["--connections", "2"]]) {
    assertThrows(() => parseBenchOptions(["--library", ...other]), UsageError, `--library and ${other[0]}`);
  }
});
