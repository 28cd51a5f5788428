/** Tests of what a command loads before it runs. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../scripts/repository.ts";
import { PROGRAM } from "../../src/testing/quartet_command.ts";

Deno.test("client get loads neither the replica, nor the simulator, nor the table of all verbs", async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-loading-" });
  try {
    // Deno writes one file of coverage for each module that has run.
    const { stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", PROGRAM, "client", "--config", join(directory, "missing.toml"), "get", "7"],
      cwd: ROOT,
      env: { DENO_COVERAGE_DIR: directory },
    }).output();
    assertStringIncludes(new TextDecoder().decode(stderr), "missing.toml");
    const loaded = [...Deno.readDirSync(directory)].map(({ name }): string =>
      JSON.parse(Deno.readTextFileSync(join(directory, name))).url.split("/src/").at(-1)
    );
    assert(loaded.includes("cli/verbs/data/keys.ts"), loaded.join(" "));
    const needless = /^(replica|sim|storage|host|http|checker|manual|cli\/(console|replica|verb_table))\b/;
    assertEquals(loaded.filter((path) => needless.test(path)), []);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
