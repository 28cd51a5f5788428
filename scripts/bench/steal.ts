/** Measures the CPU time that the host of a virtual machine withholds from it. The p99 rises with it. @module */
import { attempt } from "../../src/base/attempt.ts";

/** The position of `steal` in a line of `/proc/stat`. The times after it are already part of earlier ones. */
const STEAL_INDEX = 7;

/** Returns a function that tells the stolen share of all CPU time since this call, if the system reports it. */
export function startStealMeter(
  readStat = (): string => Deno.readTextFileSync("/proc/stat"),
): () => number | undefined {
  const begin = attempt(() => parseTicks(readStat()));
  return () => {
    const end = attempt(() => parseTicks(readStat()));
    if (begin === undefined || end === undefined || end.total === begin.total) return undefined;
    return (end.stolen - begin.stolen) / (end.total - begin.total);
  };
}

function parseTicks(stat: string): { stolen: number; total: number } | undefined {
  const ticks = /^cpu +(.*)/.exec(stat)?.[1]?.split(" ", STEAL_INDEX + 1).map(Number) ?? [];
  const stolen = ticks[STEAL_INDEX];
  return stolen === undefined ? undefined : { stolen, total: ticks.reduce((a, b) => a + b) };
}

/** The remark for a table; none if the share was not measured. */
export function stealLines(stolenShare: number | undefined): string[] {
  if (stolenShare === undefined) return [];
  return [`the host stole ${(100 * stolenShare).toFixed(1)} % of the CPU time during the run`];
}
