/** The plugin for `deno lint` that keeps each statement to one decision. @module */
import { assertEquals } from "@std/assert";
import plugin from "../../scripts/lint/statements.ts";

const SQUEEZED = [
  "f(a || b && c);",
  "f(a && b || c);",
  "f(a && (b || (c && d)));",
  "f(a && b && !(c || d || e));",
  "f(a ? b : c ? d : e);",
  "f(a ? g(b ? c : d) : e);",
  "map.set(key, list = []);",
  "a = b = f();",
  "(lists[key] ??= []).push(a);",
  "const [a, b] = [f(), g()];",
  "[a, b] = [f(), g()];",
  "function h() { return void f(); }",
  "const h = () => (f(), g());",
  "f({ ...{ a, b }, c });",
  "f([...[a, b], c]);",
];

const PLAIN = [
  "f(a || (b && c), (a && b) || c, a && b && c && d && e && g);",
  "f(a < b ? -1 : a > b ? 1 : 0);",
  "f(a ? { b: c ? d : e } : () => c ? d : e);",
  "a = b = 0;",
  "function h() { return a ??= f(); }",
  "const h = () => a = 1;",
  "for (let line; (line = f()) !== undefined; a++, b++) g(line);",
  "[a, b] = [b, a];",
  "const [a, b] = f();",
  "f({ ...(a && { b }) }, [...a ? [b] : []]);",
];

function isReported(code: string, file = "src/example.ts"): boolean {
  return Deno.lint.runPlugin(plugin, file, code).length > 0;
}

Deno.test("The lint reports each form that packs several decisions into one statement", () => {
  assertEquals(SQUEEZED.filter((code) => !isReported(code)), []);
});

Deno.test("The lint accepts the idioms that resemble those forms, and anything outside src", () => {
  assertEquals(PLAIN.filter((code) => isReported(code)), []);
  assertEquals(SQUEEZED.filter((code) => isReported(code, "tests/example.ts")), []);
});
