/** Tests of `deno task bench --engine`. @module */
import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { loadLevelDb } from "../../scripts/bench/engine/leveldb_store.ts";
import { engineLines, measureEngines } from "../../scripts/bench/engine/measurement.ts";
import { QUARTET } from "../../scripts/bench/engine/quartet_store.ts";
import { parseBenchOptions } from "../../scripts/bench/options.ts";
import { UsageError } from "../../src/cli/text/arguments.ts";

Deno.test("The engine benchmark measures each kind of work, and removes its stores", async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-engine-" });
  try {
    const load = { keyCount: 500, valueBytes: 10, rounds: 1 };
    // The engine is compared with itself, because the addon of LevelDB is missing here.
    const rows = await measureEngines([QUARTET, QUARTET], load, directory);
    assertEquals(
      rows.map(({ work }) => work),
      ["sequential fill", "durable fill", "random fill", "hot gets", "absent gets", "scans of 100"],
    );
    for (const { work, ours, peer, ratio } of rows) {
      assertEquals(ratio.median, ours.perSecond / peer.perSecond, work);
      assert(ours.perSecond > 0 && ours.p99Us > 0, work);
    }
    assertEquals([...Deno.readDirSync(directory)], []);
    const lines = engineLines(load, rows);
    assertEquals(lines.length, 3 + rows.length);
    assertStringIncludes(lines[0]!, "500 entries, values of 10 bytes");
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("Without its addon, the engine benchmark says that LevelDB cannot be loaded", async () => {
  await assertRejects(() => loadLevelDb("./no_addon.node"), UsageError, "--engine needs LevelDB");
});

Deno.test("The engine benchmark has its own defaults", () => {
  const { mode, keyCount, valueSizes, rounds } = parseBenchOptions(["--engine"]);
  assertEquals([mode, keyCount, valueSizes, rounds], ["engine", 200_000, [100], 5]);
});
