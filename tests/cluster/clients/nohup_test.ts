/** A command that starts with SIGHUP ignored, as under `nohup`, goes on ignoring it. @module */
import { assertEquals } from "@std/assert";
import { eventually } from "../../../src/testing/eventually.ts";
import { unless, WHY_NOT_LINUX, whyNoProgram } from "../../harness/abilities.ts";
import { clusterTest, runCommand } from "../../harness/processes.ts";
import { KEYS, Terminal } from "../../harness/terminal.ts";

const LEDGER = { replicas: 1, inProcess: true, keyspaces: { ledger: { keys: "text", mode: "strong" } } };
const WHY_NOT = WHY_NOT_LINUX ?? await whyNoProgram("script", "nohup");
const CLIENT = ["run", "-A", "main.ts", "client", "--config"];

/** Runs Deno on a terminal with SIGHUP ignored, and sends that signal once `text` is shown. */
async function hangUpAt(text: string, args: readonly string[]): Promise<Terminal> {
  const shell = ["-c", `trap "" HUP; echo pid $$.; exec "$0" "$@"`, Deno.execPath()];
  const terminal = Terminal.open("sh", [...shell, ...args], { withinMs: 30_000 });
  const [, pid] = await terminal.shows(/pid (\d+)\./);
  await terminal.shows(text);
  Deno.kill(Number(pid), "SIGHUP");
  return terminal;
}

clusterTest(
  unless(WHY_NOT, "nohup protects the command of lock, and changes no exit code"),
  LEDGER,
  async (cluster) => {
    const lock = [Deno.execPath(), ...CLIENT, cluster.config, "lock", "a", "--"];
    const job = ["sh", "-c", "kill -HUP $PPID $$; exit 9"];
    assertEquals((await runCommand("nohup", [...lock, ...job])).code, 9);
    assertEquals((await runCommand("env", ["--default-signal=HUP", ...lock, ...job])).code, 129);
    for (const program of ["./no such command", "./README.md"]) {
      assertEquals((await runCommand("nohup", [...lock, program])).code, 127, program);
    }
  },
);

clusterTest(
  unless(WHY_NOT, "a script under nohup goes on ignoring a SIGINT that its shell has it ignore"),
  LEDGER,
  async (cluster) => {
    const args = ["--ignore-signal=HUP,INT", Deno.execPath(), ...CLIENT, cluster.config];
    const job = new Deno.Command("env", { args, stdin: "piped", stdout: "null", stderr: "null" }).spawn();
    const input = job.stdin.getWriter();
    await input.write(new TextEncoder().encode("put first x\n"));
    await eventually(async () => (await cluster.client("get", "first")).code === 0, {
      withinMs: 30_000,
      what: "the script has begun",
    });
    job.kill("SIGINT");
    job.kill("SIGHUP");
    await input.write(new TextEncoder().encode("put second x\n"));
    await input.close();
    assertEquals((await job.status).code, 0);
    await cluster.expectExit("get second");
  },
);

clusterTest(
  unless(WHY_NOT, "a watch outlasts an ignored SIGHUP, and still obeys Ctrl-C"),
  LEDGER,
  async (cluster) => {
    await using terminal = await hangUpAt("watching", [...CLIENT, cluster.config, "watch", "k"]);
    await cluster.expectExit("put k later");
    await terminal.shows("later");
    await terminal.type(KEYS.ctrlC);
    assertEquals(await terminal.ended(), 130);
  },
);

clusterTest(unless(WHY_NOT, "a console outlasts an ignored SIGHUP"), LEDGER, async (cluster) => {
  await cluster.expectExit("put k stored");
  await using terminal = await hangUpAt(">", [...CLIENT, cluster.config]);
  await terminal.type(`get k${KEYS.enter}`);
  await terminal.shows("stored");
});

Deno.test({
  ...unless(WHY_NOT, "an ignored SIGHUP does not stop a local cluster"),
  async fn(): Promise<void> {
    for (const isDetached of [false, true]) {
      const program = `
        import { stopOnSignals } from ${
          JSON.stringify(import.meta.resolve("../../../src/cli/local/signals.ts"))
        };
        stopOnSignals((why) => Deno.exit(why === "SIGINT" ? 0 : 1), { isDetached: ${isDetached} });
        setTimeout(() => Deno.exit(2), 30_000);
        console.log("listening");`;
      await using terminal = await hangUpAt("listening", ["eval", program]);
      await terminal.type(KEYS.ctrlC);
      assertEquals(await terminal.ended(), 0, `detached: ${isDetached}`);
    }
  },
});
