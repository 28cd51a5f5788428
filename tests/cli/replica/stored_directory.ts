/** Data directories on the real disk, written by the storage engine without a replica. @module */
import { assert } from "@std/assert";
import { basename, join } from "@std/path";
import { readTarball } from "../../../scripts/package/tarball.ts";
import { type CommandResult, runQuartet } from "../../harness/processes.ts";
import { DenoDisk } from "../../../src/host/deno_disk.ts";
import type { Merge, StoreResult, StoreWrite } from "../../../src/ports.ts";
import { mergeStored } from "../../../src/replica/merge.ts";
import { Engine } from "../../../src/storage/engine.ts";
import { BASE_FORMAT } from "../../../src/protocol/format.ts";
import { openIdentity } from "../../../src/storage/identity.ts";

const LOG = { write: (): void => {} };

/** A directory that is removed at the end of the test. */
export class StoredDirectory implements AsyncDisposable {
  readonly path: string;

  private constructor(path: string) {
    this.path = path;
  }

  /**
   * Creates the directory of r1 in cluster lab. Each start of the engine writes some entries, and a clean
   * stop moves them to a table of level 0. With `isKilled` there is no last stop, and the last entries are
   * only in the log.
   */
  static async write(
    starts: readonly (readonly StoreWrite[])[],
    merge: Merge = mergeStored,
    { isKilled = false } = {},
  ): Promise<StoredDirectory> {
    const directory = await StoredDirectory.empty();
    for (const [index, writes] of starts.entries()) {
      const disk = await DenoDisk.open(directory.path);
      const entropy = { uint32: () => 0xbadcafe };
      await openIdentity(disk, { cluster: "lab", id: "r1", format: BASE_FORMAT, entropy });
      const engine = await Engine.open({
        ...{ disk, merge, log: LOG, segmentBytes: 65_536, memoryBytes: 16e6, bitsPerKey: 10 },
        entropy,
        halt: (cause) => {
          throw cause;
        },
      });
      const result = await new Promise<StoreResult>((done) => {
        engine.apply(writes, done);
        engine.flush();
      });
      assert(result.kind === "applied");
      const killed = isKilled && index === starts.length - 1 ? await directory.#copy() : undefined;
      await engine.close();
      disk.close();
      if (killed === undefined) continue;
      await directory[Symbol.asyncDispose]();
      return killed;
    }
    return directory;
  }

  /** The directory that an early release has left of this replica. */
  static async ofFormat1(id: string): Promise<StoredDirectory> {
    const directory = await StoredDirectory.empty();
    for (
      const [path, bytes] of readTarball(new URL("../../smoke/testdata/data-v1.tar.gz", import.meta.url))
    ) {
      if (path.startsWith(`data-v1/${id}/`)) await Deno.writeFile(directory.file(basename(path)), bytes);
    }
    return directory;
  }

  /** An empty directory. */
  static async empty(): Promise<StoredDirectory> {
    return new StoredDirectory(await Deno.makeTempDir({ prefix: "quartet-test-" }));
  }

  async #copy(): Promise<StoredDirectory> {
    const copy = await StoredDirectory.empty();
    for await (const { name } of Deno.readDir(this.path)) {
      await Deno.copyFile(this.file(name), copy.file(name));
    }
    return copy;
  }

  /** Runs `quartet replica WORD --data` with this directory. */
  run(word: "verify" | "dump", ...flags: string[]): Promise<CommandResult> {
    return runQuartet(["replica", word, "--data", this.path, ...flags]);
  }

  /** The path of a file. */
  file(name: string): string {
    return join(this.path, name);
  }

  /** Flips one bit of a file. */
  async flipBit(name: string, offset: number): Promise<void> {
    const bytes = await Deno.readFile(this.file(name));
    bytes[offset]! ^= 1;
    await Deno.writeFile(this.file(name), bytes);
  }

  /** Names, sizes and times of all files, which no inspection may change. */
  async state(): Promise<string[]> {
    const names = (await Array.fromAsync(Deno.readDir(this.path))).map(({ name }) => name).sort();
    return names.map((name) => {
      const { size, mtime } = Deno.lstatSync(this.file(name));
      return `${name} ${size} ${mtime?.getTime()}`;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Deno.remove(this.path, { recursive: true });
  }
}
