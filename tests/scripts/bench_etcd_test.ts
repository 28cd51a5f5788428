/** Tests of the comparison with etcd in `scripts/bench/`. @module */
import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import type { LoadCommand } from "../../scripts/bench/load_command.ts";
import { measure, type Row } from "../../scripts/bench/measurement.ts";
import { parseBenchOptions } from "../../scripts/bench/options.ts";
import { outputOf } from "../../scripts/bench/programs.ts";
import { PEERS, startQuartet, syncsIn } from "../../scripts/bench/stores.ts";
import { UsageError } from "../../src/cli/text/arguments.ts";
import { unless, WHY_NOT_LINUX } from "../harness/abilities.ts";

Deno.test("An error names a missing program and the packages to install", async () => {
  const words = "no-such-program is not on PATH; on Debian: apt-get install a b";
  await assertRejects(() => outputOf("no-such-program", [], "a b"), UsageError, words);
  assertStringIncludes(await outputOf(Deno.execPath(), ["--version"], "deno"), `deno ${Deno.version.deno}`);
});

Deno.test("etcd's syncs are those of its log, and two for each commit of its store", () => {
  const metrics = [
    "# TYPE etcd_disk_wal_fsync_duration_seconds histogram",
    'etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"} 7',
    "etcd_disk_wal_fsync_duration_seconds_count 1.2e+06",
    "etcd_disk_backend_commit_duration_seconds_count 40",
    "",
  ];
  assertEquals(syncsIn(metrics.join("\n")), 1_200_080);
  assertEquals(syncsIn(""), 0);
});

/** The reason why etcd cannot be measured here; undefined if it can. */
const whyNoEtcd = WHY_NOT_LINUX ??
  await PEERS.etcd.version().then(() => undefined, () => "etcd or Go is not installed");

Deno.test({
  ...unless(whyNoEtcd, "The load on etcd makes and counts operations like the load on quartet"),
  async fn(): Promise<void> {
    await using etcd = await PEERS.etcd.start({ generatorCount: 1, isLibrary: false });
    const command: LoadCommand = {
      store: "etcd",
      op: "get",
      level: undefined,
      keyCount: 100,
      clientCount: 8,
      connectionCount: 2,
      places: etcd.places,
      valueBytes: 128,
      durationMs: 300,
      operationCount: 100,
    };
    const early = await etcd.load.run(command);
    assertEquals(
      [early.latency.count, early.errorCount, early.firstError],
      [0, 100, "a get returned no value"],
    );
    const syncCount = await etcd.syncCount!();
    const puts = await etcd.load.run({ ...command, op: "put" });
    assertEquals([puts.latency.count, puts.errorCount], [100, 0]);
    assert((await etcd.syncCount!())! > syncCount!, "puts were not synced");
    const gets = await etcd.load.run({ ...command, operationCount: undefined });
    assertEquals([gets.errorCount, gets.latency.count > 0], [0, true]);
    assert(gets.latency.quantileUs(0.5) > 0 && gets.latency.quantileUs(1) < 1000 * command.durationMs * 10);
  },
});

Deno.test({
  ...unless(whyNoEtcd, "Bench measures three replicas in turn with three members of etcd"),
  async fn(): Promise<void> {
    const shape = ["--clients", "4", "--keys", "100", "--seconds", "1", "--rounds", "1"];
    const options = parseBenchOptions(["--peer", "etcd", "--ops", "put", ...shape]);
    await using quartet = await startQuartet(options);
    await using etcd = await PEERS.etcd.start({ generatorCount: 1, isLibrary: false });
    const rows = await measure([quartet, etcd], options);
    const [{ ours, peer: theirs, ratio }] = rows as [Row];
    assertEquals([ours.firstError, theirs?.firstError], [undefined, undefined]);
    assertEquals([ours.serverCpuUs.length, theirs?.serverCpuUs.length], [3, 3]);
    assert(ours.syncsPerOperation! > 0 && theirs!.syncsPerOperation! > 0, "puts were not synced");
    assert(ratio!.median > 0);
  },
});
