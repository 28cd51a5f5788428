/** Tests of `src/replica/birth_file.ts`. @module */
import { assertEquals } from "@std/assert";
import { Random } from "../../src/base/random.ts";
import type { Disk } from "../../src/ports.ts";
import { findCopy } from "../../src/replica/birth_file.ts";
import { SimDisk } from "../../src/sim/world/sim_disk.ts";
import { BIRTH_FILE } from "../../src/replica/directory/lineage.ts";

const EMPTY = { get: () => undefined, scan: () => ({ entries: [], more: false }) };

function newDisk(): SimDisk {
  let nowMs = 0;
  return new SimDisk({ random: new Random(1), after: (_, run) => queueMicrotask(run), nowMs: () => ++nowMs });
}

function twoStarts(disk: Disk): Promise<unknown[]> {
  return Array.fromAsync([1, 2], () => findCopy(disk, EMPTY));
}

Deno.test("A copy that is written over the existing files is noticed at each start", async () => {
  const disk = newDisk();
  await findCopy(disk.mount(), EMPTY);
  const copy = disk.peek(BIRTH_FILE).slice();
  assertEquals(await findCopy(disk.mount(), EMPTY), undefined);
  (await disk.open(BIRTH_FILE)).write(copy, 0);
  assertEquals(await twoStarts(disk.mount()), [2, 2]);
});

Deno.test("A file system that cannot tell, a full disk and a damaged file never look like a copy", async () => {
  const changing = newDisk();
  const full = newDisk();
  full.writableBytes = 0;
  const damaged = newDisk();
  await findCopy(damaged.mount(), EMPTY);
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
