/** Finds the mutants of a source file. @module */

/** Replaces one expression of a file with `put`. */
export interface Mutant {
  /** `FILE:LINE:COLUMN:KIND` */
  readonly name: string;
  readonly file: string;
  readonly range: readonly [number, number];
  readonly put: string;
}

const SWAPS: Readonly<Record<string, string>> = {
  "<": "<=",
  "<=": "<",
  ">": ">=",
  ">=": ">",
  "===": "!==",
  "!==": "===",
  "&&": "||",
  "||": "&&",
};

/** Statements that only observe the program, and are left alone. */
const OBSERVER = /^(assert\w*|mark)\(|^[\w.#]*\b(counters|trace)\??\./;

/** Uses the parser of Deno's linter, which exists only under `deno test`. */
export function mutantsOf(file: string, text: string): Mutant[] {
  const mutants: Mutant[] = [];
  let skippedUntil = 0;
  const textOf = (node: Deno.lint.Node): string => text.slice(...node.range);
  const add = (kind: string, { range }: Deno.lint.Node, put: string, at = range[0]): void => {
    if (at < skippedUntil) return;
    const lines = text.slice(0, at).split("\n");
    mutants.push({ name: `${file}:${lines.length}:${lines.at(-1)!.length + 1}:${kind}`, file, range, put });
  };
  const swap = (node: Deno.lint.BinaryExpression | Deno.lint.LogicalExpression): void => {
    const { left, operator, right } = node;
    if (!(operator in SWAPS)) return;
    const put = `(${textOf(left)}) ${SWAPS[operator]} (${textOf(right)})`;
    add("swap", node, put, text.indexOf(operator, left.range[1]));
  };
  const create = (): Deno.lint.LintVisitor => ({
    BinaryExpression: swap,
    LogicalExpression: swap,
    IfStatement({ test, consequent }): void {
      const last = consequent.type === "BlockStatement" ? consequent.body.at(-1) : consequent;
      if (/^(Return|Throw|Continue|Break)/.test(last?.type ?? "")) add("guard", test, "false");
      else if (OBSERVER.test(textOf(consequent))) skippedUntil = consequent.range[1];
    },
    ExpressionStatement({ expression }): void {
      if (OBSERVER.test(textOf(expression))) skippedUntil = expression.range[1];
      else if (!textOf(expression).startsWith("super(")) add("drop", expression, "void 0");
    },
  });
  Deno.lint.runPlugin({ name: "mutants", rules: { find: { create } } }, file, text);
  return mutants;
}

export function mutated(text: string, { range, put }: Mutant): string {
  return `${text.slice(0, range[0])}(${put})${text.slice(range[1])}`;
}

/** Makes the expression of each mutant tell `preload.ts` when it is evaluated. */
export function instrumented(text: string, mutants: readonly Mutant[]): string {
  const characters = text.split("");
  for (const { name, range: [start, end] } of mutants) {
    characters[start] = `(globalThis.reachedMutants?.add(${JSON.stringify(name)}), ${characters[start]}`;
    characters[end - 1] += ")";
  }
  return characters.join("");
}
