/** Types the examples of a page into a terminal, as a reader does. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { dirname } from "@std/path";
import { ROOT } from "../../scripts/repository.ts";
import { manualPage } from "../../src/manual/manual.ts";
import { type Example, patternOf, spaced } from "./examples.ts";
import { LoneMachine } from "./lone_machine.ts";
import { binaryUnderTest, runCommand } from "./processes.ts";
import { Terminal } from "./terminal.ts";

/** The prompt of the client's console, such as `main QUORUM r1> `, and the text typed after it. */
const CONSOLE_LINE = /^(\w+ [A-Z]+ r\d+> )(.*)/;

/** Longer than any command of a page takes on a busy machine. */
const WITHIN_MS = 90_000;

/** The exit code of a command, and its output on both streams. */
export interface Outcome {
  readonly code: number;
  readonly printed: string;
}

export function opensConsole({ expected = [] }: Example): boolean {
  return expected.some((line) => CONSOLE_LINE.test(line));
}

/** An interactive shell, which keeps its directory, variables and jobs from one command to the next. */
export class Shell implements AsyncDisposable {
  readonly #terminal: Terminal;

  private constructor(terminal: Terminal) {
    this.#terminal = terminal;
  }

  /** Starts bash with just the variables in `env`. `launcher` is a command that runs its arguments. */
  static async open(
    directory: string,
    env: Readonly<Record<string, string>>,
    launcher: readonly string[] = [],
  ): Promise<Shell> {
    const variables = Object.entries({ ...env, TERM: "xterm", NO_COLOR: "1", PS1: "<exit $?>", PS2: "" })
      .map(([name, value]) => `${name}=${value}`);
    const bash = ["env", "-i", "-C", directory, ...variables, "bash", "--norc", "--noediting"];
    const [command, ...args] = [...launcher, ...bash];
    const terminal = Terminal.open(command!, args, { columns: 200, withinMs: WITHIN_MS });
    await terminal.shows("<exit 0>");
    return new Shell(terminal);
  }

  /** Types a command, and the lines that the page shows after the prompts of the console. */
  async run({ command, expected = [] }: Omit<Example, "line">): Promise<Outcome> {
    const terminal = this.#terminal;
    await terminal.enter(command);
    await terminal.shows(`${command}\n`);
    const begin = terminal.seen;
    for (const line of expected) {
      const [, prompt, typed] = CONSOLE_LINE.exec(line) ?? [];
      if (prompt === undefined) continue;
      await terminal.shows(`\n${prompt}`);
      await terminal.enter(typed!);
    }
    const [prompt, code] = await terminal.shows(/<exit (\d+)>/);
    const printed = terminal.text.slice(begin, terminal.seen - prompt.length)
      // Removes the shell's notices about jobs, and ends the last line, which curl leaves open.
      .replaceAll(/^\[\d+\].*\n/gm, "").replace(/[^\n]$/, "$&\n");
    return { code: Number(code), printed };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#terminal[Symbol.asyncDispose]();
  }
}

/**
 * Types examples into one shell, in an empty directory of a `LoneMachine`. Each must exit with 0 and print what
 * the page shows. `quartet` is the program under test, or else the sources, by the alias of the manual.
 */
export async function typeExamples(examples: readonly Example[]): Promise<void> {
  await using machine = await LoneMachine.make();
  const PATH = `${dirname(Deno.execPath())}:${Deno.env.get("PATH")}`;
  const env = { ...Deno.env.toObject(), PATH, QUARTET_HISTORY: "" };
  await using shell = await Shell.open(machine.folder("here"), env, [
    "ip",
    "netns",
    "exec",
    machine.namespace,
  ]);
  const binary = binaryUnderTest();
  const alias = /^alias .*/m.exec(manualPage("tour")!)![0];
  try {
    await shell.run({ command: binary ? `alias quartet="'${binary}'"` : `cd '${ROOT}' && ${alias} && cd -` });
    for (const example of examples) {
      const { code, printed } = await shell.run(example);
      const where = `line ${example.line}: $ ${example.command} prints\n${printed}`;
      assertMatch(spaced(printed), patternOf(example.expected!), where);
      assertEquals(code, 0, where);
    }
  } finally {
    // Servers that the examples have started in the background would outlive the shell.
    await runCommand("sh", ["-c", `kill -KILL $(ip netns pids ${machine.namespace})`]);
  }
}
