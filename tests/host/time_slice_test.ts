/** Tests of chains of writes on a disk whose syncs complete without the event loop. @module */
import { assert } from "@std/assert";
import { Random } from "../../src/base/random.ts";
import { DenoDisk } from "../../src/host/deno_disk.ts";
import { Engine } from "../../src/storage/engine.ts";
import { replaceMerge, write } from "../storage/tested_store.ts";

/** So few that the engine needs no new file, for which it would wait. */
const COMMITS_MAX = 1000;

async function openEngine(disk: DenoDisk): Promise<Engine> {
  const open = disk.open.bind(disk);
  disk.open = async (name) => Object.assign(await open(name), { sync: () => Promise.resolve() });
  return await Engine.open({
    disk,
    merge: replaceMerge,
    segmentBytes: 4 * 2 ** 20,
    memoryBytes: 16 * 2 ** 20,
    bitsPerKey: 10,
    entropy: new Random(1),
    log: { write: () => {} },
    halt: reportError,
  });
}

for (const [microtasks, when] of [[0, "at once"], [10, "after the commit loop has ended"]] as const) {
  Deno.test(`A timer runs although each stored write queues the next ${when}`, async () => {
    const directory = await Deno.makeTempDir();
    const disk = await DenoDisk.open(directory);
    const engine = await openEngine(disk);
    const { now } = performance;
    const beganMs = performance.now();
    let commitCount = 0;
    // Each commit takes one millisecond, on any machine.
    performance.now = () => beganMs + commitCount;
    let hasTimerRun = false;
    const timer = setTimeout(() => hasTimerRun = true);
    try {
      for (; !hasTimerRun && commitCount < COMMITS_MAX; commitCount++) {
        await new Promise((done) => {
          engine.apply([write("key", "value")], done);
          engine.flush();
        });
        for (let i = 0; i < microtasks; i++) await undefined;
      }
      assert(commitCount > 2, "the first commits wait for no timer");
      assert(commitCount < 20, `the timer waited for ${commitCount} commits`);
    } finally {
      performance.now = now;
      clearTimeout(timer);
      await engine.close();
      disk.close();
      await Deno.remove(directory, { recursive: true });
    }
  });
}
