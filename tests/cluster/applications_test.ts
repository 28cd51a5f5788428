/** Runs the examples of the manual's pages `applications`, `http` and `teaching`. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { quartetCommand } from "../../scripts/quartet_command.ts";
import { ROOT } from "../../scripts/repository.ts";
import { connect } from "../../src/client/library/connect.ts";
import { manualPage } from "../../src/manual/manual.ts";
import { ROLES } from "../../src/sim/faults/roles.ts";
import { FAULT_KINDS } from "../../src/sim/scenario/scenario.ts";
import { SimCluster } from "../../src/sim/sim_cluster.ts";
import { unless, whyNoProgram } from "../harness/abilities.ts";
import { PATIENT } from "../harness/cluster_toml.ts";
import { consoleExamplesOf, patternOf, spaced } from "../harness/examples.ts";
import { RealCluster } from "../harness/real_cluster.ts";

const LINES_MAX = 64;

const PAGES = ["applications", "http", "teaching"].map((name) => manualPage(name)!).join("");

/** The code blocks in the languages that match this pattern. */
function blocksIn(language: string): string[] {
  return [...PAGES.matchAll(new RegExp("^```" + language + "\n([^]*?)^```$", "gm"))].map(([, code]) => code!);
}

/** The lines that a program prints according to its comments. */
function promisedBy(program: string): string[] {
  return [...program.matchAll(/console\.log.* \/\/ (.*)/g)].map(([, comment]) => comment!);
}

/** Replaces the default addresses with those of the cluster. */
function aimedAt(cluster: RealCluster, code: string): string {
  return code.replaceAll(/127\.0\.0\.1:741(\d)/g, (_, number) => cluster.addresses[number - 1]!)
    .replaceAll(/http:\/\/127\.0\.0\.1:841(\d)/g, (_, number) => cluster.url(`r${number}`));
}

/** The block that contains this text. */
function programWith(text: string): string {
  const program = blocksIn("\\w+").find((code) => code.includes(text));
  assert(program !== undefined, `no program with ${text}`);
  assert(program.split("\n").length <= LINES_MAX + 1, `the program with ${text} is too long`);
  return program;
}

/** Runs a program in the directory of the cluster, and returns its output. Throws if the program fails. */
async function run(cluster: RealCluster, command: string, ...args: readonly string[]): Promise<string> {
  const options = { args: [...args], cwd: cluster.directory, env: { NO_COLOR: "1" } };
  const { success, stdout, stderr } = await new Deno.Command(command, options).output();
  const decoder = new TextDecoder();
  if (success) return decoder.decode(stdout);
  throw new Error(`${args.join(" ")} failed: ${decoder.decode(stdout)}${decoder.decode(stderr)}`);
}

const LEDGER = { ledger: { keys: "text", mode: "strong", replication: 3 } } as const;

Deno.test("manual: two workers share a queue of commands, and each command runs once", async () => {
  await using cluster = await RealCluster.start({ replicas: 3, keyspace: LEDGER });
  const program = aimedAt(cluster, programWith("// jobs.ts"));
  await Deno.writeTextFile(join(cluster.directory, "jobs.ts"), program);
  const jobs = (...args: readonly string[]): Promise<string> =>
    run(cluster, Deno.execPath(), "run", "-A", "--config", join(ROOT, "deno.json"), "jobs.ts", ...args);
  const names = Array.from({ length: 6 }, (_, index) => `job ${index}`);
  await Promise.all(names.map((name) => jobs("add", `echo ${name}`)));
  await jobs("add", "exit 3");
  const outputs = await Promise.all([jobs("work"), jobs("work")]);
  assertEquals(outputs.join("").trim().split("\n").sort(), names);
  const states = (await jobs("list")).trim().split("\n").map((line) => JSON.parse(line).state);
  assertEquals(states.filter((state) => state === "done").length, names.length);
  assertEquals(states.filter((state) => state === "failed").length, 1);
});

Deno.test(
  unless(
    await whyNoProgram("python3"),
    "manual: one seat is booked by one person, while a replica is down",
  ),
  async () => {
    await using cluster = await RealCluster.start({ replicas: 3, keyspace: LEDGER });
    const replicas = JSON.stringify(cluster.ids.map((id) => cluster.url(id)));
    const program = programWith("# seats.py").replace(/^REPLICAS = .*$/m, `REPLICAS = ${replicas}`);
    await Deno.writeTextFile(join(cluster.directory, "seats.py"), program);
    const seats = (...args: readonly string[]): Promise<string> =>
      run(cluster, "python3", "seats.py", ...args).catch((error) => error.message);
    await cluster.kill("r1");
    const answers = await Promise.all(["Ann", "Bob", "Cem"].map((name) => seats("book", "12A", name)));
    assertEquals(
      answers.filter((answer) => answer.startsWith("12A is booked for")).length,
      1,
      answers.join(),
    );
    assertEquals(answers.filter((answer) => answer.includes("12A is taken")).length, 2, answers.join());
    const [, winner] = /for (\w+)/.exec(answers.join())!;
    await using kv = await connect({ addresses: cluster.addresses });
    await Promise.all(Array.from({ length: 1000 }, (_, at) => kv.put(`seat/B${at}`, "Dan")));
    const listed = (await seats("list")).trim().split("\n");
    assertEquals([listed[0], listed.length], [`12A ${winner}`, 1001]);
  },
);

Deno.test("manual: the short examples print what their comments say", async () => {
  // `package_test.ts` runs jobs.test.mjs and report.py, with the installed package.
  for (const program of blocksIn("js").filter((code) => !code.startsWith("// jobs.test.mjs"))) {
    const keyspace = { ...LEDGER, items: { keys: "text" }, carts: { keys: "text", siblings: true } };
    await using cluster = await SimCluster.start({ replicas: 3, keyspace });
    const printed: string[] = [];
    const console = { log: (...values: unknown[]) => printed.push(values.map(String).join(" ")) };
    await new Function("kv", "console", `return (async () => {${program}})()`)(
      await cluster.connect(),
      console,
    );
    assertEquals(printed, promisedBy(program));
  }
});

Deno.test("manual: the first program, the requests with curl, and the homework", async (t) => {
  const ring = { keys: "text", partitioner: "consistent-hash", replication: 3 };
  const keyspace = { main: ring, items: ring, ...LEDGER };
  await using cluster = await RealCluster.start({ keyspace, settings: PATIENT });
  const save = (name: string, text: string): void =>
    Deno.writeTextFileSync(join(cluster.directory, name), text);
  await t.step("app.mjs", async () => {
    const program = programWith('"user:1"');
    save("app.mjs", aimedAt(cluster, program));
    const output = await run(
      cluster,
      Deno.execPath(),
      "run",
      "-A",
      "--config",
      join(ROOT, "deno.json"),
      "app.mjs",
    );
    assertEquals(output.trim().split("\n"), promisedBy(program));
  });
  await t.step({
    ...unless(await whyNoProgram("curl"), "curl"),
    fn: async () => {
      save("logo.png", "a picture");
      const script = aimedAt(cluster, blocksIn("sh").join("")).replaceAll(
        /^curl/gm,
        "curl -fsS --noproxy '*'",
      );
      assertMatch(await run(cluster, "sh", "-ec", script), /"value": ?"hello"/);
    },
  });
  await t.step("homework", async () => {
    save("stale.toml", programWith("a stale read"));
    const functions = `quartet() { '${quartetCommand(undefined, []).flat().join("' '")}' "$@"; }
      deno() { cd '${ROOT}' && '${Deno.execPath()}' "$@"; }`;
    for (const { command, expected = [] } of consoleExamplesOf(PAGES)) {
      const code = expected.some((line) => line.startsWith("violated")) ? 1 : 0;
      const output = await run(cluster, "sh", "-c", `${functions}\n${command}\n[ $? = ${code} ]`);
      assert(patternOf(expected).test(spaced(output)), `${command}\n${output.slice(-2000)}`);
    }
  });
});

Deno.test("manual: the format of scenarios names every field, fault and role", async () => {
  const source = await Deno.readTextFile(join(ROOT, "src/sim/scenario/document.ts"));
  const fields = [...source.matchAll(/^ {2}kinds: \{([^}]*)/gm)]
    .flatMap(([, kinds]) => kinds!.match(/\w+(?=:)/g)!)
    .map((name) => name.replaceAll(/[A-Z]/g, "_$&").toLowerCase());
  assert(fields.includes("at_ms"));
  const page = manualPage("teaching")!;
  assertEquals([...fields, ...FAULT_KINDS, ...ROLES].filter((name) => !page.includes(`\`${name}\``)), []);
});
