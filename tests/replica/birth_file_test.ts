/** Tests of `src/replica/birth_file.ts`. @module */
import { assertEquals, assertNotEquals } from "@std/assert";
import { Random } from "../../src/base/random.ts";
import type { Disk } from "../../src/ports.ts";
import { BirthFile } from "../../src/replica/birth_file.ts";
import { SimDisk } from "../../src/sim/world/sim_disk.ts";
import type { Engine } from "../../src/storage/engine.ts";
import { BIRTH_FILE } from "../../src/replica/directory/lineage.ts";

const EMPTY = { get: () => undefined, scan: () => ({ entries: [], more: false }) };
const ENGINE = { reader: EMPTY, counters: { frames: 0 } } as unknown as Engine;

function newDisk(): SimDisk {
  let nowMs = 0;
  return new SimDisk({ random: new Random(1), after: (_, run) => queueMicrotask(run), nowMs: () => ++nowMs });
}

function start(disk: Disk): Promise<number | undefined> {
  return new BirthFile(disk, ENGINE).renew();
}

function twoStarts(disk: Disk): Promise<unknown[]> {
  return Array.fromAsync([1, 2], () => start(disk));
}

Deno.test("A copy that is written over the existing files is noticed at each start", async () => {
  const disk = newDisk();
  await start(disk.mount());
  const copy = disk.peek(BIRTH_FILE).slice();
  assertEquals(await start(disk.mount()), undefined);
  (await disk.open(BIRTH_FILE)).write(copy, 0);
  assertEquals(await twoStarts(disk.mount()), [2, 2]);
});

Deno.test("The file is renewed from time to time only if the store has written meanwhile", async () => {
  const disk = newDisk();
  const counters = { ...ENGINE.counters };
  const birth = new BirthFile(disk.mount(), { reader: ENGINE.reader, counters });
  await birth.renew();
  const before = disk.peek(BIRTH_FILE).slice();
  await birth.renewIfWritten();
  assertEquals(disk.peek(BIRTH_FILE), before);
  counters.frames++;
  await birth.renewIfWritten();
  assertNotEquals(disk.peek(BIRTH_FILE), before);
});

Deno.test("A full disk keeps the old file, which is renewed once there is room", async () => {
  const disk = newDisk();
  await start(disk.mount());
  const before = disk.peek(BIRTH_FILE).slice();
  disk.writableBytes = 0;
  const birth = new BirthFile(disk.mount(), ENGINE);
  await birth.renew();
  assertEquals([disk.names(), disk.peek(BIRTH_FILE)], [[BIRTH_FILE], before]);
  disk.writableBytes = Infinity;
  await birth.renewIfWritten();
  assertNotEquals(disk.peek(BIRTH_FILE), before);
});

Deno.test("A file system that keeps the birth time of a replaced file, as on Windows, still shows a copy", async () => {
  const disk = newDisk();
  const bornAt = (birthMs: number): Disk => ({
    ...disk.mount(),
    birthMs: (name) => Promise.resolve(name === BIRTH_FILE ? birthMs : 9),
  });
  assertEquals(await twoStarts(bornAt(1)), [undefined, undefined]);
  assertEquals(await twoStarts(bornAt(2)), [2, 2]);
});

Deno.test("A file system that cannot tell, a full disk and a damaged file never look like a copy", async () => {
  const changing = newDisk();
  const full = newDisk();
  full.writableBytes = 0;
  const damaged = newDisk();
  await start(damaged.mount());
  damaged.flipBit(BIRTH_FILE, 35, 0);
  const disks: Record<string, Disk> = {
    "no birth times": { ...newDisk().mount(), birthMs: () => Promise.resolve(undefined) },
    "the time of the last write": {
      ...changing.mount(),
      birthMs: (name) => Promise.resolve(1 + changing.peek(name).length),
    },
    full: full.mount(),
    damaged: damaged.mount(),
  };
  for (const [name, disk] of Object.entries(disks)) {
    assertEquals(await twoStarts(disk), [undefined, undefined], name);
  }
});
