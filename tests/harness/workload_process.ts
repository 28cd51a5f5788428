/** Runs `quartet client workload` as a child process until a test stops it. @module */
import { assertEquals } from "@std/assert";
import { print } from "../../scripts/print.ts";
import { ROOT } from "../../scripts/repository.ts";
import { quartetCommand } from "../../src/testing/quartet_command.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { binaryUnderTest, type CommandResult, runQuartet } from "./processes.ts";

/** Longer than any test takes. */
const SECONDS = 3600;

const WRITTEN_WITHIN_MS = 60_000;

/** Starts the workload on the cluster of this `cluster.toml`, with additional flags. */
export function spawnWorkload(config: string, history: string, ...flags: string[]): Deno.ChildProcess {
  const [command, args] = quartetCommand(binaryUnderTest(), [
    ...["client", "--config", config],
    ...["workload", "--history", history, "--seconds", String(SECONDS)],
    ...flags,
  ]);
  const env = { NO_COLOR: "1" };
  return new Deno.Command(command, { args: [...args], cwd: ROOT, env, stdout: "piped", stderr: "piped" })
    .spawn();
}

/**
 * A workload that runs until it receives Ctrl-C. A short time limit could end it too early on a slow machine.
 */
export class WorkloadProcess implements AsyncDisposable {
  readonly #history: string;
  readonly #child: Deno.ChildProcess;
  readonly #ended: Promise<Deno.CommandOutput>;
  #isEnded = false;

  constructor(config: string, history: string, ...flags: string[]) {
    this.#history = history;
    this.#child = spawnWorkload(config, history, "--json", ...flags);
    this.#ended = this.#child.output().finally(() => this.#isEnded = true);
  }

  /** Sends Ctrl-C. Resolves when the workload has read all keys and compared the replicas. */
  async interrupt(): Promise<CommandResult> {
    if (!this.#isEnded) this.#child.kill("SIGINT");
    const { code, stdout, stderr } = await this.#ended;
    const decoder = new TextDecoder();
    return { code, stdout: decoder.decode(stdout), stderr: decoder.decode(stderr) };
  }

  /** Ends the workload. All copies must become equal, and `check` must accept the history. */
  async assertJudged(model: string): Promise<void> {
    const { code, stdout, stderr } = await this.interrupt();
    assertEquals(code, 0, stdout + stderr);
    assertEquals(JSON.parse(stdout).final, "equal", stdout + stderr);
    const judged = await runQuartet(["client", "check", this.#history, "--model", model]);
    assertEquals(judged.code, 0, judged.stdout + judged.stderr);
    print(judged.stdout.trim());
  }

  /** Kills the workload if it still runs at the end of the test. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.#isEnded) this.#child.kill("SIGKILL");
    await this.#ended;
  }
}

/** Waits until the history contains at least `count` successful operations. */
export async function untilWritten(path: string, count: number): Promise<void> {
  await eventually(async () => await okCountIn(path) >= count, {
    withinMs: WRITTEN_WITHIN_MS,
    what: `the history has ${count} successful operations`,
  });
}

/** Waits until the history contains `count` more successful operations than now. */
export async function untilMoreWritten(path: string, count: number): Promise<void> {
  await untilWritten(path, await okCountIn(path) + count);
}

async function okCountIn(path: string): Promise<number> {
  return (await Deno.readTextFile(path).catch(() => "")).split('"type":"ok"').length - 1;
}

/** The parsed lines of a history file. */
export async function historyLines(path: string): Promise<Record<string, unknown>[]> {
  const text = await Deno.readTextFile(path);
  return text.trimEnd().split("\n").map((line) => JSON.parse(line) as Record<string, unknown>);
}

/** The text of a history file with these lines. */
export function historyText(lines: readonly Record<string, unknown>[]): string {
  return lines.map((line) => `${JSON.stringify(line)}\n`).join("");
}
