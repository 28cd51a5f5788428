/** Tests of `deno task tidy`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { checkTree } from "../../scripts/tidy.ts";
import { checkTopLevel } from "../../scripts/tidy/file_rules.ts";
import { checkEntries } from "../../scripts/tidy/import_rules.ts";
import { describeProblem } from "../../scripts/tidy/problem.ts";
import { SourceText } from "../../scripts/tidy/source_text.ts";

const HEAD = "/** A noun. @module */\n";

/** The problems that tidy finds in `code` at `path`, one line each. */
function broken(path: string, code: string): string[] {
  return checkTree([{ path, text: HEAD + code }]).map(describeProblem);
}

Deno.test("Tidy keeps all that is published inside src", () => {
  const entries = { ".": "./src/client/library/exports.ts", "./testing": "./tests/exports.ts" };
  assertEquals(checkEntries(entries).map(({ rule }) => rule), [
    "publishes ./tests/exports.ts, which is outside src",
  ]);
  assertEquals(broken("src/testing/a.ts", 'import { ROOT } from "../../scripts/repository.ts";').length, 1);
});

Deno.test("Tidy rejects every kind of import that the table does not allow", () => {
  const forms = [
    'import { Engine } from "../storage/engine.ts";',
    'import type { Engine } from "../storage/engine.ts";',
    'import {\n  type Engine,\n  open,\n} from "../storage/engine.ts";',
    'import "../storage/engine.ts";',
    'const engine = await import("../storage/engine.ts");',
    'type E = import("../storage/engine.ts").Engine;',
    "import * as engine from '../storage/engine.ts';",
  ];
  for (const form of forms) {
    const [first = "nothing found", ...rest] = broken("src/replica/replica.ts", form);
    assertEquals(rest, [], form);
    assertStringIncludes(first, "src/replica/replica.ts:2: replica/replica.ts imports storage/engine.ts");
    assertStringIncludes(first, "replica may import: base, ports");
  }
});

Deno.test("Tidy allows a file the additional imports in its own row", () => {
  const code = 'import { Engine } from "../storage/engine.ts";';
  assertEquals(broken("src/replica/runner.ts", code), []);
  assertEquals(broken("src/replica/replica.ts", code).length, 1);
});

Deno.test("Tidy allows an inner folder to import the files next to it that its row names", () => {
  assertEquals(broken("src/replica/feed/floors.ts", 'import { M } from "../core/clock.ts";'), []);
  assertEquals(broken("src/replica/core/peers.ts", 'import { M } from "../../protocol/reply.ts";'), []);
  const [first, ...others] = broken(
    "src/replica/strong/group.ts",
    'import { M } from "../eventual/reads.ts";',
  );
  assertEquals(others, []);
  assertStringIncludes(first!, "replica/strong may import: base,");
  assertEquals(broken("src/replica/requests.ts", 'import { M } from "./eventual/reads.ts";'), []);
});

Deno.test("Tidy rejects a circular import, and lists its files", () => {
  const files = [["a", "b"], ["b", "c"], ["c", "a"], ["d", "a"]] as const;
  const problems = checkTree(
    files.map(([path, target]) => ({
      path: `src/base/${path}.ts`,
      text: `${HEAD}import type { X } from "./${target}.ts";\n`,
    })),
  );
  assertEquals(problems.length, 1);
  assertStringIncludes(
    describeProblem(problems[0]!),
    "src/base/c.ts:2: closes a circular import: src/base/a.ts → src/base/b.ts → src/base/c.ts → src/base/a.ts",
  );
});

Deno.test("Tidy rejects imports of real sockets in the simulator", () => {
  assertEquals(broken("src/sim/sim_run.ts", 'import { M } from "../transport/codec/message.ts";'), []);
  assertEquals(
    broken("src/sim/sim_run.ts", 'import { M } from "../transport/tcp_transport.ts";').length,
    1,
  );
  assertEquals(broken("src/sim/workload.ts", 'import { M } from "../client/connection.ts";').length, 1);
});

Deno.test("Tidy rejects imports from outside src", () => {
  assertEquals(broken("src/cli/console.ts", 'import { M } from "../../scripts/print.ts";').length, 1);
  assertEquals(broken("src/cli/console.ts", 'import { M } from "../storage/engine.ts";'), []);
});

Deno.test("Tidy allows packages only at the edges, except a few deterministic names", () => {
  assertEquals(broken("src/cli/output.ts", 'import colors from "picocolors";'), []);
  assertEquals(broken("src/base/crc32.ts", 'import { crc32 as zlibCrc32 } from "node:zlib";'), []);
  assertEquals(broken("src/base/crc32.ts", 'import { crc32, gzipSync } from "node:zlib";').length, 1);
  assertEquals(broken("src/base/bytes.ts", 'import { Buffer } from "node:buffer";'), []);
  assertEquals(broken("src/base/bytes.ts", 'import { Blob } from "node:buffer";').length, 1);
  assertEquals(broken("src/storage/log/frame.ts", 'import { zod } from "npm:zod@4";').length, 1);
  assertEquals(broken("src/client/client.ts", 'import { join } from "@std/path";').length, 1);
  assertEquals(broken("src/client/connection.ts", 'import { join } from "@std/path";'), []);
});

Deno.test("Tidy rejects re-exports, and imports whose path is computed", () => {
  assertStringIncludes(broken("src/base/all.ts", 'export * from "./bytes.ts";')[0]!, "re-exports");
  assertStringIncludes(broken("src/base/all.ts", 'export { a } from "./bytes.ts";')[0]!, "re-exports");
  assertStringIncludes(broken("src/base/all.ts", "const a = await import(name);")[0]!, "plain string");
  assertEquals(
    broken("src/base/all.ts", 'export const from = ["a"];\nexport function imports(): void {}'),
    [],
  );
});

Deno.test("Tidy rejects globals that access the clock, random numbers, the network or the JavaScript engine", () => {
  const words = [
    "Deno.cwd()",
    "Date.now()",
    "new Date()",
    "performance.now()",
    "Math.random()",
    "Math.log(2)",
    "const { exp } = Math;",
    "crypto.randomUUID()",
    "new Intl.NumberFormat()",
    "setTimeout(f, 1)",
    "setInterval(f, 1)",
    "clearTimeout(t)",
    "AbortSignal.timeout(5)",
    "a.localeCompare(b)",
    "n.toLocaleString()",
    "globalThis.x",
    "fetch(url)",
    "process.exit()",
    "`${Date.now()}`",
    "const all = [...Deno.args]",
  ];
  for (const code of words) {
    assert(broken("src/replica/replica.ts", code).length > 0, `"${code}" went unnoticed`);
    assertEquals(broken("src/host/deno_disk.ts", code), [], `"${code}" was refused in host/`);
  }
});

Deno.test("Tidy ignores comments, strings, fields and exact functions", () => {
  const code = [
    "// Deno.cwd() and Date.now() in a comment",
    "/* new Date() over\n two lines: crypto.x */",
    'const text = "Deno.cwd() \\" Math.random()";',
    "const more = `Deno ${text} new Date() ${`Date ${1}`} setTimeout`;",
    "const found = /Deno\\.[/]Date.now/.test(text) ? a / b : Math.floor(c) / Math.max(d, e);",
    "this.performance.x = event.fetch(process_count, myDate, dateOf);",
  ].join("\n");
  assertEquals(broken("src/replica/replica.ts", code), []);
});

Deno.test("Tidy finds the code within and after a template", () => {
  const file = new SourceText("a.ts", "const a = `x ${ { b: `}` }.b } y`; Deno; // Deno");
  assertEquals(file.code.split("Deno").length, 2);
  assertEquals(file.code.length, file.text.length);
});

Deno.test("Tidy rejects vague file names and barrels", () => {
  assertStringIncludes(broken("src/base/string_utils.ts", "")[0]!, '"utils"');
  assertStringIncludes(broken("tests/common/a_test.ts", "")[0]!, '"common"');
  assertStringIncludes(broken("src/base/mod.ts", "")[0]!, "barrel");
  assertStringIncludes(broken("src/base/Bytes.ts", "")[0]!, "snake_case");
});

Deno.test("Tidy rejects marks that are not plain strings, have a wrong form, or are used twice", () => {
  const named = (name: string): string[] => broken("src/replica/a.ts", `mark(${name});`);
  assertEquals(named('"writes: refused for a full disk"'), []);
  for (const name of ["name", "`writes: ${what}`", '"writes: " + what', "isLate ? a : b"]) {
    assertStringIncludes(named(name)[0] ?? "nothing found", "not a plain string", name);
  }
  for (const name of ['"refused"', '"Writes: refused"', '"writes: refused."', '"writes:refused"']) {
    assertStringIncludes(named(name)[0] ?? "nothing found", "noun: what happened", name);
  }
  const twice = broken("src/replica/a.ts", 'mark("writes: late");\nmark("writes: late");');
  assertStringIncludes(twice[0] ?? "nothing found", "is also at src/replica/a.ts:2");
  const files = ["src/replica/a.ts", "src/storage/b.ts"].map((path) => ({
    path,
    text: HEAD + 'mark("writes: late");',
  }));
  assertEquals(checkTree(files).map(({ path }) => path), ["src/storage/b.ts"]);
  assertEquals(broken("tests/replica/a_test.ts", "this.mark(name); unmark(name);"), []);
});

Deno.test("Tidy rejects folders without a row, and unknown files at the top level", () => {
  assertStringIncludes(broken("src/extras/a.ts", "")[0]!, "unknown folder extras");
  assertEquals(checkTopLevel(["src/a.ts", ".gitignore", "LICENSE"]), []);
  assertEquals(checkTopLevel(["docs/a.md", "docs/b.md"]).map((problem) => problem.path), ["docs"]);
});
