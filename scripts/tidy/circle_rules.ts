/** Finds import cycles. The files in a cycle can only be understood together. @module */
import { importsOf, resolvePath } from "./import_rules.ts";
import type { Problem } from "./problem.ts";
import type { SourceText } from "./source_text.ts";

/** Reports each import that closes a cycle. */
export function checkCircles(files: readonly SourceText[]): Problem[] {
  const problems: Problem[] = [];
  const sources = new Map(files.map((file) => [file.path, file]));
  /** The files on the path of imports from the first file to the current one. */
  const way: string[] = [];
  const done = new Set<string>();
  const visit = (path: string): void => {
    const file = sources.get(path);
    if (file === undefined || done.has(path)) return;
    way.push(path);
    for (const { specifier, offset } of importsOf(file)) {
      if (!specifier?.startsWith(".")) continue;
      const target = resolvePath(path, specifier);
      const begin = way.indexOf(target);
      if (begin < 0) visit(target);
      else {
        problems.push({
          path,
          line: file.lineOf(offset),
          rule: `closes a circular import: ${[...way.slice(begin), target].join(" → ")}`,
          wayOut: "move the shared code to a file that imports no file of the cycle",
        });
      }
    }
    way.pop();
    done.add(path);
  };
  for (const { path } of files) visit(path);
  return problems;
}
