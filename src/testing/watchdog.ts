/**
 * Removes a cluster whose test has exited without stopping it. An exit handler would not be enough, because test
 * runners kill their workers. So a separate process reads a pipe from the test, and cleans up when that pipe closes.
 * @module
 */
import { PROGRAM, PROGRAM_ROOT } from "./quartet_command.ts";
import { attempt } from "../base/attempt.ts";
import { programOf } from "../cli/local/program.ts";

const MAIN = PROGRAM_ROOT + (PROGRAM.endsWith(".js") ? "bin/watchdog.js" : "src/testing/watchdog_main.ts");

/** The process that watches over the cluster in one directory. */
export class Watchdog {
  readonly #child: Deno.ChildProcess;
  readonly #pipe: WritableStreamDefaultWriter<Uint8Array>;

  constructor(directory: string) {
    const [command, ...first] = programOf(MAIN);
    // The process is detached, so that it outlives a Ctrl-C.
    const options = { stdin: "piped", stdout: "null", stderr: "null", detached: true } as const;
    this.#child = new Deno.Command(command, { args: [...first, directory], ...options }).spawn();
    this.#pipe = this.#child.stdin.getWriter();
  }

  /** Tells the watchdog to keep the directory when it kills the replicas. */
  keepDirectory(): void {
    // Ignore a failed write. It means that the watchdog has been stopped, and so will remove nothing anyway.
    this.#pipe.write(new Uint8Array(1)).catch(() => {});
  }

  /** Ends the watchdog, and leaves the cluster as it is. */
  async stop(): Promise<void> {
    attempt(() => this.#child.kill("SIGKILL"));
    await this.#child.status;
    // Ignore a failure, because the pipe may already have closed when the process ended.
    await this.#pipe.close().catch(() => {});
  }
}
