/** Tests of the disk and the limit on open files, with the answers of Windows and macOS. @module */
import { assertEquals, assertRejects } from "@std/assert";
import { join } from "@std/path";
import { Draft } from "../../src/backup/files/draft.ts";
import { DenoDisk, makeDirectory } from "../../src/host/deno_disk.ts";
import { DiskError } from "../../src/host/disk_error.ts";
import { pickPlaces, placesWithin } from "../../src/host/open_files.ts";
import { commandThat, imitate } from "../harness/imitated_system.ts";

/** Fails `count` times with the error of this number, and then calls `real`. */
function failing<A extends unknown[], R>(
  real: (...args: A) => R,
  { count, number }: { count: number; number: number },
): (...args: A) => R {
  const error = new Error(`refused (os error ${number})`);
  return (...args) => {
    if (count-- > 0) throw error;
    return real(...args);
  };
}

/** A `Deno.open` for directories that, as on Windows, syncs only with write access. It appends to `synced`. */
function openingAsWindows(synced: string[]): unknown {
  return (path: string, { write }: Deno.OpenOptions) =>
    Promise.resolve({
      sync(): Promise<void> {
        if (!write) return Promise.reject(new Error("Access is denied. (os error 5)"));
        synced.push(path);
        return Promise.resolve();
      },
      [Symbol.dispose](): void {},
    });
}

/** Runs a test on a disk with the file `a`. Pauses take no time. */
async function withDisk(use: (disk: DenoDisk) => Promise<void>): Promise<void> {
  const disk = await DenoDisk.open(Deno.makeTempDirSync());
  (await disk.open("a")).close();
  const { setTimeout } = globalThis;
  Object.assign(globalThis, { setTimeout: (wake: () => void) => wake() });
  try {
    await use(disk);
  } finally {
    Object.assign(globalThis, { setTimeout });
    Deno.removeSync(disk.directory, { recursive: true });
  }
}

Deno.test("On Windows renames and removals wait for a virus scanner", () =>
  withDisk(async (disk) => {
    using _system = imitate("windows", {
      rename: failing(Deno.rename, { count: 3, number: 5 }),
      remove: failing(Deno.remove, { count: 3, number: 32 }),
      renameSync: failing(Deno.renameSync, { count: 1, number: 32 }),
      open: openingAsWindows([]),
    });
    await disk.rename("a", "b");
    await disk.remove("b");
    using draft = Draft.for(join(disk.directory, "backup"));
    await draft.publish();
    assertEquals(await disk.list(), ["backup"]);
  }));

Deno.test("On Windows a replica and a backup sync their directory", () =>
  withDisk(async (disk) => {
    const synced: string[] = [];
    using _system = imitate("windows", { open: openingAsWindows(synced) });
    await disk.syncDirectory();
    assertEquals(synced, [disk.directory]);
    using draft = Draft.for(join(disk.directory, "backup"));
    await draft.publish();
    assertEquals(synced.length, 2);
  }));

Deno.test("On Windows a new directory is synced without write access to its parent", () =>
  withDisk(async (disk) => {
    const synced: string[] = [];
    using _system = imitate("windows", { open: openingAsWindows(synced) });
    const directory = join(disk.directory, "data", "r1");
    await makeDirectory(directory);
    assertEquals(synced, [directory]);
  }));

Deno.test("A rename fails if Windows keeps refusing it, and at once for other errors and on other systems", () =>
  withDisk(async (disk) => {
    for (const [os, count, number] of [["windows", 5000, 5], ["windows", 1, 23], ["linux", 1, 5]] as const) {
      using _system = imitate(os, { rename: failing(Deno.rename, { count, number }) });
      await assertRejects(() => disk.rename("a", "b"));
    }
  }));

Deno.test("A long shortage of descriptors fails a start, but a running replica reports it and waits", () =>
  withDisk(async (disk) => {
    const { open } = Deno;
    const error = Object.assign(new Error("Too many open files"), { code: "EMFILE" });
    let reportCount = 0;
    using _system = imitate("darwin", {
      open: (...args: Parameters<typeof open>) => reportCount < 3 ? Promise.reject(error) : open(...args),
    });
    await assertRejects(() => disk.open("b"), DiskError, "ulimit -n");
    disk.onShortage = () => reportCount++;
    (await disk.open("b")).close();
  }));

Deno.test("A check of the directory for which the kernel has no memory leaves the decision to the next", () =>
  withDisk(async (disk) => {
    await disk.lock("LOCK");
    const number = Deno.build.os === "windows" ? 8 : 12;
    using _system = imitate(Deno.build.os, { readDir: failing(Deno.readDir, { count: 1, number }) });
    assertEquals(await disk.findLoss().finally(() => disk.close()), undefined);
  }));

Deno.test("On macOS the limit on open files comes from a shell", () => {
  const need = { peerCount: 3, hasHttp: true };
  for (const [answer, filesMax] of [["256\n", 256], ["unlimited\n", Infinity], ["", Infinity]] as const) {
    using _system = imitate("darwin", {
      readTextFileSync: failing(Deno.readTextFileSync, { count: Infinity, number: 2 }),
      Command: commandThat(() => answer),
    });
    assertEquals(pickPlaces(need), placesWithin(filesMax, need));
  }
});
