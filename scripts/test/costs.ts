/** What tests cost in CPU time: the budget of the quick ones, and a table by which files are dealt to processes. @module */
import { join } from "@std/path";
import { ROOT } from "../repository.ts";
import { AFTER_FILE } from "./registration.ts";
import type { TestResult } from "./results.ts";
import { DEAR_LIST } from "./selection.ts";

/** For each file, the CPU milliseconds of its quick tests and of the others, with those of their child processes. */
export const COSTS_FILE = "tests/costs.json";

/** For all quick tests, without loading them and without their child processes. */
const BUDGET_SECONDS = 30;

/** One test's share of all quick tests. Unlike seconds, it is the same on a slow machine. */
const SHARE_MAX = 0.02;

/** About what it takes to load a file. Files whose tests take less are not in the table. */
const FILE_MS = 50;

type Costs = Record<string, readonly [quickMs: number, otherMs: number]>;
type IsQuick = (result: TestResult) => boolean;

function readCosts(): Costs {
  return JSON.parse(Deno.readTextFileSync(join(ROOT, COSTS_FILE)));
}

function secondsOf(results: readonly TestResult[]): number {
  return results.reduce((sum, { cpuSeconds = 0 }) => sum + cpuSeconds, 0);
}

/** Returns the expected cost of a file. */
export function costsOfFiles({ isQuickOnly }: { readonly isQuickOnly: boolean }): (path: string) => number {
  const costs = readCosts();
  return (path) => {
    const [quickMs, otherMs] = costs[path] ?? [0, 0];
    return FILE_MS + quickMs + (isQuickOnly ? 0 : otherMs);
  };
}

/** Cuts the paths into runs of about equal cost, the dearest first. Neighbours stay together: they load the same code. */
export function deal(paths: readonly string[], count: number, costOf: (path: string) => number): string[][] {
  const sumOf = (some: readonly string[]): number => some.reduce((sum, path) => sum + costOf(path), 0);
  const share = sumOf(paths) / count;
  let dealt = 0;
  const runs = Map.groupBy(paths, (path) => {
    dealt += costOf(path);
    return Math.floor((dealt - costOf(path) / 2) / share);
  });
  return [...runs.values()].sort((a, b) => sumOf(b) - sumOf(a));
}

/** Replaces the costs of the files in `results`, and drops those of files that are not in `paths`. */
export function writeCosts(results: readonly TestResult[], isQuick: IsQuick, paths: readonly string[]): void {
  const costs = readCosts();
  const msOf = (some: readonly TestResult[]): number => {
    const seconds = secondsOf(some) + some.reduce((sum, { childSeconds = 0 }) => sum + childSeconds, 0);
    return 10 * Math.round(100 * seconds);
  };
  for (const [file, own] of Map.groupBy(results, ({ file }) => file)) {
    costs[file] = [msOf(own.filter(isQuick)), msOf(own.filter((each) => !isQuick(each)))];
  }
  const lines = paths.filter((path) => costs[path]?.some((ms) => ms > FILE_MS))
    .map((path) => `  "${path}": [${costs[path]!.join(", ")}]`);
  Deno.writeTextFileSync(join(ROOT, COSTS_FILE), `{\n${lines.join(",\n")}\n}\n`);
}

/** Names the quick tests that take more than their share, and compares the sum with the budget. */
export function budgetLines(quick: readonly TestResult[]): string[] {
  const sum = secondsOf(quick);
  const dear = quick.filter((each) => secondsOf([each]) > SHARE_MAX * sum);
  const advice = `These take more than ${
    100 * SHARE_MAX
  } % each; make them cheaper, or add them to ${DEAR_LIST}:`;
  return [
    ...dear.length === 0 ? [] : [advice],
    ...dear.map((each) =>
      `${secondsOf([each]).toFixed(2).padStart(6)} s  ${each.file}${AFTER_FILE}${each.name}`
    ),
    `${quick.length} quick tests took ${sum.toFixed(1)} s of CPU time: ${
      sum > BUDGET_SECONDS ? "OVER" : "within"
    } their budget of ${BUDGET_SECONDS} s`,
  ];
}
