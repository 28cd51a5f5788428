/** Tests of `src/cli/cluster/edits.ts`, and of the arguments of `member`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { withoutKeyspace, withSetting } from "../../../src/cli/cluster/edits.ts";
import { runQuartet } from "../../harness/processes.ts";

const CONTENT = { keyspace: { main: { keys: "text" } }, settings: {} };

Deno.test("a setting is changed by its whole name only", () => {
  assertEquals(withSetting(CONTENT, "main.default_level", "TWO"), {
    ok: true,
    value: { keyspace: { main: { keys: "text", default_level: "TWO" } }, settings: {} },
  });
  for (const name of ["main.default_level.x", "main.", ".main", "main.default_level."]) {
    assert(!withSetting(CONTENT, name, "TWO").ok, name);
  }
  assert(!withoutKeyspace(CONTENT, "toString").ok);
});

Deno.test("a setting in milliseconds takes a duration, and is stored as a number", () => {
  const changed = withSetting(CONTENT, "failure_timeout_ms", "1m30s");
  assertEquals(changed.ok && changed.value.settings, { failure_timeout_ms: 90_000 });
});

Deno.test("member names the argument that is wrong, and what each command takes", async () => {
  const told = async (...words: string[]): Promise<string> => {
    const { code, stderr } = await runQuartet(["client", "member", ...words]);
    assertEquals(code, 2);
    return stderr;
  };
  assertStringIncludes(
    await told("add", "r5", "10.0.0.5"),
    "error: 10.0.0.5: not an address; allowed: HOST:PORT",
  );
  assertStringIncludes(await told("add", "r5", "h:1", "--http", "h"), "error: --http h: not an address");
  assertStringIncludes(
    await told("add", "r5=10.0.0.5:7411"),
    "error: member add takes ID HOST:PORT, but 1 argument",
  );
  assertStringIncludes(await told("remove"), "error: member remove takes ID…, but 0 arguments were given");
  assertStringIncludes(
    await told(),
    "error: member takes add, remove, replace, forget, but nothing was given",
  );
});
