/** The command of the npm package on Node, with a shell script in place of Deno. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { bundleFile } from "../../scripts/compile/bundler.ts";
import { findProgram, unless, whyNoProgram } from "../harness/abilities.ts";

const WHY_NOT = Deno.build.os === "linux" ? await whyNoProgram("node", "sh") : "needs /proc";
const O_NONBLOCK = 0o4000;

Deno.test(unless(WHY_NOT, "the npm command becomes the program"), async (t) => {
  const folder = await Deno.makeTempDir({ prefix: "quartet-test-" });
  const command = join(folder, "bin/quartet.mjs");
  await bundleFile("scripts/package/command.ts", command);
  const node = (await findProgram("node"))!;
  const deno = join(folder, "deno");

  async function run(...flags: string[]): Promise<{ pid: number; code: number; out: string; err: string }> {
    const child = new Deno.Command(node, {
      args: [...flags, command, "a b", ""],
      env: { PATH: `${join(folder, "missing")}:${folder}` },
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    await child.stdin.close();
    const { code, stdout, stderr } = await child.output();
    const decoder = new TextDecoder();
    return { pid: child.pid, code, out: decoder.decode(stdout), err: decoder.decode(stderr) };
  }

  await t.step("without a Deno that can be started, it says how to get one", async () => {
    const faults = [
      () => {},
      () => Deno.writeTextFileSync(deno, "#!/missing/shell\n", { mode: 0o644 }),
      () => Deno.chmodSync(deno, 0o755),
    ];
    for (const makeFault of faults) {
      makeFault();
      const { code, err } = await run();
      assertMatch(err, /^quartet needs Deno.*npm install deno@.*\n$/);
      assertEquals(code, 127);
    }
  });
  Deno.writeTextFileSync(deno, '#!/bin/sh\nshift $(($# - 2)); echo "$$ [$1] [$2]"; exit 7\n');
  await t.step("the program has the command's process id, so that kill -9 reaches it", async () => {
    const { pid, code, out, err } = await run();
    assertEquals({ code, out, err }, { code: 7, out: `${pid} [a b] []\n`, err: "" });
  });
  await t.step("where Node has no execve, the program runs as a child", async () => {
    const { code, out } = await run("--import", "data:text/javascript,delete process.execve");
    assertEquals([code, out.replace(/^\d+ /, "")], [7, "[a b] []\n"]);
  });
  await t.step("the program's pipes block, so that it waits for a slow reader or writer", async () => {
    Deno.writeTextFileSync(deno, "#!/bin/sh\n/bin/cat /proc/$$/fdinfo/[012]\n");
    const flags = (await run()).out.match(/(?<=^flags:\s+)\d+/gm)!;
    assertEquals(flags.map((each) => parseInt(each, 8) & O_NONBLOCK), [0, 0, 0]);
  });
  await Deno.remove(folder, { recursive: true });
});
