/** Tests that `DenoDisk` notices a log segment that another program has replaced, and nothing else. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { DenoDisk, DirectoryLostError } from "../../src/host/deno_disk.ts";
import { logName, Wal } from "../../src/storage/log/wal.ts";
import { unless } from "../harness/abilities.ts";
import { imitate } from "../harness/imitated_system.ts";

const SEGMENT_BYTES = 4096;
const CANNOT_REPLACE = Deno.build.os === "windows" ? "Windows does not replace open files" : undefined;

/** Runs a test on a log that begins with segment 2. Segment 1 is left from an earlier run, and is recycled first. */
async function withLog(use: (disk: DenoDisk, wal: Wal) => Promise<void>): Promise<void> {
  const disk = await DenoDisk.open(Deno.makeTempDirSync());
  await disk.lock("LOCK");
  Deno.writeFileSync(join(disk.directory, logName(1)), new Uint8Array(SEGMENT_BYTES));
  const wal = new Wal({
    disk,
    segmentBytes: SEGMENT_BYTES,
    firstSegment: 2,
    oldSegments: [],
    freeSegments: [1],
  });
  try {
    await use(disk, wal);
  } finally {
    await wal.close();
    disk.close();
    Deno.removeSync(disk.directory, { recursive: true });
  }
}

async function roll(wal: Wal): Promise<void> {
  await wal.prepare();
  wal.roll(1);
}

/** Puts a copy in the place of a segment, as a program that synchronizes folders does. */
function replace({ directory }: DenoDisk, segment: number): void {
  const path = join(directory, logName(segment));
  Deno.copyFileSync(path, `${path}.part`);
  Deno.renameSync(`${path}.part`, path);
}

async function assertReplaced(disk: DenoDisk, segment: number): Promise<void> {
  const loss = await disk.findLoss();
  assert(loss instanceof DirectoryLostError, "the replaced segment was not noticed");
  assertStringIncludes(loss.message, `has replaced the open file ${logName(segment)} in the data directory`);
}

const CASES = [
  { what: "the recycled first segment of a run", rollCount: 1, segment: 2 },
  { what: "a new segment that is being written", rollCount: 2, segment: 3 },
  { what: "the prepared next segment", rollCount: 1, segment: 3 },
];

for (const { what, rollCount, segment } of CASES) {
  Deno.test({
    ...unless(CANNOT_REPLACE, `A replica notices that ${what} was replaced`),
    fn: () =>
      withLog(async (disk, wal) => {
        for (let count = 0; count < rollCount; count++) await roll(wal);
        await wal.prepare();
        assertEquals(await disk.findLoss(), undefined);
        replace(disk, segment);
        await assertReplaced(disk, segment);
      }),
  });
}

Deno.test({
  ...unless(CANNOT_REPLACE, "A segment that is replaced before the first check is noticed"),
  fn: () =>
    withLog(async (disk, wal) => {
      await roll(wal);
      replace(disk, 2);
      await assertReplaced(disk, 2);
    }),
});

Deno.test({
  ...unless(CANNOT_REPLACE, "A segment whose inode cannot be read at first is used, and is checked later"),
  fn: () =>
    withLog(async (disk, wal) => {
      {
        const error = Object.assign(new Error("Cannot allocate memory"), { code: "ENOMEM" });
        using _system = imitate(Deno.build.os, { stat: () => Promise.reject(error) });
        await roll(wal);
      }
      assertEquals(await disk.findLoss(), undefined);
      replace(disk, 2);
      await assertReplaced(disk, 2);
    }),
});

Deno.test("A segment that is closed and gets another inode during a check is no loss", () =>
  withLog(async (disk, wal) => {
    await roll(wal);
    await wal.prepare();
    const { stat } = Deno;
    using _system = imitate(Deno.build.os, {
      stat: (path: string) => {
        if (path.endsWith(logName(2))) {
          wal.roll(1);
          replace(disk, 2);
        }
        return stat(path);
      },
    });
    assertEquals(await disk.findLoss(), undefined);
    assertEquals(wal.position?.segment, 3);
  }));

const INODES: Record<string, (path: string, real: number | null) => number | null> = {
  "are real": (_path, real) => real,
  "are missing": () => null,
  "change with a file's name": (path) => [...path].reduce((sum, letter) => sum + letter.charCodeAt(0), 0),
};

for (const [what, inodeFor] of Object.entries(INODES)) {
  Deno.test(`A log that recycles its segments is not lost if inodes ${what}`, async () => {
    const { stat } = Deno;
    using _system = imitate(Deno.build.os, {
      stat: async (path: string) => {
        const found = await stat(path);
        return { ...found, ino: inodeFor(path, found.ino) };
      },
    });
    await withLog(async (disk, wal) => {
      for (let count = 0; count < 4; count++) {
        const [loss] = await Promise.all([disk.findLoss(), roll(wal)]);
        assertEquals(loss, undefined);
        await wal.release(wal.position!.segment);
      }
      assertEquals(await disk.findLoss(), undefined);
    });
  });
}
