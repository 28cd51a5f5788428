/**
 * A plugin for `deno lint` that keeps each statement in `src/` to one decision. It reports forms that pack several
 * decisions or statements into one, and puts no limit on the length or complexity of a function.
 * @module
 */
import { join, resolve } from "@std/path";
import { sep } from "node:path";
import { ROOT } from "../repository.ts";

type Node = Deno.lint.Node;
type Context = Deno.lint.RuleContext;

const SOURCES = join(ROOT, "src") + sep;

/** A condition that mixes `&&` and `||` may have this many terms, on two levels. */
const TERMS_MAX = 4;

const plugin: Deno.lint.Plugin = {
  name: "quartet",
  rules: {
    "one-decision": {
      create: (context) => resolve(ROOT, context.filename).startsWith(SOURCES) ? visitorOf(context) : {},
    },
  },
};
export default plugin;

function visitorOf(context: Context): Deno.lint.LintVisitor {
  const report = (node: Node, message: string): void => context.report({ node, message });
  return {
    LogicalExpression(node): void {
      if (mixesWithoutParentheses(node)) {
        report(node, "Name the && inside this ||, or put it in parentheses.");
      }
      if (isLongCondition(node)) report(node, "Give each reason in this condition a name.");
    },
    ConditionalExpression(node): void {
      if (isInTernary(node, context)) {
        report(node, "Replace the nested ternary with early returns, or name its parts.");
      }
    },
    AssignmentExpression(node): void {
      if (isUsedAsValue(node)) report(node, "Make this assignment a statement of its own.");
      if (isTupleAssignment(node, context)) report(node, "Assign each variable in a statement of its own.");
    },
    VariableDeclarator(node): void {
      if (node.id.type === "ArrayPattern" && isTuple(node.init)) {
        report(node, "Declare each variable in a statement of its own.");
      }
    },
    UnaryExpression(node): void {
      if (node.operator === "void" && node.parent.type === "ReturnStatement") {
        report(node, "Make the call and the return two statements.");
      }
    },
    SequenceExpression(node): void {
      if (!isInLoopHead(node)) report(node, "Make each operand of the comma a statement of its own.");
    },
    SpreadElement(node): void {
      const literal = node.parent.type === "ObjectExpression" ? "ObjectExpression" : "ArrayExpression";
      if (node.argument.type === literal) report(node, "List these items instead of spreading a literal.");
    },
  };
}

/** `&&` or `||`; undefined for any other node. */
function logicalOperatorOf(node: Node): "&&" | "||" | undefined {
  return node.type === "LogicalExpression" && node.operator !== "??" ? node.operator : undefined;
}

function isNot(node: Node): node is Deno.lint.UnaryExpression {
  return node.type === "UnaryExpression" && node.operator === "!";
}

function parentOf(node: Node): Node | undefined {
  return (node as { readonly parent?: Node | null }).parent ?? undefined;
}

/** `a || b && c` */
function mixesWithoutParentheses(node: Deno.lint.LogicalExpression): boolean {
  if (node.operator !== "||") return false;
  // The tree has no node for parentheses, but the range of the whole expression includes those of its operands.
  const isLeftBare = node.left.range[0] === node.range[0];
  const isRightBare = node.right.range[1] === node.range[1];
  return (isLeftBare && logicalOperatorOf(node.left) === "&&") ||
    (isRightBare && logicalOperatorOf(node.right) === "&&");
}

/** `a && (b || (c && d))`, or five terms with both operators. A flat chain of one operator is a list, and fine. */
function isLongCondition(node: Node): boolean {
  let above = parentOf(node)!;
  while (isNot(above)) above = above.parent;
  if (logicalOperatorOf(above) !== undefined) return false;
  const { terms, levels } = measure(node);
  return levels > 2 || (levels === 2 && terms > TERMS_MAX);
}

function measure(node: Node, operatorAbove?: string): { readonly terms: number; readonly levels: number } {
  if (isNot(node)) return measure(node.argument);
  const operator = logicalOperatorOf(node);
  if (node.type !== "LogicalExpression" || operator === undefined) return { terms: 1, levels: 0 };
  const left = measure(node.left, operator);
  const right = measure(node.right, operator);
  const ownLevels = operator === operatorAbove ? 0 : 1;
  return { terms: left.terms + right.terms, levels: ownLevels + Math.max(left.levels, right.levels) };
}

/** Whether a ternary is part of another one. The comparator `a < b ? -1 : a > b ? 1 : 0` is an idiom, and fine. */
function isInTernary(node: Node, { sourceCode }: Context): boolean {
  for (let above = parentOf(node); above !== undefined && !standsAlone(above); above = parentOf(above)) {
    if (above.type === "ConditionalExpression") {
      return !/\? -?1 : .* \? -?1 : 0$/.test(sourceCode.getText(above));
    }
  }
  return false;
}

/** Whether a reader takes this node by itself: a function, a statement or a named field. */
function standsAlone({ type }: Node): boolean {
  return /Function|Statement$|Declaration$|^Property$/.test(type);
}

/** `map.set(key, list = [])`, but not `a = b = 0`, `return x ??= f()`, `() => x = 1` or the head of a loop. */
function isUsedAsValue(node: Deno.lint.AssignmentExpression): boolean {
  const { type } = node.parent;
  // Leave the operands of a comma to the check of the comma.
  if (["ExpressionStatement", "ArrowFunctionExpression", "SequenceExpression"].includes(type)) return false;
  if (isInLoopHead(node)) return false;
  if (node.operator === "??=") return type !== "ReturnStatement" && type !== "VariableDeclarator";
  return type !== "AssignmentExpression" || !isPlainValue(node.right);
}

function isPlainValue(node: Node): boolean {
  if (node.type === "AssignmentExpression") return isPlainValue(node.right);
  if (node.type === "UnaryExpression") return node.operator === "-" && isPlainValue(node.argument);
  return node.type === "Literal" || node.type === "Identifier";
}

function isInLoopHead(node: Node): boolean {
  let above = parentOf(node)!;
  while (!above.type.endsWith("Statement") && above.type !== "Program") above = parentOf(above)!;
  return /^(For|While|DoWhile)/.test(above.type);
}

/** `[a, b] = [f(), g()]`. A swap needs this form, and is fine. */
function isTupleAssignment(
  { left, right }: Deno.lint.AssignmentExpression,
  { sourceCode }: Context,
): boolean {
  if (left.type !== "ArrayPattern" || !isTuple(right)) return false;
  const namesIn = (elements: readonly (Node | null)[]): string =>
    elements.map((each) => each && sourceCode.getText(each).replace(/!$/, "")).sort().join();
  return namesIn(left.elements) !== namesIn(right.elements);
}

function isTuple(node: Node | null): node is Deno.lint.ArrayExpression {
  return node?.type === "ArrayExpression" && node.elements.every((each) => each?.type !== "SpreadElement");
}
