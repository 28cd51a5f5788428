/** Tests of chains of writes on a disk whose syncs complete without the event loop. @module */
import { assert } from "@std/assert";
import { Random } from "../../src/base/random.ts";
import { DenoDisk } from "../../src/host/deno_disk.ts";
import { Engine } from "../../src/storage/engine.ts";
import { replaceMerge, write } from "../storage/tested_store.ts";
import { TickTimer } from "../../src/host/tick_timer.ts";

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
  Deno.test(`A socket is read although each stored write queues the next ${when}`, async () => {
    const directory = await Deno.makeTempDir();
    const disk = await DenoDisk.open(directory);
    const engine = await openEngine(disk);
    using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    using client = await Deno.connect({ port: listener.addr.port });
    using server = await listener.accept();
    const { now } = performance;
    const beganMs = performance.now();
    let commitCount = 0;
    // Each commit takes one millisecond, on any machine.
    performance.now = () => beganMs + commitCount;
    const input = new Uint8Array(1);
    const read = server.read(input);
    await client.write(Uint8Array.of(1));
    try {
      for (; input[0] === 0 && commitCount < COMMITS_MAX; commitCount++) {
        await new Promise((done) => {
          engine.apply([write("key", "value")], done);
          engine.flush();
        });
        for (let i = 0; i < microtasks; i++) await undefined;
      }
      assert(commitCount < 20, `the socket waited for ${commitCount} commits`);
    } finally {
      performance.now = now;
      await read;
      await engine.close();
      disk.close();
      await Deno.remove(directory, { recursive: true });
    }
  });
}

Deno.test("A socket is read although the work of each tick lasts until the next one", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  using client = await Deno.connect({ port: listener.addr.port });
  using server = await listener.accept();
  client.setNoDelay();
  const { now } = performance;
  const frozenMs = performance.now();
  // For the timer, no time passes between two ticks, however busy the machine is.
  performance.now = () => frozenMs;
  using _clock = { [Symbol.dispose]: () => void (performance.now = now) };
  const timer = new TickTimer();
  const input = new Uint8Array(1);
  const read = server.read(input);
  const ended = Promise.withResolvers<void>();
  let tickCount = 0;
  const tick = async (): Promise<void> => {
    if (input[0] !== 0) return ended.resolve();
    timer.after(10, tick);
    await undefined;
    if (++tickCount === 8) client.write(Uint8Array.of(1));
    for (const endMs = Date.now() + 13; Date.now() < endMs;);
    timer.onTurnEnded();
  };
  tick();
  await Promise.all([read, ended.promise]);
  assert(tickCount <= 10, `the read took ${tickCount} ticks`);
});
