/** `cluster/start/signals_test.ts` shows that a replica ignores the signal. @module */
import { assertEquals } from "@std/assert";
import { unless } from "../harness/abilities.ts";
import { runCommand } from "../harness/processes.ts";

const WHY_NOT = Deno.build.os === "windows" ? "Windows has no SIGUSR1" : undefined;

Deno.test(
  unless(WHY_NOT, "A debugger that SIGUSR1 opens is closed, and one that was open before stays"),
  async () => {
    // The program opens the debugger itself if Deno has not, on a port of its own.
    const program = `
    import inspector from "node:inspector";
    import { keepDebuggerClosed } from ${JSON.stringify(import.meta.resolve("../../src/cli/debugger.ts"))};
    if (Deno.args[0] === "inspected") inspector.open(0);
    keepDebuggerClosed();
    Deno.addSignalListener("SIGUSR1", () => {
      if (inspector.url() === undefined) inspector.open(0);
      setTimeout(() => Deno.exit(inspector.url() === undefined ? 0 : 3), 30);
    });
    Deno.kill(Deno.pid, "SIGUSR1");
    setTimeout(() => Deno.exit(2), 30_000);`;
    const codeOf = async (mode: string): Promise<number> =>
      (await runCommand(Deno.execPath(), ["eval", program, mode])).code;
    assertEquals([await codeOf("plain"), await codeOf("inspected")], [0, 3]);
  },
);
