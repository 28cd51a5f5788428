/** Tests of what a command loads before it runs. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../scripts/repository.ts";
import { PROGRAM } from "../../src/testing/quartet_command.ts";

/** The modules that run before a command misses its cluster file. */
async function loadedBy(command: string, ...words: string[]): Promise<string[]> {
  const directory = await Deno.makeTempDir({ prefix: "quartet-loading-" });
  try {
    // Deno writes one file of coverage for each module that has run.
    const { stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", PROGRAM, command, "--config", join(directory, "missing.toml"), ...words],
      cwd: ROOT,
      env: { DENO_COVERAGE_DIR: directory },
    }).output();
    assertStringIncludes(new TextDecoder().decode(stderr), "missing.toml");
    return [...Deno.readDirSync(directory)].map(({ name }): string =>
      JSON.parse(Deno.readTextFileSync(join(directory, name))).url.split("/src/").at(-1)
    );
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

Deno.test("client get loads neither the replica, nor the simulator, nor the table of all verbs", async () => {
  const loaded = await loadedBy("client", "get", "7");
  assert(loaded.includes("cli/verbs/data/keys.ts"), loaded.join(" "));
  const needless = /^(replica|sim|storage|host|http|checker|manual|cli\/(console|replica|verb_table))\b/;
  assertEquals(loaded.filter((path) => needless.test(path)), []);
});

Deno.test("A replica starts without the web pages of the manual and the help of the client", async () => {
  const loaded = await loadedBy("replica", "--id", "r1");
  assert(loaded.includes("http/routes/manual.ts"), loaded.join(" "));
  const needless = /^(http\/(manual|pages\/markdown)|manual\/pictures|cli\/(command_help|verb_table))\b/;
  assertEquals(loaded.filter((path) => needless.test(path)), []);
});
