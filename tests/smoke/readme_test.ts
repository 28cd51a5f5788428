/**
 * Runs the commands in `README.md` and `src/manual/tour.md`, and compares their output with the pages.
 * @module
 */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { dirname, join } from "@std/path";
import deno from "../../deno.json" with { type: "json" };
import { DENO_VERSION } from "../../scripts/package/find_deno.ts";
import { ROOT } from "../../scripts/repository.ts";
import { requiredInCi, unless, WHY_NOT_LINUX, whyNoProgram } from "../harness/abilities.ts";
import { consoleExamplesOf, type Example, patternOf, spaced } from "../harness/examples.ts";
import { binaryUnderTest } from "../harness/processes.ts";
import { opensConsole, type Outcome, Shell } from "../harness/typing.ts";

/** The lines of each block of a language, without comments. */
function blocksOf(page: string, language: string): Example[][] {
  const blocks: Example[][] = [];
  let isInside = false;
  for (const [index, text] of page.split("\n").entries()) {
    if (text.startsWith("```")) {
      isInside = text === `\`\`\`${language}`;
      if (isInside) blocks.push([]);
    } else if (isInside) blocks.at(-1)!.push({ line: index + 1, command: text.replace(/ +# .*/, "") });
  }
  return blocks;
}

/** A copy of the working tree, like a fresh clone, with an empty home directory. */
class Clone implements AsyncDisposable {
  readonly #parent = Deno.makeTempDirSync({ prefix: "quartet-readme-" });
  readonly #directory = join(this.#parent, "quartet");
  /** The host of the replicas, because other programs may use the fixed ports on 127.0.0.1. */
  readonly #host: string;
  readonly #env: Record<string, string>;

  constructor(env: Record<string, string>) {
    const [a, b] = crypto.getRandomValues(new Uint8Array(2));
    this.#host = `127.${1 + a! % 254}.${b}.1`;
    this.#env = { ...env, HOME: join(this.#parent, "home"), TMPDIR: join(this.#parent, "tmp") };
  }

  static async make(): Promise<Clone> {
    const { denoDir } = JSON.parse(await outputOf(Deno.execPath(), ["info", "--json"])) as {
      denoDir: string;
    };
    const clone = new Clone({
      PATH: `${dirname(Deno.execPath())}:${Deno.env.get("PATH") ?? ""}`,
      // Why: packages that are already on this machine need no download.
      DENO_DIR: denoDir,
      NO_COLOR: "1",
    });
    await clone.#fill();
    return clone;
  }

  async #fill(): Promise<void> {
    const files = (await outputOf("git", ["-C", ROOT, "ls-files", "-z"])).split("\0");
    for (const file of files) {
      if (file === "") continue;
      const target = join(this.#directory, file);
      await Deno.mkdir(dirname(target), { recursive: true });
      try {
        await Deno.copyFile(join(ROOT, file), target);
      } catch (error) {
        // The file was removed in the working tree, but not yet from the index of git.
        if (!(error instanceof Deno.errors.NotFound)) throw error;
      }
    }
    const config = join(this.#directory, "cluster.toml");
    await Deno.writeTextFile(config, (await Deno.readTextFile(config)).replaceAll("127.0.0.1", this.#host));
    // Keep the clone outside its temporary directory. Otherwise its cluster would count as a test's.
    for (const name of ["home", "tmp"]) await Deno.mkdir(join(this.#parent, name));
  }

  page(path: string): Promise<string> {
    return Deno.readTextFile(join(this.#directory, path));
  }

  save(path: string, text: string): Promise<void> {
    return Deno.writeTextFile(join(this.#directory, path), text.replaceAll("127.0.0.1", this.#host));
  }

  /** Runs a command. Returns its exit code, and its output on both streams in the form of the page. */
  async run(example: Example): Promise<Outcome> {
    const here = { ...example, command: example.command.replaceAll("127.0.0.1", this.#host) };
    const { code, printed: raw } = opensConsole(here)
      ? await this.#type(here)
      : await this.#execute(here.command);
    const printed = raw
      // Removes the lines about the task itself and about downloads.
      .replaceAll(/^(Task|Download|Initialize) .*\n/gm, "")
      .replaceAll(this.#host, "127.0.0.1");
    return { code, printed: spaced(printed) };
  }

  async #execute(command: string): Promise<Outcome> {
    const { code, stdout } = await new Deno.Command("sh", {
      args: ["-c", `exec 2>&1\n${command}`],
      cwd: this.#directory,
      clearEnv: true,
      env: this.#env,
      stdin: "null",
    }).output();
    return { code, printed: new TextDecoder().decode(stdout) };
  }

  /** Types each line of the command into a terminal. Returns the outcome of the last one. */
  async #type({ command, expected }: Example): Promise<Outcome> {
    await using shell = await Shell.open(this.#directory, this.#env);
    const lines = command.split("\n");
    for (const line of lines.slice(0, -1)) await shell.run({ command: line });
    return await shell.run({ command: lines.at(-1)!, expected });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#execute("deno task cluster stop");
    await Deno.remove(this.#parent, { recursive: true });
  }
}

async function outputOf(command: string, args: string[]): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(command, { args }).output();
  if (!success) throw new Error(`${command} ${args.join(" ")} failed: ${new TextDecoder().decode(stderr)}`);
  return new TextDecoder().decode(stdout);
}

/** Runs the command in the clone: it must exit with 0 and print what the page shows. Returns the output. */
async function check(clone: Clone, path: string, example: Example): Promise<string> {
  const { line, command, expected } = example;
  const { code, printed } = await clone.run(example);
  const where = `${path}:${line}: $ ${command}`;
  if (expected !== undefined) assertMatch(printed, patternOf(expected), `${where} prints\n${printed}`);
  assertEquals(code, 0, `${where} ends with exit code ${code}\n${printed}`);
  return printed;
}

/** Saves the README's program in a language, and runs it as its first line says. It must print its last comment. */
async function checkProgram(clone: Clone, language: string): Promise<void> {
  const page = await clone.page("README.md");
  const program = new RegExp("^```" + language + "\n([^]*?)^```$", "m").exec(page)![1]!;
  const [, file, command] = /^\S+ (\S+): (.*)/.exec(program)!;
  const [, printed] = /(?:log|print)\(.* (?:\/\/|#) (.*)/.exec(program)!;
  await clone.save(file!, program);
  const { line } = blocksOf(page, language)[0]![0]!;
  await check(clone, "README.md", { line, command: command!, expected: [printed!] });
}

const WHY_NOT = binaryUnderTest() === undefined
  ? WHY_NOT_LINUX ?? await whyNoProgram("script", "bash", "curl")
  : "the page is about the sources";

Deno.test({
  ...unless(WHY_NOT, "Every command of README.md works in a fresh clone"),
  async fn(t): Promise<void> {
    await using clone = await Clone.make();
    const path = "README.md";
    const page = await clone.page(path);
    const [firstScreen, ...others] = blocksOf(page, "sh");
    const outputs = [];
    for (const example of firstScreen!) outputs.push(await check(clone, path, example));
    assertStringIncludes(outputs[0]!, "4 replicas ready");
    assertMatch(outputs.at(-1)!, /^hello\n/);
    assertStringIncludes(page, `\`npx -y deno@${DENO_VERSION}\` in place of \`deno\``);
    // This command would run this test again.
    assertEquals(others.flat().map(({ command }) => command), ["deno task test"]);
    assertMatch(deno.tasks.test.command, /^deno run -A scripts\/\w+\.ts$/);

    await t.step("the JavaScript program", () => checkProgram(clone, "ts"));
    await t.step({
      ...requiredInCi(await whyNoProgram("python3"), "the Python program"),
      fn: () => checkProgram(clone, "python"),
    });
    const [stop] = /(?<=`)deno task cluster stop(?=`)/.exec(page)!;
    await check(clone, path, { line: 0, command: stop });
  },
});

Deno.test({
  ...unless(WHY_NOT, "Every command of the tour works in a fresh clone, and prints what the page shows"),
  async fn(): Promise<void> {
    await using clone = await Clone.make();
    const path = "src/manual/tour.md";
    const page = await clone.page(path);
    const examples = consoleExamplesOf(page);
    const alias = blocksOf(page, "sh")[0]![0]!.command;
    assert(examples.length > 25, `${examples.length} commands`);
    for (const example of examples) {
      await check(clone, path, { ...example, command: `${alias}\n${example.command}` });
    }
  },
});
