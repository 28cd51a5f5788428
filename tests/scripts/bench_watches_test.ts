/** Tests of `deno task bench --watches`. @module */
import { assert, assertEquals } from "@std/assert";
import { Bystander } from "../../scripts/bench/library/watch_probes.ts";
import { watchRows, type WatchSample } from "../../scripts/bench/watches.ts";

Deno.test("One bad round of three shows in the ranges and in the changes of leader", () => {
  const calm: WatchSample = {
    programCpuPercent: 1,
    serversCpuPercent: 2,
    putsPerSecond: 3000,
    resetCount: 0,
    longestGetMs: 40,
    hasLeaderChanged: false,
    medianDelayMs: 50,
    longestDelayMs: 60,
  };
  const bad = { ...calm, putsPerSecond: 100, resetCount: 7, longestGetMs: 6000, hasLeaderChanged: true };
  assertEquals(watchRows([[calm, bad, calm], [calm]]).map(([, ...cells]) => cells), [
    ["1.0 (1.0–1.0)", "1.0 (1.0–1.0)"],
    ["2.0 (2.0–2.0)", "2.0 (2.0–2.0)"],
    ["3000 (100–3000)", "3000 (3000–3000)"],
    ["0 (0–7)", "0 (0–0)"],
    ["40 (40–6000)", "40 (40–40)"],
    ["1 of 3", "0 of 1"],
    ["50 (50–50)", "50 (50–50)"],
    ["60 (60–60)", "60 (60–60)"],
  ]);
});

Deno.test("A bystander's wait includes failed gets, also if the run ends before the answer", async () => {
  const callsMs: number[] = [];
  const bystander = new Bystander(() => {
    callsMs.push(performance.now());
    return callsMs.length < 3 ? Promise.reject(new Error("timeout")) : Promise.resolve("value");
  });
  const longestMs = await bystander.finish();
  assertEquals(callsMs.length, 3);
  assert(longestMs >= callsMs[2]! - callsMs[0]!, `${longestMs} ms`);
});
