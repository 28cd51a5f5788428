/** A small file system that a test can fill. @module */
import { runCommand } from "./processes.ts";

/** One mounted tmpfs. Requires: root on Linux; see `whyNoMount`. Disposing unmounts the file system. */
export class SmallDisk implements AsyncDisposable {
  /** The mount point. */
  readonly directory: string;

  private constructor(directory: string) {
    this.directory = directory;
  }

  /** Mounts a file system of `bytes` bytes. Throws if the user may not mount. */
  static async mount(bytes: number): Promise<SmallDisk> {
    const directory = await Deno.makeTempDir({ prefix: "quartet-disk-" });
    const words = ["-t", "tmpfs", "-o", `size=${bytes}`, "tmpfs", directory];
    const { code, stderr } = await runCommand("mount", words);
    if (code === 0) return new SmallDisk(directory);
    await Deno.remove(directory);
    throw new Error(`cannot mount: ${stderr}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // Unmounts lazily. Why: a child process inherits all open files until it calls exec, and other tests
    // start processes meanwhile.
    await runCommand("umount", ["--lazy", this.directory]);
    await Deno.remove(this.directory);
  }
}
