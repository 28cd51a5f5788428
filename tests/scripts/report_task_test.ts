/** Tests of `deno task report`, run as a command. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { renderReport } from "../../scripts/report/page.ts";
import { PlantedCopy } from "../../scripts/planted/planted_copy.ts";
import { runCommand } from "../harness/processes.ts";
import { shapeOf, WELL } from "./report_sample.ts";

/** A copy of the code whose ladder has a single scenario. `ladder_test.ts` scores all of them. */
async function withShortLadder(): Promise<PlantedCopy> {
  const copy = await PlantedCopy.make([]);
  const ladder = join(copy.root, "tests/sim/ladder");
  for (const { name } of Array.from(Deno.readDirSync(ladder))) {
    if (name !== "simple_3.toml") Deno.removeSync(join(ladder, name));
  }
  return copy;
}

Deno.test("The report task writes a page about a small run, and prints its path", async () => {
  await using copy = await withShortLadder();
  const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
  try {
    const output = join(directory, "report.md");
    const flags = ["--tests", "tests/base/bytes_test", "--seeds", "1", "--output", output];
    const { code, stdout } = await runCommand(Deno.execPath(), [
      "run",
      "-A",
      "--no-check",
      "--config",
      join(copy.root, "deno.json"),
      join(copy.root, "scripts/report.ts"),
      ...flags,
    ]);
    assertEquals(code, 0, stdout);
    assert(stdout.trimEnd().endsWith(`passed: ${output}`), stdout);
    const page = await Deno.readTextFile(output);
    assertEquals(shapeOf(page), shapeOf(renderReport(WELL)));
    assertMatch(
      page,
      /^\*\*Passed:\*\* [1-9]\d* tests, 1 simulated run, 1 scored scenario, 0 planted bugs\.$/m,
    );
    assertMatch(
      page,
      /^\*\*Incomplete:\*\* only tests that match `tests\/base\/bytes_test` ran\.$/m,
    );
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("A report that is interrupted begins no further part, and leaves no page", async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
  try {
    const output = join(directory, "report.md");
    await using copy = await PlantedCopy.make([]);
    const endless = 'Deno.test("waits", () => new Promise(() => setInterval(() => {}, 1000)));';
    await Deno.writeTextFile(join(copy.root, "tests/base/endless_test.ts"), endless);
    const flags = ["--tests", "endless_test", "--seeds", "1", "--output", output];
    const child = new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "--no-check", "scripts/report.ts", ...flags],
      cwd: copy.root,
      stdout: "piped",
      stderr: "null",
      env: { NO_COLOR: "1" },
    }).spawn();
    let shown = "";
    let isKilled = false;
    for await (const text of child.stdout.pipeThrough(new TextDecoderStream())) {
      shown += text;
      if (!isKilled && / of \d+ files/.test(shown)) {
        isKilled = true;
        child.kill("SIGTERM");
      }
    }
    assertMatch(shown, /^report 2\/3 {2}tests/m);
    assertEquals((await child.status).code, 143);
    assert(!shown.includes("report 3/3"), shown);
    assertEquals([...Deno.readDirSync(directory)], []);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

const FAILED_SEEDS = [
  {
    name: "simulated runs",
    soak: { runCount: 9, failed: [{ seed: 7, wrong: "lost a write" }, { seed: 8, wrong: "is stuck" }] },
    operator: { failed: [] },
    said: "failed: 2 of 9 simulated runs failed\nseed 7: lost a write\nseed 8: is stuck\n",
  },
  {
    name: "seeds of the operator",
    // The script prints no results, so the report would throw if it ran the other seeds.
    soak: undefined,
    operator: { failed: [3, 5] },
    said: "failed: seeds of the operator failed: 3, 5\n",
  },
];

for (const { name, soak, operator, said } of FAILED_SEEDS) {
  Deno.test(`A report stops after failed ${name}, names the seeds, and keeps the old page`, async () => {
    await using copy = await PlantedCopy.make([]);
    const path = (file: string): string => join(copy.root, file);
    const printing = (results: unknown): string => `console.log(JSON.stringify(${JSON.stringify(results)}));`;
    await Deno.writeTextFile(path("scripts/soak.ts"), printing(soak));
    await Deno.writeTextFile(path("scripts/operator.ts"), printing(operator));
    const output = path("old_report.md");
    await Deno.writeTextFile(output, "the old page");
    const { code, stdout, stderr } = await runCommand(Deno.execPath(), [
      ...["run", "-A", "--no-check", "--config", path("deno.json"), path("scripts/report.ts")],
      ...["--tests", "tests/base/bytes_test", "--seeds", "9", "--output", output],
    ]);
    assertStringIncludes(stderr, `${said}no report was written`);
    assertEquals(code, 1);
    assertEquals(stdout, "report 1/3  9 simulated clusters\n");
    assertEquals(await Deno.readTextFile(output), "the old page");
  });
}
