/**
 * Starts members as real processes that are configured by environment variables (VIEW, IPPORT, K).
 * @module
 */
import { quartetCommand } from "../../src/testing/quartet_command.ts";
import { idOf } from "../../src/start/view_start.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { binaryUnderTest } from "./processes.ts";

/** Environment variables by name. */
export type Env = Readonly<Record<string, string>>;

/** Longer than a start takes on a busy machine. */
export const WITHIN_MS = 20_000;

/** The members of one test. They store their data in a temporary directory. */
export class Members implements AsyncDisposable {
  readonly directory = Deno.makeTempDirSync({ prefix: "quartet-test-" });
  readonly #children: Deno.ChildProcess[] = [];

  /** Starts a member. `stop` returns its output on stderr. */
  start(env: Env, ...flags: string[]): Deno.ChildProcess {
    const [command, args] = quartetCommand(binaryUnderTest(), ["replica", ...flags]);
    const child = new Deno.Command(command, {
      args: [...args],
      cwd: this.directory,
      env: { NO_COLOR: "1", VIEW: "", IPPORT: "", PORT: "", K: "", ...env },
      stdin: "null",
      stdout: "null",
      stderr: "piped",
    }).spawn();
    this.#children.push(child);
    return child;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const child of this.#children) await stop(child);
    await Deno.remove(this.directory, { recursive: true });
  }
}

/** Stops a member with SIGTERM, and returns its exit code and stderr. */
export async function stop(
  child: Deno.ChildProcess,
): Promise<{ readonly code: number; readonly stderr: string }> {
  try {
    child.kill("SIGTERM");
  } catch {
    // The process has already ended.
  }
  const { code } = await child.status;
  const stderr = child.stderr.locked ? "" : await new Response(child.stderr).text();
  return { code, stderr };
}

/** The JSON body of an answer. */
// deno-lint-ignore no-explicit-any -- Why: answers have many types.
export type Json = any;

/** Sends an HTTP request to a member, and returns the status and the body of the answer. */
export async function ask(
  member: string,
  method: string,
  path: string,
  form?: Env,
): Promise<{ status: number; json: Json }> {
  const response = await fetch(`http://${member}${path}`, {
    method,
    body: form === undefined ? undefined : new URLSearchParams(form),
  });
  return { status: response.status, json: await response.json() };
}

/** Waits until all members are ready and connected, so that a write to one member reaches the others. */
export async function met(members: readonly string[]): Promise<void> {
  for (const member of members) {
    await eventually(
      async () =>
        (await ask(member, "GET", "/readyz")).status === 200 &&
        (await ask(member, "GET", "/peers/healthcheck")).status === 200,
      { withinMs: WITHIN_MS, what: `${member} is ready and connected to all others` },
    );
  }
}

/** Addresses on one loopback host. On Linux the host is random, because tests run at the same time. */
export function pickView(count: number): string[] {
  const [a, b] = crypto.getRandomValues(new Uint8Array(2));
  const host = Deno.build.os === "linux" ? `127.${1 + a! % 254}.${b}.7` : "127.0.0.1";
  return Array.from({ length: count }, (_, index) => `${host}:${8081 + index}`);
}

/** The id of the member with this address. */
export function idOfAddress(address: string): string {
  const [host = "", port = ""] = address.split(":");
  return idOf({ host, port: Number(port) });
}
