/** Tests of `scripts/sim/failure_directory.ts`: the files that describe a failed run. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { parse } from "smol-toml";
import type { keepFailure } from "../../scripts/sim/failure_directory.ts";
import { PlantedCopy } from "../../scripts/planted/planted_copy.ts";
import { parseScenario } from "../../src/sim/scenario/document.ts";
import type { runScenario } from "../../src/sim/simulation.ts";
import { missedWrites } from "../harness/missed_writes.ts";
import { type CommandResult, runCommand } from "../harness/processes.ts";
import { judge } from "../harness/judge_text.ts";

Deno.test("The files of a failure contain a scenario that fails again, its events, history, timeline and command", async () => {
  await using copy = await PlantedCopy.make(["skip_read_repair"], ["src", "scripts"]);
  const planted = await copy.import<{ readonly runScenario: typeof runScenario }>("src/sim/simulation.ts");
  const keeping = await copy.import<{ readonly keepFailure: typeof keepFailure }>(
    "scripts/sim/failure_directory.ts",
  );
  const root = await Deno.makeTempDir({ prefix: "quartet-test-" });
  try {
    const kept = await keeping.keepFailure(await planted.runScenario(missedWrites()), {
      root,
      name: "0",
      flags: { bugs: ["skip_read_repair"] },
    });
    assert(kept !== undefined && kept.stepCount < 20);
    const read = (name: string): Promise<string> => Deno.readTextFile(join(root, "0-skip_read_repair", name));
    const scenario = parseScenario(parse(await read("scenario.toml")));
    assert(scenario.ok);
    const { findings } = await planted.runScenario(scenario.value);
    assert(findings.some(({ sentence }) => sentence === kept.sentence), kept.sentence);
    const again = `deno task sim ${
      join(root, "0-skip_read_repair", "scenario.toml")
    } --planted skip_read_repair\n`;
    assert((await read("README.txt")).includes(again));
    for (const line of (await read("events.ndjson")).trimEnd().split("\n")) {
      assertEquals(Object.keys(JSON.parse(line)), ["time_ms", "text"]);
    }
    assertEquals(judge(await read("history.ndjson"), "quorum").outcome, "violated");
    assert((await read("timeline.html")).includes("VIOLATED"));
  } finally {
    await Deno.remove(root, { recursive: true });
  }
});

Deno.test("The example of a failure in tests/README.md fails, and an unknown bug is rejected with the list of bugs", async () => {
  const page = await Deno.readTextFile(new URL("../README.md", import.meta.url));
  const [, words] = /`deno task (sim \d+ --planted \w+) --shrink`/.exec(page)!;
  const sim = (...args: string[]): Promise<CommandResult> =>
    runCommand(Deno.execPath(), ["run", "-A", "--no-check", "scripts/sim.ts", ...args]);
  const { code, stdout } = await sim(...words!.split(" ").slice(1));
  assertEquals(code, 1);
  assertMatch(stdout, /^violated \(causality\): /m);
  const refused = await sim("0", "--planted", "nonsense");
  assertEquals(refused.code, 64);
  assertMatch(refused.stderr, /^error: --planted nonsense: no such bug; known: ack_before_sync, /);
});
