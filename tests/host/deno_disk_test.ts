/** Tests of `src/host/deno_disk.ts` on the real disk. @module */
import { assert, assertEquals, assertRejects, assertStringIncludes, assertThrows } from "@std/assert";
import { join } from "@std/path";
import { setImmediate } from "node:timers/promises";
import { InvariantError } from "../../src/base/assert.ts";
import { DenoDisk, DirectoryLostError, makeDirectory } from "../../src/host/deno_disk.ts";
import { DiskError } from "../../src/host/disk_error.ts";
import { describeHalt, EXIT } from "../../src/host/process.ts";
import { DiskFullError } from "../../src/ports.ts";
import { CorruptionError } from "../../src/storage/corruption.ts";
import { unless } from "../harness/abilities.ts";

const isWindows = Deno.build.os === "windows";

async function withDirectory(use: (directory: string) => Promise<void>): Promise<void> {
  const parent = await Deno.makeTempDir();
  try {
    await use(join(parent, "deep", "r1"));
  } finally {
    await Deno.remove(parent, { recursive: true });
  }
}

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

Deno.test("bytes are read back from the offset at which they were written, in any order", async () => {
  await withDirectory(async (directory) => {
    const disk = await DenoDisk.open(directory);
    const file = await disk.open("log-1");
    assertEquals(await file.size(), 0);
    assertEquals(file.write(bytes("hello"), 0), 5);
    assertEquals(file.write(bytes(" world"), 5), 6);
    assertEquals(file.write(bytes("J"), 0), 1);
    const buffer = new Uint8Array(5);
    assertEquals(await file.read(buffer, 6), 5);
    assertEquals(new TextDecoder().decode(buffer), "world");
    assertEquals(await file.read(buffer, 0), 5);
    assertEquals(new TextDecoder().decode(buffer), "Jello");
    assertEquals(await file.read(buffer, 9), 2);
    assertEquals(await file.read(buffer, 11), 0);
    assertEquals(await file.size(), 11);
    await file.sync();
    file.close();
  });
});

Deno.test("bytes that the disk cannot read are damage of their file", async () => {
  await withDirectory(async (directory) => {
    const disk = await DenoDisk.open(directory);
    const explain = (code: string): unknown => {
      const cause = Object.assign(new Error("Input/output error (os error 5)"), { code });
      return disk.explainRead(cause, "table-7", { offset: 4096, length: 100 });
    };
    const damage = explain("EIO");
    assert(damage instanceof CorruptionError);
    assertEquals([damage.file, damage.offset], ["table-7", 4096]);
    assertStringIncludes(damage.message, "Input/output error");
    // A service manager starts the replica again, unlike after damage.
    assertEquals(describeHalt(damage).exitCode, EXIT.bug);
    assert(explain("EBADF") instanceof DiskError);
  });
});

Deno.test("a reopened file still has its content", async () => {
  await withDirectory(async (directory) => {
    const disk = await DenoDisk.open(directory);
    const first = await disk.open("a");
    first.write(bytes("x"), 0);
    first.close();
    const second = await (await DenoDisk.open(directory)).open("a");
    assertEquals(await second.size(), 1);
    second.close();
  });
});

Deno.test("a disk waits while a flood of connections has taken all file descriptors", async () => {
  await withDirectory(async (directory) => {
    const disk = await DenoDisk.open(directory);
    const { open, readDir } = Deno;
    let callCount = 0;
    const failingAtFirst = <A extends unknown[], R>(real: (...args: A) => R) => (...args: A): R => {
      if (++callCount % 3 === 0) return real(...args);
      throw Object.assign(new Error("Too many open files (os error 24)"), { code: "EMFILE" });
    };
    Object.assign(Deno, { open: failingAtFirst(open), readDir: failingAtFirst(readDir) });
    try {
      (await disk.open("a")).close();
      await disk.syncDirectory();
      assertEquals(await disk.list(), ["a"]);
    } finally {
      Object.assign(Deno, { open, readDir });
    }
  });
});

Deno.test("files are listed, renamed over others, and removed", async () => {
  await withDirectory(async (directory) => {
    const disk = await DenoDisk.open(directory);
    for (const name of ["a", "b", "c"]) (await disk.open(name)).close();
    await disk.rename("a", "b");
    await disk.remove("c");
    await disk.syncDirectory();
    await Deno.mkdir(join(directory, "not-a-file"));
    assertEquals(await disk.list(), ["b"]);
  });
});

Deno.test({
  ...unless(
    isWindows ? "Windows has no such modes" : undefined,
    "only the owner can access the directory and its files",
  ),
  fn: async () => {
    await withDirectory(async (directory) => {
      const disk = await DenoDisk.open(directory);
      (await disk.open("a")).close();
      assertEquals((await Deno.stat(directory)).mode! & 0o777, 0o700);
      assertEquals((await Deno.stat(join(directory, "a"))).mode! & 0o777, 0o600);
    });
  },
});

Deno.test("only one process can lock a directory, until it releases the lock", async () => {
  await withDirectory(async (directory) => {
    const first = await DenoDisk.open(directory);
    const second = await DenoDisk.open(directory);
    assert(await first.lock("LOCK"));
    assert(!(await second.lock("LOCK")));
    first.close();
    assert(await second.lock("LOCK"));
    second.close();
  });
});

Deno.test("file names cannot point outside the directory", async () => {
  await withDirectory(async (directory) => {
    const disk = await DenoDisk.open(directory);
    for (const name of ["../a", "a/b", "..", ".", "", "/etc/passwd", "a\\b", "a\0"]) {
      await assertRejects(() => disk.open(name), InvariantError);
    }
  });
});

Deno.test("a directory that cannot be created is reported with its name", async () => {
  await withDirectory(async (directory) => {
    const file = join(directory, "..", "..", "file");
    await Deno.writeTextFile(file, "");
    await assertRejects(() => DenoDisk.open(join(file, "r1")), Error, "r1");
  });
});

Deno.test("missing parent directories are created durably too", async () => {
  await withDirectory(async (directory) => {
    const [deep, parent] = [join(directory, ".."), join(directory, "..", "..")];
    const synced: string[] = [];
    const sync = (path: string): Promise<void> => Promise.resolve(void synced.push(path));
    const expected = isWindows ? [directory] : [parent, deep];
    await makeDirectory(directory, sync);
    assertEquals(synced, expected);
    await makeDirectory(directory, sync);
    assertEquals(synced, expected);
  });
});

/** Ways to lose a directory that is in use, with the expected message. */
const ACCIDENTS: Record<string, { readonly says: string; act(directory: string): Promise<void> }> = {
  "removed": {
    says: "no longer exists (removed, renamed or unmounted)",
    act: (directory) => Deno.remove(directory, { recursive: true }),
  },
  "renamed": {
    says: "no longer exists (removed, renamed or unmounted)",
    act: (directory) => Deno.rename(directory, `${directory}.old`),
  },
  "replaced by an empty one": {
    says: "is not the data directory with which the replica was started",
    act: async (directory) => {
      await Deno.rename(directory, `${directory}.old`);
      await Deno.mkdir(directory);
    },
  },
  "replaced by a copy": {
    says: "is not the data directory with which the replica was started",
    act: async (directory) => {
      await Deno.rename(directory, `${directory}.old`);
      await Deno.mkdir(directory);
      for (const name of ["LOCK", "log-1", "manifest"]) {
        await Deno.copyFile(join(`${directory}.old`, name), join(directory, name));
      }
    },
  },
  "missing the log in use": {
    says: "the file log-1 is missing from the data directory",
    act: (directory) => Deno.remove(join(directory, "log-1")),
  },
  "missing a file that was renamed": {
    says: "the file manifest is missing from the data directory",
    act: (directory) => Deno.remove(join(directory, "manifest")),
  },
  "missing its lock": {
    says: "the file LOCK is missing from the data directory",
    act: (directory) => Deno.remove(join(directory, "LOCK")),
  },
};

for (const [what, { says, act }] of Object.entries(ACCIDENTS)) {
  Deno.test({
    ...unless(
      isWindows ? "Windows does not remove open files" : undefined,
      `a replica notices that its directory is ${what}`,
    ),
    fn: async () => {
      await withDirectory(async (directory) => {
        const disk = await DenoDisk.open(directory);
        assert(await disk.lock("LOCK"));
        const log = await disk.open("log-1");
        (await disk.open("manifest.tmp")).close();
        await disk.rename("manifest.tmp", "manifest");
        (await disk.open("old")).close();
        await disk.remove("old");
        await Deno.writeTextFile(join(directory, "notes"), "not ours");
        assertEquals(await disk.findLoss(), undefined);
        await Deno.remove(join(directory, "notes"));
        assertEquals(await disk.findLoss(), undefined);

        log.write(bytes("x"), 0);
        const syncing = log.sync();
        await act(directory);
        await syncing;
        const loss = await disk.findLoss();
        assert(loss instanceof DirectoryLostError);
        assertStringIncludes(loss.message, says);
        assertStringIncludes(loss.message, directory);
        // From now on no write is acknowledged, and the files of a replacement are not changed.
        await assertRejects(() => log.sync(), DirectoryLostError);
        assertThrows(() => log.write(bytes("y"), 1), DirectoryLostError);
        await assertRejects(() => disk.open("log-2"), DirectoryLostError);
        log.close();
        disk.close();
      });
    },
  });
}

Deno.test({
  ...unless(
    isWindows ? "Windows does not remove open files" : undefined,
    "a replica notices a link that was changed to another directory",
  ),
  fn: async () => {
    await withDirectory(async (directory) => {
      for (const name of ["a", "b"]) {
        const disk = await DenoDisk.open(join(directory, name));
        await disk.lock("LOCK");
        disk.close();
      }
      const link = join(directory, "link");
      await Deno.symlink(join(directory, "a"), link);
      const disk = await DenoDisk.open(link);
      assert(await disk.lock("LOCK"));
      await Deno.remove(link);
      await Deno.symlink(join(directory, "b"), link);
      assertStringIncludes((await disk.findLoss())!.message, "a link to another one");
      disk.close();
    });
  },
});

Deno.test({
  ...unless(
    isWindows ? "Windows does not remove open files" : undefined,
    "an error because of a lost directory names the directory",
  ),
  fn: async () => {
    await withDirectory(async (directory) => {
      const disk = await DenoDisk.open(directory);
      await disk.lock("LOCK");
      await Deno.remove(directory, { recursive: true });
      await assertRejects(() => disk.open("segment.tmp"), DirectoryLostError, directory);
      disk.close();
    });
  },
});

Deno.test("a write may be retried after a full disk, but not a sync", async () => {
  await withDirectory(async (directory) => {
    const disk = await DenoDisk.open(directory);
    const full = Object.assign(new Error("No space left on device (os error 28)"), { code: "ENOSPC" });
    assert(disk.explain(full) instanceof DiskFullError);
    const failed = assertThrows(() => disk.failSync(full), DiskError, "make room, and start again");
    assertEquals(disk.explain(failed), failed);
  });
});

Deno.test("a task that pauses between its steps lets input from sockets in", () =>
  withDirectory(async (directory) => {
    const disk = await DenoDisk.open(directory);
    using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    using client = await Deno.connect({ port: listener.addr.port });
    using server = await listener.accept();
    client.setNoDelay();
    let pauseCount = 0;
    for (let i = 0; i < 10; i++) {
      const buffer = new Uint8Array(1);
      const read = server.read(buffer);
      await disk.pause();
      await client.write(bytes("x"));
      for (; buffer[0] === 0; pauseCount++) {
        // A step takes at least a millisecond. On a slower machine, the reads take fewer pauses.
        for (const endMs = performance.now() + 1; performance.now() < endMs;);
        await disk.pause();
      }
      await read;
    }
    assert(pauseCount < 100, `10 reads took ${pauseCount} pauses`);
  }));

/** The number of syncs that the runtime completes during `run`. They do not reach the disk. */
async function countSyncs(run: () => Promise<void>): Promise<number> {
  const { prototype } = Deno.FsFile;
  const { sync, syncData, syncDataSync } = prototype;
  let count = 0;
  const countLater = async (): Promise<void> => {
    await setImmediate();
    count++;
  };
  Object.assign(prototype, { sync: countLater, syncData: countLater, syncDataSync: () => count++ });
  try {
    await run();
    return count;
  } finally {
    Object.assign(prototype, { sync, syncData, syncDataSync });
  }
}

Deno.test("each sync waits for the operating system, after small and large writes and for the directory", async () => {
  await withDirectory(async (directory) => {
    const disk = await DenoDisk.open(directory);
    const file = await disk.open("log-1");
    for (const length of [1, 1, 1024 * 1024]) {
      file.write(new Uint8Array(length), 0);
      assertEquals(await countSyncs(() => file.sync()), 1, `syncs after a write of length ${length}`);
    }
    file.close();
    if (!isWindows) assertEquals(await countSyncs(() => disk.syncDirectory()), 1, "syncs of the directory");
  });
});
