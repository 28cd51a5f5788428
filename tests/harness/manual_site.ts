/**
 * The machines of the manual. One network namespace has all their addresses, and a temporary directory stands for `/`.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../scripts/repository.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { quartetProgram } from "../../src/testing/quartet_command.ts";
import type { LoneMachine, RunningCommand } from "./lone_machine.ts";
import { binaryUnderTest } from "./processes.ts";

export const UNIT = join(ROOT, "src/manual/files/quartet@.service");

export function commandOf(unit: string): string {
  return unit.match(/^ExecStart=(.*)$/m)![1]!.replaceAll("$$", "$").replaceAll("%%", "%");
}

export class ManualSite {
  readonly #machine: LoneMachine;
  readonly #replicas = new Map<string, RunningCommand>();

  constructor(machine: LoneMachine) {
    this.#machine = machine;
  }

  /** Gives the machines their addresses and the command `quartet`. */
  async prepare(): Promise<void> {
    const program = quartetProgram(binaryUnderTest()).map((word) => `'${word}'`).join(" ");
    this.write("quartet", `#!/bin/sh\nexec ${program} "$@"`, 0o755);
    await this.shell("for n in 1 2 3 4 5; do ip address add 10.0.0.$n/32 dev lo; done");
  }

  /** Runs a line that must succeed, and returns its output. */
  async shell(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.#machine.run(this.#machine.directory, ...this.#words(line));
    assertEquals(code, 0, `${line}\n${stdout}${stderr}`);
    return stdout;
  }

  write(name: string, text: string, mode = 0o600): void {
    Deno.writeTextFileSync(join(this.#machine.directory, name), text, { mode });
  }

  /** Starts or restarts a replica, by default as its service does. */
  async start(
    id: string,
    line = commandOf(Deno.readTextFileSync(UNIT)).replaceAll("%i", id),
  ): Promise<RunningCommand> {
    const words = this.#words(`exec env ${line} 2>&1`);
    await this.stop(id);
    const replica = await this.#machine.startCommand(this.#machine.directory, words, "");
    this.#replicas.set(id, replica);
    await eventually(() => /^(ready|error:) /m.test(replica.output()), { withinMs: 60_000, what: line });
    assert(/^ready /m.test(replica.output()), replica.output());
    return replica;
  }

  async stop(...ids: string[]): Promise<void> {
    for (const id of ids) {
      // A removed replica has stopped by itself.
      await this.#replicas.get(id)?.end("SIGTERM").catch(() => {});
      this.#replicas.delete(id);
    }
  }

  async loseDisks(...ids: string[]): Promise<void> {
    await this.stop(...ids);
    for (const id of ids) await this.shell(`rm -r /var/lib/quartet/${id}`);
  }

  /** Moves the system's paths into the temporary directory. */
  rooted(text: string): string {
    return text.replaceAll(/(?<=[ ="])\/(?=etc\/|var\/|usr\/local\/)/g, `${this.#machine.directory}/`);
  }

  #words(line: string): string[] {
    const root = this.#machine.directory;
    // The user quartet exists only in that directory.
    const script = this.rooted(line)
      .replaceAll("runuser -u quartet -- ", "")
      .replace(/^useradd/m, `$& --prefix ${root}`)
      .replace(/^systemctl enable --now/, `systemctl --root ${root} enable`)
      .replaceAll("-o quartet", `-o "$(grep ^quartet: ${root}/etc/passwd | cut -d: -f3)"`);
    return ["env", `PATH=${root}:${Deno.env.get("PATH")}`, "no_proxy=*", "sh", "-ec", script];
  }
}
