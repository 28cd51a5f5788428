/**
 * Runs one replica as a child process: starts, monitors, signals and stops the process. Also finds the
 * replicas that an earlier command started.
 * @module
 */
import { TextDecoder } from "node:util";
import { dirname, join } from "@std/path";
import { clearTimeout, Date, setTimeout } from "../../base/real_time.ts";
import { until } from "../../client/clock.ts";
import { REAL_CLOCK } from "../../client/real_clock.ts";
import { formatLogLine } from "../../host/log.ts";
import { lastLines, sizeOf } from "./log_file.ts";
import { attempt } from "../../base/attempt.ts";
import { findProcess, identify, isChildOf, listProcesses, type OsProcess } from "./os_process.ts";
import type { Program } from "./program.ts";

/** The files and the program needed to start replicas. All paths are absolute. */
export interface Launch {
  readonly configFile: string;
  /** The directory that contains a data directory and a log file for each replica. */
  readonly dataDirectory: string;
  /** The program that runs the replicas. */
  readonly program: Program;
}

/**
 * - `idle`: not started yet, or stopped on request.
 * - `lost`: the replica runs without its data directory, and refuses all requests until a restart.
 * - `ended`: the process ended in another way; see `ReplicaProcess.ending`.
 */
export type ReplicaState = "idle" | "starting" | "ready" | "lost" | "paused" | "stopping" | "ended";

/** Thrown if a replica does not become ready. The message contains the replica's last log lines, if any. */
export class StartError extends Error {
  override readonly name = "StartError";
}

/**
 * Time limit for a replica to become ready. Why: on a busy machine, the first start with Deno may take half a
 * minute.
 */
const READY_WITHIN_MS = 90_000;
/** Time that a replica has to finish its in-flight requests before the replica is killed. */
export const STOP_WITHIN_MS = 5000;
const EXCERPT_LINES = 12;

/** One replica, and its process if the replica is running. */
export class ReplicaProcess {
  readonly dataDirectory: string;
  readonly logFile: string;
  state: ReplicaState = "idle";
  /** The exit status of the last process as text, such as `ended with exit code 9`. */
  ending = "";
  exitCode: number | undefined;
  /** The running process; undefined if there is none. */
  process: OsProcess | undefined;
  /** Resolves when the process has exited, or at once if no process is running. */
  ended: Promise<void> = Promise.resolve();
  #child: Deno.ChildProcess | undefined;

  /**
   * `onEnd` is called each time the process exits. `wasExpected` is true if the exit was requested, or if
   * `start` reports it as a failure. `onLost` is called when the replica reports that its data directory no
   * longer exists.
   */
  constructor(
    readonly id: string,
    readonly launch: Launch,
    readonly onEnd: (replica: ReplicaProcess, wasExpected: boolean) => void = () => {},
    readonly onLost: (replica: ReplicaProcess) => void = () => {},
  ) {
    this.dataDirectory = join(launch.dataDirectory, id);
    this.logFile = `${this.dataDirectory}.log`;
  }

  /**
   * Starts the process with the given extra flags. Resolves when the replica is ready. Rejects with
   * `StartError` if the replica does not become ready.
   */
  async start(flags: readonly string[] = []): Promise<void> {
    if (this.#child) throw new Error(`${this.id} is already running`);
    Deno.mkdirSync(dirname(this.logFile), { recursive: true, mode: 0o700 });
    const logBegin = sizeOf(this.logFile);
    // Keep the order of these flags, because `launchedReplica` parses this command line.
    const words = ["replica", "--config", this.launch.configFile, "--id", this.id];
    const files = ["--data", this.dataDirectory, "--log", this.logFile];
    const [command, ...first] = this.launch.program;
    const args = [...first, ...words, ...files, ...flags];
    // The child is detached. Why: Ctrl-C must reach only the supervisor, which then stops each replica once.
    const options = { args, stdin: "null", stdout: "piped", stderr: "piped", detached: true } as const;
    const child = new Deno.Command(command, options).spawn();
    this.#child = child;
    this.process = identify(child.pid);
    this.state = "starting";
    const ready = new Promise<"ready">((resolve) => this.ended = this.#watch(child, () => resolve("ready")));
    let problem = "";
    const timer = setTimeout(() => {
      problem = `was not ready within ${READY_WITHIN_MS / 1000} s and was killed`;
      this.#signal("SIGKILL");
    }, READY_WITHIN_MS);
    const outcome = await Promise.race([ready, this.ended]);
    clearTimeout(timer);
    if (outcome === "ready") return;
    problem ||= `${this.ending} before it was ready`;
    const lines = lastLines(this.logFile, EXCERPT_LINES, logBegin).map((line) => `\n  ${this.id} | ${line}`);
    const logged = lines.length === 0
      ? ". It has logged nothing"
      : `. The end of ${this.logFile}:${lines.join("")}`;
    throw new StartError(`${this.id} ${problem}${logged}`);
  }

  /**
   * Lets the process finish its in-flight requests and exit. Kills the process after `STOP_WITHIN_MS`. On
   * Windows, the process is terminated at once.
   */
  async stop(): Promise<void> {
    // Send SIGCONT too. Why: a stopped process handles SIGTERM only after being resumed.
    const ended = this.#end("SIGTERM", "SIGCONT");
    const timer = setTimeout(() => {
      this.#log(`was killed after failing to stop within ${STOP_WITHIN_MS / 1000} s`);
      this.#signal("SIGKILL");
    }, STOP_WITHIN_MS);
    await ended;
    clearTimeout(timer);
  }

  /** Kills the process with SIGKILL to simulate a crash. */
  async kill(): Promise<void> {
    await this.#end("SIGKILL");
  }

  /** Pauses the process with SIGSTOP, so that its peers consider it down. Requires: the replica is ready. */
  async pause(): Promise<void> {
    if (Deno.build.os === "windows") {
      throw new Error(`Windows cannot pause a process; use quartet client fault pause ${this.id}`);
    }
    if (this.state !== "ready") throw new Error(`${this.id} is ${this.state}, not ready`);
    this.#signal("SIGSTOP");
    this.state = "paused";
    const hasStopped = (): boolean => (findProcess(this.#child?.pid ?? 0)?.state ?? "T") === "T";
    // Wait until the process has stopped. Why: the signal takes effect with a delay, and callers expect a
    // stopped process.
    if (Deno.build.os === "linux") {
      await until({ clock: REAL_CLOCK, everyMs: 1, withinMs: Infinity }, hasStopped);
    }
  }

  /** Resumes a paused process with SIGCONT. */
  resume(): void {
    if (this.state !== "paused") throw new Error(`${this.id} is ${this.state}, not paused`);
    this.#signal("SIGCONT");
    this.state = "ready";
  }

  async #end(...signals: readonly Deno.Signal[]): Promise<void> {
    if (this.#child) this.state = "stopping";
    for (const signal of signals) this.#signal(signal);
    await this.ended;
  }

  async #watch(child: Deno.ChildProcess, onReady: () => void): Promise<void> {
    const errors = wholeText(child.stderr);
    let output = "";
    for await (const text of textsIn(child.stdout)) {
      output += text;
      if (this.state === "starting" && /^ready\b/m.test(output)) {
        this.state = "ready";
        onReady();
      }
      if (!["lost", "stopping"].includes(this.state) && /^lost /m.test(output)) {
        this.state = "lost";
        this.onLost(this);
      }
    }
    const { code, signal } = await child.status;
    // Append to the log the lines of stderr that it lacks, such as errors from Deno itself, or from a replica
    // that could not open the log.
    const logged = lastLines(this.logFile, EXCERPT_LINES).join("\n");
    const lines = (await errors).split("\n").map((line) => line.replace(/^error: /, "").trim());
    const missing = lines.filter((line) => !logged.includes(line));
    if (missing.length > 0) this.#log(missing.join("\n"));
    const wasStopped = this.state === "stopping";
    const wasExpected = wasStopped || this.state === "starting";
    this.exitCode = code;
    this.ending = signal === null ? `ended with exit code ${code}` : `was ended by ${signal}`;
    // Count exit code 1 as a clean stop on Windows, where any signal terminates the process at once with that
    // code.
    const isEndedBySignal = Deno.build.os === "windows" && code === 1;
    this.state = wasStopped && (code === 0 || isEndedBySignal) ? "idle" : "ended";
    this.#child = this.process = undefined;
    this.onEnd(this, wasExpected);
  }

  #log(text: string): void {
    // Create the file only while the replica starts. Why: a file that a user removes later must not reappear.
    const options = { append: true, create: this.state === "starting", mode: 0o600 };
    const line = formatLogLine(new Date(), "error", text);
    // Ignore a failed write, for example on a full disk. The line is then lost.
    attempt(() => Deno.writeTextFileSync(this.logFile, `${line}\n`, options));
  }

  #signal(signal: Deno.Signal): void {
    // Ignore the error if the process has just exited, because `#watch` handles the exit.
    attempt(() => this.#child?.kill(signal));
  }
}

/** The cluster file, id and data directory in the command line of a replica that `ReplicaProcess` has started. */
export function launchedReplica(
  command: string,
): { readonly file: string; readonly id: string; readonly data: string } | undefined {
  const [, file, id, data] = / replica --config (.+) --id (\S+) --data (.+) --log /.exec(command) ?? [];
  return file === undefined || id === undefined || data === undefined ? undefined : { file, id, data };
}

/**
 * Finds the replicas that were started for this data directory, and their supervisor, by their command lines.
 * Does not use `cluster.json`. Why: that file is lost if the directory is removed.
 */
export function findReplicas(
  dataDirectory: string,
): { replicas: ({ id: string } & OsProcess)[]; supervisor?: OsProcess } {
  const processes = listProcesses();
  const found = processes.flatMap((process) => {
    const { id, data } = launchedReplica(process.command) ?? {};
    return id !== undefined && data === join(dataDirectory, id) ? [{ id, ...process }] : [];
  });
  const supervisor = processes.find((process) =>
    /\bcluster\.ts\b| replica .*--local\b/.test(process.command) &&
    found.some((replica) => isChildOf(replica, process))
  );
  return { supervisor, replicas: found.sort((a, b) => a.id < b.id ? -1 : 1) };
}

/**
 * Decodes a stream as UTF-8, chunk by chunk. Avoids `TextDecoderStream` and `Response`, which are missing when a
 * test runs under jsdom.
 */
async function* textsIn(stream: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  for await (const bytes of stream) yield decoder.decode(bytes, { stream: true });
}

async function wholeText(stream: AsyncIterable<Uint8Array>): Promise<string> {
  let whole = "";
  for await (const text of textsIn(stream)) whole += text;
  return whole;
}
