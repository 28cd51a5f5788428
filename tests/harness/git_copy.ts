/** A git repository from which a test installs quartet. @module */
import { assertEquals } from "@std/assert";
import { dirname, join } from "@std/path";
import { existsSync } from "node:fs";
import { ROOT } from "../../scripts/repository.ts";
import { runCommand } from "./processes.ts";

/** Makes a repository with the files below `paths` as they are now, including changes that are not committed. */
export async function commitCopy(copy: string, paths: readonly string[]): Promise<void> {
  const listed = await git(ROOT, "ls-files", "-co", "--exclude-standard", ...paths);
  for (const path of listed.trim().split("\n").filter((path) => existsSync(join(ROOT, path)))) {
    await Deno.mkdir(dirname(join(copy, path)), { recursive: true });
    await Deno.copyFile(join(ROOT, path), join(copy, path));
  }
  await git(copy, "init");
  await git(copy, "add", ".");
  await git(
    copy,
    "-c",
    "user.name=test",
    "-c",
    "user.email=test@example.com",
    "commit",
    "--no-gpg-sign",
    "-m",
    "copy",
  );
}

async function git(directory: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand("git", ["-C", directory, ...args]);
  assertEquals(code, 0, stderr);
  return stdout;
}
