/** Tests of `src/cli/local/program.ts`. @module */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { dirname, join } from "@std/path";
import { delimiter } from "node:path";
import { ROOT } from "../../../scripts/repository.ts";
import { programOf } from "../../../src/cli/local/program.ts";
import { shellWord } from "../../../src/base/shell_word.ts";
import { WHY_NO_LINKS } from "../../harness/abilities.ts";
import { LocalCluster } from "../../harness/processes.ts";

Deno.test("The bundle of the npm package ignores the configuration of the user's project", () => {
  const isAlone = (mainModule: string): boolean => programOf(mainModule).includes("--no-config");
  assertEquals([isAlone("/app/node_modules/quartet-kv/main.js"), isAlone("/quartet/main.ts")], [true, false]);
});

Deno.test("After deno install, messages name the installed command", async () => {
  await using cluster = await LocalCluster.create({ replicas: 2 });
  const bin = join(cluster.directory, "bin");
  // The installed command looks for `deno` in PATH.
  const env = { NO_COLOR: "1", PATH: [bin, dirname(Deno.execPath()), Deno.env.get("PATH")].join(delimiter) };
  const run = async (command: string, ...args: string[]): Promise<string> => {
    const { stderr } = await new Deno.Command(command, { args, cwd: cluster.directory, env }).output();
    return new TextDecoder().decode(stderr);
  };
  const files = ["-c", join(ROOT, "deno.json"), join(ROOT, "main.ts")];
  await run(Deno.execPath(), "install", "-g", "-A", "--root", cluster.directory, "-n", "quartet", ...files);
  const quartet = join(bin, Deno.build.os === "windows" ? "quartet.cmd" : "quartet");
  assertMatch(await run(quartet, "client", "get", "7"), / quartet replica --local 2 starts it, unless /);
  await Deno.remove(cluster.config);
  assertStringIncludes(await run(quartet, "client", "init"), "\n  quartet client put 7 hello ");
});

Deno.test("Messages name Deno in a way that works in the user's shell", async () => {
  await using cluster = await LocalCluster.create({ replicas: 2 });
  const folderWith = (name: string, make: (deno: string) => void): string => {
    const folder = join(cluster.directory, name);
    Deno.mkdirSync(folder);
    make(join(folder, "deno"));
    return folder;
  };
  const empty = folderWith("empty", () => {});
  const same = WHY_NO_LINKS === undefined
    ? folderWith("linked", (deno) => Deno.symlinkSync(Deno.execPath(), deno))
    : dirname(Deno.execPath());
  const launcher = folderWith("launcher", (deno) => Deno.writeTextFileSync(deno, "#!/bin/sh\n"));
  const other = folderWith("other", (deno) => Deno.writeFileSync(deno, new Uint8Array(100_000)));
  const fullPath = shellWord(Deno.execPath());
  const cases = [
    { PATH: empty, cwd: cluster.directory, command: `${fullPath} run -A ` },
    { PATH: empty, command: `${fullPath} task cluster -d` },
    { PATH: other, command: `${fullPath} task cluster -d` },
    { PATH: same, command: "deno task cluster -d" },
    { PATH: launcher, command: "deno task cluster -d" },
    { PATH: same, npm_command: "exec", command: `npx -y deno@${Deno.version.deno} task cluster -d` },
  ];
  const args = ["run", "-A", join(ROOT, "main.ts"), "client", "--config", cluster.config, "get", "7"];
  for (const { PATH, npm_command = "", cwd = ROOT, command } of cases) {
    const env = { NO_COLOR: "1", PATH, npm_command };
    const { stderr } = await new Deno.Command(Deno.execPath(), { args, cwd, env }).output();
    assertStringIncludes(new TextDecoder().decode(stderr), `is the cluster running? ${command}`);
  }
});
