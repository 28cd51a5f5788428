/**
 * Checks the calls of `mark`, which label rare branches. Each label must be a unique string literal of the
 * form `noun: what happened`.
 * @module
 */
import type { Problem } from "./problem.ts";
import type { SourceText } from "./source_text.ts";

/** A call of `mark`. */
interface MarkCall {
  readonly path: string;
  readonly line: number;
  /** The name of the mark; undefined if the name is not a plain string. */
  readonly name: string | undefined;
}

const FORM = /^[a-z][a-z ]*: [a-z`].*[^.!?: ]$/;

/** The names of all marks in these files, sorted. */
export function markNames(files: readonly SourceText[]): string[] {
  return files.flatMap(callsIn).flatMap(({ name }) => name === undefined ? [] : [name]).sort();
}

/** Checks the marks in these files. */
export function checkMarks(files: readonly SourceText[]): Problem[] {
  const problems: Problem[] = [];
  const first = new Map<string, MarkCall>();
  for (const call of files.flatMap(callsIn)) {
    const { path, line, name } = call;
    const report = (rule: string, wayOut: string): void => void problems.push({ path, line, rule, wayOut });
    if (name === undefined) {
      report("the name of a mark is not a plain string", "write the name as a string in the call");
      continue;
    }
    if (!FORM.test(name)) {
      report(
        `the mark "${name}" is not of the form "noun: what happened"`,
        "use plain words without a full stop",
      );
    }
    const other = first.get(name);
    if (other === undefined) first.set(name, call);
    else report(`the mark "${name}" is also at ${other.path}:${other.line}`, "give each mark its own name");
  }
  return problems;
}

function callsIn(file: SourceText): MarkCall[] {
  // Skips the file that declares `mark`, because the declaration would look like a call.
  if (file.path === "src/base/mark.ts") return [];
  return [...file.code.matchAll(/(?<![\w.$#])mark\(\s*/g)].map((match) => {
    const begin = match.index + match[0].length;
    const name = file.stringAt(begin);
    const isWhole = name !== undefined && /^["'],?\s*\)/.test(file.code.slice(begin + 1 + name.length));
    return { path: file.path, line: file.lineOf(match.index), name: isWhole ? name : undefined };
  });
}
