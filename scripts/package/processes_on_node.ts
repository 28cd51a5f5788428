/**
 * On Node, provides the part of the `Deno` namespace that starts the processes of a `RealCluster`.
 *
 * Only `quartet-kv/testing` may load this file. Bundlers such as that of Next.js follow the `require` in
 * `find_deno.ts`, and would copy the Deno executable into every deployment of the client.
 * @module
 */
import { spawn, spawnSync } from "node:child_process";
import type { Socket } from "node:net";
import process from "node:process";
import { Readable, Writable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { findDeno, missingDeno } from "./find_deno.ts";

let deno: string | undefined;

/** The Deno that runs the replicas. Throws if there is none. */
function execPath(): string {
  if (deno !== undefined) return deno;
  const found = findDeno();
  const { error } = spawnSync(found, ["--version"]);
  if (error !== undefined) throw new Error(missingDeno(error));
  return deno = found;
}

/**
 * A process with the members of `Deno.ChildProcess` that the package uses. Unlike on Deno, it keeps this process
 * running only after `kill` or `output`, so that a test exits even if it has not stopped its cluster.
 */
class ChildProcess {
  readonly pid: number;
  readonly status: Promise<{ code: number; signal: string | null }>;
  readonly #child: ReturnType<typeof spawn>;

  constructor(child: ReturnType<typeof spawn>) {
    // Node reports the reason only later, in an event that must have a listener.
    child.on("error", () => {});
    if (child.pid === undefined) throw new Error(`${child.spawnfile} could not be started`);
    this.#child = child;
    this.pid = child.pid;
    this.status = new Promise((resolve) => {
      child.on("exit", (code, signal) => resolve({ code: code ?? 1, signal }));
    });
    for (const handle of this.#handles()) handle?.unref();
  }

  get stdin(): unknown {
    return Writable.toWeb(this.#child.stdin!);
  }

  get stdout(): unknown {
    return Readable.toWeb(this.#child.stdout!);
  }

  get stderr(): unknown {
    return Readable.toWeb(this.#child.stderr!);
  }

  kill(signal: NodeJS.Signals): void {
    this.#ref();
    this.#child.kill(signal);
  }

  async output(): Promise<{ code: number; stdout: Uint8Array; stderr: Uint8Array }> {
    this.#ref();
    const [stdout, stderr] = await Promise.all([buffer(this.#child.stdout!), buffer(this.#child.stderr!)]);
    return { ...await this.status, stdout, stderr };
  }

  #ref(): void {
    for (const handle of this.#handles()) handle?.ref();
  }

  #handles(): ({ ref(): void; unref(): void } | null)[] {
    return [this.#child, ...this.#child.stdio as (Socket | null)[]];
  }
}

/** The part of `Deno.Command` that the package uses. A stream is either piped or ignored. */
class Command {
  constructor(readonly command: string, readonly options: Deno.CommandOptions) {}

  spawn(): ChildProcess {
    const { args = [], env, detached, stdin = "null", stdout = "piped", stderr = "piped" } = this.options;
    const stdio = [stdin, stdout, stderr].map((stream) => stream === "piped" ? "pipe" : "ignore");
    return new ChildProcess(spawn(this.command, args, { env: { ...process.env, ...env }, detached, stdio }));
  }

  output(): ReturnType<ChildProcess["output"]> {
    return this.spawn().output();
  }

  outputSync(): { stdout: Uint8Array } {
    const { args = [], env } = this.options;
    return spawnSync(this.command, args, { env: { ...process.env, ...env } });
  }
}

/** Returns the `Deno` of `deno_on_node.ts` with the members that start processes. The real one has them already. */
export function withProcesses(namespace: object): object {
  return "Command" in namespace ? namespace : { ...namespace, Command, execPath };
}
