/** Tests of `src/cli/local/program.ts`. @module */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../../scripts/repository.ts";
import { programOf } from "../../../src/cli/local/program.ts";
import { LocalCluster } from "../../harness/processes.ts";

Deno.test("The bundle of the npm package ignores the configuration of the user's project", () => {
  const isAlone = (mainModule: string): boolean => programOf(mainModule).includes("--no-config");
  assertEquals([isAlone("/app/node_modules/quartet-kv/main.js"), isAlone("/quartet/main.ts")], [true, false]);
});

Deno.test("After deno install, messages name the installed command", async () => {
  await using cluster = await LocalCluster.create({ replicas: 2 });
  const bin = join(cluster.directory, "bin");
  const run = async (command: string, ...args: string[]): Promise<string> => {
    const env = { NO_COLOR: "1", PATH: `${bin}:${Deno.env.get("PATH")}` };
    const { stderr } = await new Deno.Command(command, { args, cwd: cluster.directory, env }).output();
    return new TextDecoder().decode(stderr);
  };
  const files = ["-c", join(ROOT, "deno.json"), join(ROOT, "main.ts")];
  await run(Deno.execPath(), "install", "-g", "-A", "--root", cluster.directory, "-n", "quartet", ...files);
  const quartet = join(bin, "quartet");
  assertMatch(await run(quartet, "client", "get", "7"), / quartet replica --local 2 starts it, unless /);
  await Deno.remove(cluster.config);
  assertStringIncludes(await run(quartet, "client", "init"), "\n  quartet client put 7 hello ");
});
