/** A copy of the code with planted bugs, in a temporary directory. @module */
import { join, toFileUrl } from "@std/path";
import { ROOT } from "../repository.ts";
import type { SourceChange } from "./bug.ts";
import { type BugName, bugOf } from "./bugs.ts";

/**
 * This environment variable is set when a script runs in a copy of the code with the bugs already planted.
 */
const MARK = "QUARTET_PLANTED";

/** The files and directories that are copied by default. */
const PARTS = ["deno.json", "package.json", "main.ts", "src", "scripts", "tests"];

/** One copy of the code. Disposing deletes the copy. */
export class PlantedCopy implements AsyncDisposable {
  /** The directory of the copy. */
  readonly root: string;

  private constructor(root: string) {
    this.root = root;
  }

  /**
   * Copies the given files and directories, and plants the bugs. Throws if a change does not match exactly
   * once. Scripts can run in the copy only if all of `PARTS` is copied.
   */
  static async make(names: Iterable<BugName>, parts: readonly string[] = PARTS): Promise<PlantedCopy> {
    const root = await Deno.makeTempDir({ prefix: "quartet-planted-" });
    const copy = new PlantedCopy(root);
    try {
      for (const part of parts) copyAll(join(ROOT, part), join(root, part));
      for (const change of [...names].flatMap((name) => bugOf(name).changes)) await copy.apply(change);
    } catch (error) {
      await copy[Symbol.asyncDispose]();
      throw error;
    }
    return copy;
  }

  /**
   * Plants a bug until the result is disposed. Deno caches compiled modules by their paths, so a process starts
   * much faster in a copy that is used again than in a new one.
   */
  async plant(name: BugName): Promise<Disposable> {
    const { changes } = bugOf(name);
    const restore = (): void => {
      for (const { file } of changes) copyAll(join(ROOT, "src", file), join(this.root, "src", file));
    };
    try {
      for (const change of changes) await this.apply(change);
    } catch (error) {
      restore();
      throw error;
    }
    return { [Symbol.dispose]: restore };
  }

  /** Changes a source file of the copy. Throws if the change does not match exactly once. */
  async apply(change: SourceChange): Promise<void> {
    const path = join(this.root, "src", change.file);
    await Deno.writeTextFile(path, changed(await Deno.readTextFile(path), change));
  }

  /** Imports a module of the copy. `path` is relative to the root of the repository. */
  import<Module>(path: string): Promise<Module> {
    return import(toFileUrl(join(this.root, path)).href);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Deno.remove(this.root, { recursive: true });
  }

  /** Runs a script of the copy in the current directory, and returns its exit code. */
  async run(script: string, args: readonly string[]): Promise<number> {
    const child = new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "--no-check", join(this.root, script), ...args],
      env: { [MARK]: "1" },
    }).spawn();
    // The terminal sends Ctrl-C to both processes. This process waits until the child has ended.
    const ignore = (): void => {};
    Deno.addSignalListener("SIGINT", ignore);
    const { code } = await child.status;
    Deno.removeSignalListener("SIGINT", ignore);
    return code;
  }
}

/** Whether this process runs in a copy of the code that has planted bugs. */
export function isPlantedHere(): boolean {
  return Deno.env.get(MARK) !== undefined;
}

/** Applies the change to the text of its file. Throws if the text does not contain `find` exactly once. */
export function changed(text: string, { file, find, put }: SourceChange): string {
  const count = text.split(find).length - 1;
  if (count !== 1) throw new Error(`src/${file} contains this text ${count} times instead of once: ${find}`);
  return text.replace(find, () => put);
}

/** Synchronous, because a trip to another thread for each file costs more than its copy. */
function copyAll(from: string, to: string): void {
  if (!Deno.statSync(from).isDirectory) return Deno.copyFileSync(from, to);
  Deno.mkdirSync(to);
  for (const { name } of Deno.readDirSync(from)) copyAll(join(from, name), join(to, name));
}
