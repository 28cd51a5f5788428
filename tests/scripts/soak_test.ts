/** Tests of `deno task soak`, run as a command. @module */
import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { fromFileUrl, join, toFileUrl } from "@std/path";
import { brokenRun } from "../../scripts/soak/run_summary.ts";
import { parseSoakOptions, runFlags } from "../../scripts/soak/soak_options.ts";
import { SoakTally } from "../../scripts/soak/soak_tally.ts";
import { SoakProcesses } from "../../scripts/soak/soak_processes.ts";
import { UsageError } from "../../src/cli/text/arguments.ts";
import { runCommand } from "../harness/processes.ts";

const SCRIPT = fromFileUrl(new URL("../../scripts/soak.ts", import.meta.url));

const soak = (...args: string[]): ReturnType<typeof runCommand> =>
  runCommand(Deno.execPath(), ["run", "-A", "--no-check", SCRIPT, ...args]);

Deno.test("A soak without a failure prints its summary and exits with 0", async () => {
  const { code, stdout } = await soak("--seeds", "2", "--from", "40", "--cores", "1");
  assertEquals(code, 0, stdout);
  const [sum, passed] = stdout.trimEnd().split("\n").slice(-2);
  assertMatch(
    sum!,
    /^2 seeds in [\d.]+ s \([\d.]+\/s\), [\d.]+ simulated hours, \d+ faults, \d+ of \d+ requests succeeded, searches over budget: 0$/,
  );
  assertEquals(passed, "2 passed, 0 failed");
});

Deno.test("A soak with a failure prints the command that runs it again, and exits with 1", async () => {
  const { code, stdout } = await soak(
    "--seeds",
    "2",
    "--bug",
    "context_ignored",
    "--keep",
    "0",
    "--cores",
    "1",
  );
  assertEquals(code, 1, stdout);
  assertMatch(stdout, /^seed \d: .*\. Rerun: deno task sim \d --planted context_ignored$/m);
  assertMatch(stdout.trimEnd().split("\n").at(-1)!, /^\d passed, [12] failed$/);
});

Deno.test("Ctrl-C ends a soak with the summary so far", async () => {
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--no-check", SCRIPT, "--seconds", "600", "--cores", "1"],
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const reader = child.stderr.pipeThrough(new TextDecoderStream()).getReader();
  let progress = "";
  while (!progress.includes("\n")) progress += (await reader.read()).value ?? "\n";
  assertMatch(progress, /^\d+ seeds, 0 failed, [\d.]+ seeds\/s\n/);
  child.kill("SIGINT");
  const stdout = await new Response(child.stdout).text();
  while (!(await reader.read()).done);
  assertEquals((await child.status).code, 130, stdout);
  const [sum, passed] = stdout.trimEnd().split("\n").slice(-2);
  assertMatch(sum!, /^stopped early: \d+ seeds in /);
  assertMatch(passed!, /^[1-9]\d* passed, 0 failed$/);
});

Deno.test("A run that throws an error is a failure of its seed", () => {
  const tally = new SoakTally([]);
  tally.add(brokenRun(7, new TypeError("no such thing")));
  assertEquals(tally.summary(1).failed, [
    { seed: 7, wrong: "the run ended with an error: TypeError: no such thing", isBroken: true },
  ]);
});

Deno.test("Soak rejects wrong flags, and its processes get the same options", async () => {
  const { code, stderr } = await soak("--seeds", "-1");
  assertEquals([code, stderr.split("\n")[0]], [64, "error: --seeds -1: must be a whole number"]);
  const refusals: [string[], string][] = [
    [["--fast"], "unknown flag --fast"],
    [["--bug", "none"], "--bug none: no such bug; known: "],
    [["--planted", "--bug", "forget_owed", "--from", "3", "--json"], "--bug with --planted"],
  ];
  for (const [args, words] of refusals) assertThrows(() => parseSoakOptions(args), UsageError, words);
  for (const flags of ["--seconds 9 --bug forget_owed --strong --moves", "--planted"]) {
    const options = parseSoakOptions(`${flags} --from 3 --cores 5`.split(" "));
    assertEquals(parseSoakOptions([...runFlags(options), "--share", "1"]), { ...options, share: 1 });
  }
});

Deno.test("A soak finds its script when the path of the repository contains spaces", async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet soak " });
  try {
    const script = join(directory, "share.ts");
    await Deno.writeTextFile(script, "console.log(JSON.stringify({ seed: 7 }));\n");
    const options = parseSoakOptions(["--seeds", "1", "--cores", "1"]);
    const seeds: number[] = [];
    const processes = new SoakProcesses(
      toFileUrl(script),
      options,
      ({ seed }) => seeds.push(seed),
    );
    assert(await processes.ended());
    assertEquals(seeds, [7]);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("A soak names the seed of a worker that dies, and runs the other seeds", async () => {
  const directory = await Deno.makeTempDir();
  try {
    const script = join(directory, "share.ts");
    await Deno.writeTextFile(
      script,
      `for (let seed = 100 + Number(Deno.args.at(-1)); seed < 107; seed += 2) {
        if (seed === 102 || seed === 106) Deno.exit(1);
        if (seed === 101) Deno.kill(Deno.pid, "SIGKILL");
        console.log(JSON.stringify({ seed }));
      }`,
    );
    const options = parseSoakOptions(["--from", "100", "--seeds", "7", "--cores", "2"]);
    const passed: number[] = [];
    const died: number[] = [];
    const processes = new SoakProcesses(toFileUrl(script), options, ({ seed }) => passed.push(seed), {
      onDeath: (seed) => died.push(seed),
    });
    const isComplete = await processes.ended();
    assertEquals(
      { passed: passed.sort(), died: died.sort(), isComplete },
      { passed: [100, 103, 104, 105], died: [101, 102, 106], isComplete: true },
    );
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
