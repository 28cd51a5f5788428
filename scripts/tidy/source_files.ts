/** Reads the TypeScript files of the repository from the disk. @module */
import { join, relative } from "@std/path";

/** The path and the text of one file. */
export interface SourceFile {
  /** The `/`-separated path relative to the repository. */
  readonly path: string;
  readonly text: string;
}

/**
 * Recursively reads the TypeScript files under `paths`, which are relative to `root`. Missing files are
 * skipped.
 */
export async function readSources(root: string, paths: readonly string[]): Promise<SourceFile[]> {
  const files: SourceFile[] = [];
  for (const path of paths) {
    for await (const found of typescriptFiles(join(root, path))) {
      files.push({
        path: relative(root, found).replaceAll("\\", "/"),
        text: await Deno.readTextFile(found),
      });
    }
  }
  return files;
}

async function* typescriptFiles(path: string): AsyncGenerator<string> {
  if (path.endsWith(".ts")) {
    if (await Deno.stat(path).then(() => true, () => false)) yield path;
    return;
  }
  for await (const entry of Deno.readDir(path)) {
    if (entry.isDirectory || entry.name.endsWith(".ts")) yield* typescriptFiles(join(path, entry.name));
  }
}
