/** Runs the programs of `src/manual/applications.md`. @module */
import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../scripts/repository.ts";
import { connect } from "../../src/client/library/connect.ts";
import { SimCluster } from "../../src/sim/sim_cluster.ts";
import { unless, whyNoProgram } from "../harness/abilities.ts";
import { RealCluster } from "../harness/real_cluster.ts";

const LINES_MAX = 64;

const PAGE = await Deno.readTextFile(join(ROOT, "src/manual/applications.md"));

/** The block of the page that contains this text. */
function programWith(text: string): string {
  const blocks = [...PAGE.matchAll(/^```\w+\n([^]*?)^```$/gm)].map(([, code]) => code!);
  const program = blocks.find((code) => code.includes(text));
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
  const program = programWith("// jobs.ts").replace("127.0.0.1:7411", cluster.addresses[0]!);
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
  for (const text of ["kv.transaction({\n", "kv.watch(", "kv.lock("]) {
    await using cluster = await SimCluster.start({ replicas: 3, keyspace: LEDGER });
    const program = programWith(text);
    const printed: string[] = [];
    const console = { log: (...values: unknown[]) => printed.push(values.map(String).join(" ")) };
    await new Function("kv", "console", `return (async () => {${program}})()`)(
      await cluster.connect(),
      console,
    );
    assertEquals(printed, [...program.matchAll(/console\.log.* \/\/ (.*)/g)].map(([, comment]) => comment));
  }
});
