/**
 * `deno task bench --engine`: compares the storage engine with LevelDB. Runs in a separate process, because
 * only the `deno.json` of this folder lists the addon.
 * @module
 */
import { join } from "@std/path";
import { print } from "../../print.ts";
import { ROOT } from "../../repository.ts";
import { runTask } from "../../task.ts";
import { disposable } from "../interrupt.ts";
import { describeMachine } from "../machine.ts";
import { parseBenchOptions } from "../options.ts";
import { publish } from "../pages.ts";
import { headerLines } from "../report.ts";
import { savedTableOf } from "../results.ts";
import { startStealMeter, stealLines } from "../steal.ts";
import { loadLevelDb } from "./leveldb_store.ts";
import { engineLines, engineTable, measureEngines } from "./measurement.ts";
import { QUARTET } from "./quartet_store.ts";

await runTask("bench", async (args) => {
  const { keyCount, valueSizes, rounds, isJson, saveName } = parseBenchOptions(args);
  const engines = [QUARTET, await loadLevelDb()] as const;
  // Avoids the default directory for temporary files. Why: /tmp may be in memory, where a sync costs nothing.
  await Deno.mkdir(join(ROOT, "data"), { recursive: true, mode: 0o700 });
  Deno.env.set("TMPDIR", join(ROOT, "data"));
  const machineBefore = await describeMachine();
  if (!isJson) print(headerLines(machineBefore, "source").join("\n"));
  for (const valueBytes of valueSizes) {
    const load = { keyCount, valueBytes, rounds };
    const directory = await Deno.makeTempDir({ prefix: "quartet-engine-" });
    await using _removal = disposable(() => Deno.remove(directory, { recursive: true }));
    const readSteal = startStealMeter();
    const rows = await measureEngines(engines, load, directory);
    const machine = { ...machineBefore, stolenShare: readSteal() };
    if (saveName !== undefined) publish(saveName, savedTableOf(machine, "source", engineTable(load, rows)));
    const lines = ["", ...engineLines(load, rows), ...stealLines(machine.stolenShare)];
    print(isJson ? JSON.stringify({ machine, load, rows }) : lines.join("\n"));
  }
  return 0;
});
