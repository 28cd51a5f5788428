/**
 * A temporary directory, and a network namespace that has only loopback. Commands in this namespace see no
 * other cluster of this machine, and may use the default ports. Requires Linux and root.
 * @module
 */
import { join } from "@std/path";
import { quartetCommand } from "../../src/testing/quartet_command.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { binaryUnderTest, type CommandResult, runCommand } from "./processes.ts";

/** Longer than the start of a cluster takes on a busy machine. */
const WITHIN_MS = 30_000;

/** A running command, and its output so far. */
export interface RunningCommand {
  readonly output: () => string;
  /** Sends a signal, and resolves to the exit code. */
  readonly end: (signal: Deno.Signal) => Promise<number>;
}

/** Runs `quartet` in its own directory and network. Disposing stops the local clusters and removes both. */
export class LoneMachine implements AsyncDisposable {
  readonly directory = Deno.makeTempDirSync({ prefix: "quartet-test-" });
  readonly namespace = `ql${crypto.randomUUID().slice(0, 8)}`;
  readonly #children = new Set<Deno.ChildProcess>();

  static async make(): Promise<LoneMachine> {
    const machine = new LoneMachine();
    for (
      const args of [
        ["netns", "add", machine.namespace],
        ["-n", machine.namespace, "link", "set", "lo", "up"],
      ]
    ) {
      const { code, stderr } = await runCommand("ip", args);
      if (code !== 0) throw new Error(`ip ${args.join(" ")}: ${stderr}`);
    }
    return machine;
  }

  /** Creates a directory within that of this machine, and returns its path. */
  folder(name: string): string {
    const path = join(this.directory, name);
    Deno.mkdirSync(path);
    return path;
  }

  /** Runs `quartet ARGS` in a directory until it ends. */
  async quartet(cwd: string, ...args: string[]): Promise<CommandResult> {
    const [command, words] = quartetCommand(binaryUnderTest(), args);
    return await this.run(cwd, command, ...words);
  }

  /** Runs a command in a directory until it ends. */
  async run(cwd: string, ...command: string[]): Promise<CommandResult> {
    const child = this.#spawn(cwd, command, "piped");
    const { code, stdout, stderr } = await child.output();
    const decoder = new TextDecoder();
    return { code, stdout: decoder.decode(stdout), stderr: decoder.decode(stderr) };
  }

  /** Starts `quartet ARGS`, and waits until its output contains `text`. */
  async start(cwd: string, args: readonly string[], text: string): Promise<RunningCommand> {
    const [command, words] = quartetCommand(binaryUnderTest(), args);
    return await this.startCommand(cwd, [command, ...words], text);
  }

  /** Starts a command, and waits until its output contains `text`. */
  async startCommand(cwd: string, command: readonly string[], text: string): Promise<RunningCommand> {
    const child = this.#spawn(cwd, command, "inherit");
    let output = "";
    const read = (async (): Promise<void> => {
      for await (const each of child.stdout.pipeThrough(new TextDecoderStream())) output += each;
    })();
    await eventually(() => output.includes(text), { withinMs: WITHIN_MS, what: `the output has "${text}"` });
    const end = async (signal: Deno.Signal): Promise<number> => {
      child.kill(signal);
      const { code } = await child.status;
      await read;
      return code;
    };
    return { output: () => output, end };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const child of this.#children) child.kill("SIGTERM");
    await Promise.all([...this.#children].map((child) => child.status));
    for (const { name, isDirectory } of Deno.readDirSync(this.directory)) {
      if (isDirectory) await this.quartet(join(this.directory, name), "replica", "--local", "stop");
    }
    await runCommand("ip", ["netns", "del", this.namespace]);
    await Deno.remove(this.directory, { recursive: true });
  }

  #spawn(cwd: string, command: readonly string[], stderr: "piped" | "inherit"): Deno.ChildProcess {
    // `ip` replaces itself by the command, so signals reach the command.
    const child = new Deno.Command("ip", {
      args: ["netns", "exec", this.namespace, ...command],
      cwd,
      env: { NO_COLOR: "1", npm_command: "", VIEW: "", IPPORT: "", PORT: "", K: "" },
      stdin: "null",
      stdout: "piped",
      stderr,
    }).spawn();
    this.#children.add(child);
    void child.status.then(() => this.#children.delete(child));
    return child;
  }
}
