/**
 * Limits the memory of the replicas in a test cluster. Each replica runs in its own cgroup, and the kernel
 * kills it when it exceeds the limit.
 * @module
 */
import { join } from "@std/path";
import { quartetCommand } from "../../src/testing/quartet_command.ts";
import { attempt } from "../../src/base/attempt.ts";
import { binaryUnderTest } from "./processes.ts";

/**
 * The directories that can contain cgroups, one for each cgroup version, and the name of the file with the
 * memory limit.
 */
const TREES = [
  [`/sys/fs/cgroup/memory${ownGroup()}`, "memory.limit_in_bytes"],
  ["/sys/fs/cgroup", "memory.max"],
] as const;

/**
 * One cgroup for each replica. Requires: the user is root and may create cgroups. Disposing removes the
 * cgroups.
 */
export class MemoryGroups implements AsyncDisposable {
  /** A program that starts a replica in its cgroup. Pass it to `ClusterOptions`. */
  readonly launcher: string;
  readonly #directory: string;
  readonly #groups: readonly string[];

  private constructor(directory: string, groups: readonly string[]) {
    this.#directory = directory;
    this.#groups = groups;
    this.launcher = join(directory, "launch");
  }

  /**
   * Creates cgroups for r1, r2, and so on, each with a limit of `bytes`. Throws if the system or the user
   * cannot.
   */
  static async make(count: number, bytes: number): Promise<MemoryGroups> {
    const directory = await Deno.makeTempDir({ prefix: "quartet-memory-" });
    const name = `quartet-${crypto.randomUUID().slice(0, 8)}`;
    const [tree, limit] = TREES.find(([tree, file]) => hasLimits(tree, file)) ?? [];
    if (tree === undefined) throw new Error("no cgroup that limits memory can be created here");
    const groups = Array.from({ length: count }, (_, index) => `${tree}/${name}-r${index + 1}`);
    for (const group of groups) {
      await Deno.mkdir(group);
      await Deno.writeTextFile(`${group}/${limit}`, String(bytes));
    }
    const [command, args] = quartetCommand(binaryUnderTest(), []);
    const words = [command, ...args].map((word) => `'${word}'`).join(" ");
    const made = new MemoryGroups(directory, groups);
    const script = `#!/bin/sh
id=$(echo "$*" | sed 's/.*--id \\([^ ]*\\).*/\\1/')
echo $$ > "${tree}/${name}-$id/cgroup.procs" || exit 1
exec ${words} "$@"
`;
    await Deno.writeTextFile(made.launcher, script, { mode: 0o755 });
    return made;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const group of this.#groups) await Deno.remove(group);
    await Deno.remove(this.#directory, { recursive: true });
  }
}

/** The reason why this user cannot limit memory here; undefined if the limits work. */
export async function whyNoMemoryGroup(): Promise<string | undefined> {
  try {
    await using _groups = await MemoryGroups.make(1, 2 ** 30);
    return undefined;
  } catch {
    return "memory cannot be limited here";
  }
}

/** The path of this process's cgroup of version 1. Groups below it also keep the limits of this process. */
function ownGroup(): string {
  return /^\d+:memory:(.*)$/m.exec(attempt(() => Deno.readTextFileSync("/proc/self/cgroup")) ?? "")?.[1] ??
    "";
}

function hasLimits(tree: string, file: string): boolean {
  const name = `${tree}/quartet-probe-${crypto.randomUUID().slice(0, 8)}`;
  try {
    Deno.mkdirSync(name);
    try {
      Deno.writeTextFileSync(`${name}/${file}`, String(2 ** 30));
      return true;
    } finally {
      Deno.removeSync(name);
    }
  } catch {
    return false;
  }
}
