/** A verb that listens for signals must not outlast them, nor obey one that its caller has turned off. @module */
import { assert, assertEquals } from "@std/assert";
import { attempt } from "../../../src/base/attempt.ts";
import { ProcessInterrupt } from "../../../src/cli/text/interrupt.ts";
import { inputChunks } from "../../../src/cli/verbs/backup/job_files.ts";
import { unless, WHY_NOT_LINUX } from "../../harness/abilities.ts";
import { clusterTest, runCommand } from "../../harness/processes.ts";

const LEDGER = { replicas: 1, inProcess: true, keyspaces: { ledger: { keys: "text", mode: "strong" } } };

/** Together, these rows are more than a pipe holds. */
const ROWS = Array.from({ length: 40 }, (_, index) => `k${index},${"x".repeat(10_000)}\n`).join("");

/** Starts a script of bash, and resolves when its stdin has taken `input`. */
async function start(script: string, args: readonly string[], input: string): Promise<Deno.ChildProcess> {
  const child = new Deno.Command("bash", {
    args: ["-c", script, "bash", ...args],
    stdin: "piped",
    stdout: "piped",
    stderr: "null",
  }).spawn();
  await new Blob([input]).stream().pipeTo(child.stdin, { preventClose: true });
  return child;
}

clusterTest(
  unless(WHY_NOT_LINUX, "an import outlasts ignored signals, and Ctrl-C ends a script that nobody reads"),
  LEDGER,
  async (cluster) => {
    const client = [Deno.execPath(), "run", "-A", "main.ts", "client", "--config", cluster.config];
    await Promise.all((["SIGHUP", "SIGINT"] as const).map(async (signal) => {
      const job = await start(`trap "" ${signal}; exec "$@" import - --format csv --no-header`, client, ROWS);
      await job.stdin.close();
      // An import would listen only while it writes, so the signal is repeated until its end.
      const timer = setInterval(() => attempt(() => job.kill(signal)), 5);
      const { code } = await job.output().finally(() => clearInterval(timer));
      assertEquals(code, 0, signal);
    }));

    const script = await start(`exec timeout -k 10 1h "$@"`, client, "scan\n");
    await script.stdin.close();
    const reader = script.stdout.getReader();
    await reader.read();
    script.kill("SIGINT");
    const { code } = await script.status;
    await reader.cancel();
    assertEquals(code, 130);
  },
);

clusterTest(
  unless(WHY_NOT_LINUX, "the signal itself ends an import that reads, so a cut pipe is never imported"),
  LEDGER,
  async (cluster) => {
    const client = [Deno.execPath(), "run", "-A", "main.ts", "client", "--config", cluster.config];
    const script = `exec env --default-signal=INT "$@" import - --format csv --no-header 2>&1`;
    const job = await start(script, client, ROWS);
    job.kill("SIGINT");
    await job.stdin.close();
    const { signal, stdout } = await job.output();
    assertEquals([signal, new TextDecoder().decode(stdout)], ["SIGINT", ""]);
  },
);

Deno.test("a verb leaves SIGTERM alone, so that it ends the process at once", () => {
  const { addSignalListener } = Deno;
  const signals: Deno.Signal[] = [];
  Deno.addSignalListener = (signal) => void signals.push(signal);
  try {
    new ProcessInterrupt().handle();
  } finally {
    Deno.addSignalListener = addSignalListener;
  }
  assert(!signals.includes("SIGTERM"));
});

Deno.test({
  ...unless(WHY_NOT_LINUX, "the event loop runs while a named pipe has no writer"),
  async fn(): Promise<void> {
    const directory = await Deno.makeTempDir();
    const path = `${directory}/pipe`;
    await runCommand("mkfifo", [path]);
    const writer = await start(`read -t 10; echo $? > "$1"`, [path], "");
    const chunks = Array.fromAsync(inputChunks(path));
    await new Blob(["\n"]).stream().pipeTo(writer.stdin);
    const [chunk] = await chunks;
    await writer.output();
    await Deno.remove(directory, { recursive: true });
    assertEquals(new TextDecoder().decode(chunk), "0\n");
  },
});
