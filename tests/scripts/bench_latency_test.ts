/** Tests of `deno task bench --latency`. @module */
import { assertEquals, assertThrows } from "@std/assert";
import { healthyRows } from "../../scripts/bench/latency.ts";
import { startStealMeter } from "../../scripts/bench/steal.ts";
import { parseNatsVersion } from "../../scripts/bench/stores.ts";
import { UsageError } from "../../src/cli/text/arguments.ts";

Deno.test("One bad round of three shows in the latencies and in the failed calls", () => {
  const calm = { putMs: [2, 2], getMs: [1], watchMs: [3], failedCount: 0, stolenShare: 0.01 };
  const bad = { putMs: [2, 90], getMs: [40], watchMs: [200], failedCount: 1, stolenShare: 0.1 };
  assertEquals(healthyRows([[calm, bad, calm], [{ ...calm, stolenShare: undefined }]]), [
    ["put, p50 / p99", "2.0 / 90.0", "2.0 / 2.0"],
    ["get, p50 / p99", "1.0 / 40.0", "1.0 / 1.0"],
    ["number of these calls that failed", "1", "0"],
    ["CPU time stolen during these calls, %", "4.0", "–"],
    ["watch at a follower, p50 / max", "3.0 / 200.0", "3.0 / 3.0"],
  ]);
});

Deno.test("The stolen share covers only the measurement, and is unknown if the system reports none", () => {
  const shareOf = (...stats: string[]): number | undefined => startStealMeter(() => stats.shift()!)();
  const begin = "cpu  100 0 0 100 0 0 0 500 0 0\ncpu0 1 1 1 1 1 1 1 1 1 1\n";
  assertEquals(shareOf(begin, "cpu  150 0 10 130 0 0 0 510 40 0\n"), 0.1);
  assertEquals(shareOf(begin, begin), undefined);
  assertEquals(shareOf("cpu  1 0 0 1\n", "cpu  2 0 0 2\n"), undefined);
});

Deno.test("A NATS whose Raft log may ignore sync_interval is refused", () => {
  for (const version of ["2.10.22", "2.10.3", "2.9.25", "1.4.1", "2.10.23-RC.1", "2.11.0-dev"]) {
    assertThrows(() => parseNatsVersion(`nats-server: v${version}\n`), UsageError, "2.10.23 or later");
  }
  for (const version of ["2.10.23", "2.11.0", "2.15.1", "2.16.0-RC.1", "3.0.0"]) {
    assertEquals(parseNatsVersion(`nats-server: v${version}\n`), version);
  }
  assertThrows(() => parseNatsVersion("no such flag\n"), UsageError, "no such flag");
});
