/**
 * Runs the programs of the README and the manual, and the commands in their sentences, on the cluster of
 * `quartet replica --local 4`.
 * @module
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { dirname, join } from "@std/path";
import { quartetProgram } from "../../../src/testing/quartet_command.ts";
import { ROOT } from "../../../scripts/repository.ts";
import { manualPage, manualTopics } from "../../../src/manual/manual.ts";
import { ROLES } from "../../../src/sim/faults/roles.ts";
import { FAULT_KINDS } from "../../../src/sim/scenario/scenario.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { consoleExamplesOf, patternOf, spaced } from "../../harness/examples.ts";
import { LoneMachine } from "../../harness/lone_machine.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";
import { binaryUnderTest } from "../../harness/processes.ts";

const LINES_MAX = 64;
const README = Deno.readTextFileSync(join(ROOT, "README.md"));
const PAGES = ["applications", "watches", "failures", "recipes", "frameworks", "http", "teaching"]
  .map((name) => manualPage(name)!).join("");
const RUN = `deno run -A --config '${join(ROOT, "deno.json")}'`;
const START = "quartet replica --local 4";

/** The code blocks in the languages that match this pattern. */
function blocksIn(language: string, page = PAGES): string[] {
  return [...page.matchAll(new RegExp("^```" + language + "\n([^]*?)^```$", "gm"))].map(([, code]) => code!);
}

/** The block that contains this text. */
function programWith(text: string): string {
  const program = blocksIn("\\w+").find((code) => code.includes(text));
  assert(program !== undefined, `no program with ${text}`);
  assert(program.split("\n").length <= LINES_MAX + 1, `the program with ${text} is too long`);
  return program;
}

/** A program that runs `code` with the `kv` of the manual's first example. */
function withClient(code: string): string {
  return `${programWith('"user:1"').split(/^await /m)[0]}${code}\nkv.close();`;
}

/** The terminal of a reader, in the directory in which the cluster was started. */
class Terminal {
  readonly #machine: LoneMachine;
  readonly #directory: string;

  constructor(machine: LoneMachine) {
    this.#machine = machine;
    this.#directory = machine.folder("here");
  }

  save(name: string, text: string): void {
    Deno.writeTextFileSync(join(this.#directory, name), text);
  }

  /** Runs a script that must end with this exit code, and returns its output. */
  async run(script: string, exitCode = 0): Promise<string> {
    const setup = `export PATH='${dirname(Deno.execPath())}':"$PATH" no_proxy='*'
      quartet() { '${quartetProgram(binaryUnderTest()).join("' '")}' "$@"; }`;
    const { code, stdout, stderr } = await this.#machine.run(
      this.#directory,
      "sh",
      "-ec",
      `${setup}\n${script}`,
    );
    assertEquals(code, exitCode, `${script}\n${stdout}${stderr}`);
    return stdout;
  }

  /** Runs a program, which must print what its comments say, and no warning. */
  async runProgram(program: string): Promise<void> {
    this.save("app.mjs", program);
    const promised = [...program.matchAll(/console\.log.* \/\/ (.*\n)/g)].map(([, comment]) => comment);
    assertEquals(await this.run(`${RUN} --quiet app.mjs 2>&1`), promised.join(""));
  }
}

async function shortPrograms(terminal: Terminal): Promise<void> {
  await terminal.runProgram(blocksIn("ts", README)[0]!);
  await terminal.runProgram(programWith('"user:1"'));
  // `package_test.ts` runs the programs that need the installed package.
  const examples = blocksIn("js").filter((code) => !/^\/\/ shop\.mjs/.test(code));
  await terminal.runProgram(withClient(`${examples.join("")}shared.close();`));
}

async function concepts(terminal: Terminal): Promise<void> {
  const commandsOf = (name: string): string => blocksIn("sh", manualPage(name)!).join("");
  assertEquals(await terminal.run(commandsOf("guarantees")), "only one at a time\nhello\n");
  await terminal.run(commandsOf("concepts"));
}

async function http(terminal: Terminal): Promise<void> {
  terminal.save("logo.png", "a picture");
  // `package_test.ts` installs the package.
  const blocks = blocksIn("sh").filter((code) => !code.includes("npm install"));
  const requests = blocks.join("").replaceAll(/^curl/gm, "curl -fsS");
  assertMatch(await terminal.run(requests), /"value": ?"hello"/);
  assertEquals(await terminal.run("quartet client get tickets --keyspace ledger"), "1\n");
  await terminal.run(programWith("if 'counted/"), 3);
  await terminal.run("quartet help quartet.py > quartet.py");
  terminal.save("hello.py", blocksIn("python", manualPage("python")!)[0]!);
  assertMatch(await terminal.run("python3 hello.py"), /^Ann\nNone\n/);
}

async function queue(terminal: Terminal): Promise<void> {
  terminal.save("mail.mts", programWith("// mail.mts"));
  const output = await terminal.run(`${RUN} --check --quiet mail.mts 2>&1`);
  assertEquals(output.trim().split("\n").sort(), [
    "sending to ann@example.com",
    "sending to bob@acme.test",
  ]);
  for (const name of ["quartet.py", "quartet_queue.py"]) await terminal.run(`quartet help ${name} > ${name}`);
  terminal.save("mail.py", blocksIn("python", manualPage("recipes")!)[0]!);
  assertEquals(await terminal.run("python3 mail.py 2>&1"), "sending to eve@acme.test\n");
  assertEquals(await terminal.run("quartet client get tenant/acme/open --keyspace ledger"), "0\n");
}

/** One person gets the seat, while the first replica is down. */
async function bookings(terminal: Terminal): Promise<void> {
  terminal.save("seats.py", Deno.readTextFileSync(join(ROOT, "scripts/examples/seats.py")));
  await terminal.run("quartet replica --local kill r1");
  await terminal.runProgram(withClient(`for (let row = 0; row < 10; row++) {
    await Promise.all(Array.from({ length: 100 }, (_, at) => kv.put("seat/B" + (100 * row + at), "Dan")));
  }`));
  const [booked, ...others] = (await Promise.all(
    ["Ann", "Bob", "Cem"].map((name) => terminal.run(`python3 seats.py book 12A ${name} 2>&1 || true`)),
  )).sort();
  assertEquals(others, ["12A is taken\n", "12A is taken\n"]);
  const listed = (await terminal.run("python3 seats.py list")).trim().split("\n");
  assertEquals([listed[0], listed.length], [booked!.replace("is booked for ", "").trim(), 1001]);
  await terminal.run("quartet replica --local restart r1");
}

async function homework(terminal: Terminal): Promise<void> {
  terminal.save("store.py", programWith("# store.py"));
  terminal.save("stale.toml", programWith("a stale read"));
  for (const { command, expected = [] } of consoleExamplesOf(PAGES)) {
    const exitCode = expected.some((line) => line.startsWith("violated")) ? 1 : 0;
    const output = await terminal.run(command.replace(/^deno task/, `cd '${ROOT}'; $&`), exitCode);
    assert(patternOf(expected).test(spaced(output)), `${command}\n${output.slice(-2000)}`);
  }
}

const PLACEHOLDERS: Readonly<Record<string, string>> = {
  DIR: "quartet-local/data/r2",
  ID: "r2",
  KEYSPACE: "ledger",
  LEFT: "left.ndjson.gz",
  NAME: "items",
  PREFIX: "job/ --keyspace ledger",
  TOPIC: "tour",
  VERB: "status",
};

/** Sentences only name these commands; code blocks show them in full. */
const ONLY_NAMED = /^quartet (client( fault| lock| workload| token create)?|replica --local)$/;
/** `operator_pages_test.ts` runs these, because they need a secret or other machines. */
const FOR_OPERATORS = /^quartet client (certificate|secret|token|--connect)/;
/** These need three replicas, of which some are lost; see `fewer_machines_test.ts` and `remedies_test.ts`. */
const AFTER_A_LOSS = /^quartet client member remove .* --gone/;

async function sentences(terminal: Terminal): Promise<void> {
  const text = README + manualTopics().map(({ name }) => manualPage(name)).join("");
  const commands = new Set(text.replaceAll(/\s+/g, " ").match(/(?<=`)quartet (client|replica|help)[^`]*/g));
  assert(commands.delete(START));
  // In this order, r2 is killed after the commands of clients, and before its directory is verified.
  commands.add("quartet replica --local kill r2");
  for (const command of [...commands].sort()) {
    if ([ONLY_NAMED, FOR_OPERATORS, AFTER_A_LOSS].some((pattern) => pattern.test(command))) continue;
    const line = command.replace(" …", "").replaceAll(/[A-Z]+/g, (word) => PLACEHOLDERS[word] ?? word);
    // Without a verb, the client reads its commands from stdin.
    const input = /^quartet client --keyspace \w+$/.test(line) ? "echo count | " : "";
    await terminal.run(input + line.replace(/client (apply|delete --prefix|delete --all).*/, "$& --yes"));
  }
}

Deno.test(
  unless(
    await whyNoNamespaces() ?? await whyNoProgram("curl", "jq", "python3"),
    "manual: the programs, the homework and the commands in sentences work on a local cluster",
  ),
  async (t) => {
    await using machine = await LoneMachine.make();
    const terminal = new Terminal(machine);
    await terminal.run(`${START} --detach`);
    for (const part of [shortPrograms, concepts, http, queue, bookings, homework, sentences]) {
      await terminal.run("quartet client wait up --timeout 30s");
      await t.step(part.name, () => part(terminal));
    }
  },
);

Deno.test("manual: the format of scenarios names every field, fault and role", async () => {
  const source = await Deno.readTextFile(join(ROOT, "src/sim/scenario/document.ts"));
  const fields = [...source.matchAll(/^ {2}kinds: \{([^}]*)/gm)]
    .flatMap(([, kinds]) => kinds!.match(/\w+(?=:)/g)!)
    .map((name) => name.replaceAll(/[A-Z]/g, "_$&").toLowerCase());
  assert(fields.includes("at_ms"));
  const page = manualPage("scenarios")! + await Deno.readTextFile(join(ROOT, "src/sim/scenario/README.md"));
  assertEquals([...fields, ...FAULT_KINDS, ...ROLES].filter((name) => !page.includes(`\`${name}\``)), []);
});
