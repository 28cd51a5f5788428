/** The commit that this program was made from. @module */
import { fromFileUrl, join } from "@std/path";

/** Defined in the first line of a bundle; see `scripts/compile/binary.ts`. */
declare const QUARTET_COMMIT: string | null;

let known: { readonly commit: string | undefined } | undefined;

/**
 * The commit from which the bundle was built. When running from the sources, the commit that was checked out at
 * the first call. Undefined if the commit is unknown.
 */
export function runningCommit(): string | undefined {
  if (typeof QUARTET_COMMIT !== "undefined") return QUARTET_COMMIT ?? undefined;
  const root = new URL("../..", import.meta.url);
  known ??= { commit: root.protocol === "file:" ? commitOf(fromFileUrl(root)) : undefined };
  return known.commit;
}

/**
 * The short hash of the commit in the clone at `root`, with `+` if tracked files other than `except` differ
 * from it. Undefined without git, or if `root` is not the top of a clone.
 */
export function commitOf(root: string, except: readonly string[] = []): string | undefined {
  const git = (...args: string[]): Deno.CommandOutput =>
    new Deno.Command("git", { args: ["--no-optional-locks", ...args], cwd: root, stderr: "null" })
      .outputSync();
  try {
    // Require `.git` in `root` itself. If these sources were copied into another project, git would otherwise
    // report that project's commit.
    Deno.statSync(join(root, ".git"));
    const head = git("rev-parse", "--short=8", "HEAD");
    if (!head.success) return undefined;
    const excluded = except.map((path) => `:(exclude)${path}`);
    const changes = git("status", "--porcelain", "--untracked-files=no", "--", ".", ...excluded);
    return new TextDecoder().decode(head.stdout).trim() + (changes.stdout.length > 0 ? "+" : "");
  } catch {
    return undefined;
  }
}
