/** Tests of `../scenarios/*.toml`: the answers of clients, the marks reached, and the verdicts. @module */
import { assert, assertEquals } from "@std/assert";
import { parse } from "smol-toml";
import { PlantedCopy } from "../../../scripts/planted/planted_copy.ts";
import type { MarkCounts } from "../../../src/base/mark.ts";
import { finalStates, type Operation } from "../../../src/checker/history/history.ts";
import { judgeHistory } from "../../../src/checker/judge.ts";
import { historyToShow, type RunResult } from "../../../src/sim/run_judges.ts";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { runScenario } from "../../../src/sim/simulation.ts";

const FOLDER = new URL("../scenarios/", import.meta.url);

/** The answers of each scenario, in order: a value, `done`, `nothing` or the reason of a failure. */
const SEEN: Readonly<Record<string, readonly string[]>> = {
  missed_write: ["done", "nothing", "third"],
  hint_delivered: ["done", "unavailable", "again"],
  coordinator_dies_owing: ["done", "nothing", "owed"],
  clocks_a_minute_apart: ["done", "done", "of the past"],
  clock_too_far_ahead: ["clock_skew", "done", "done", "taken"],
  both_sides_of_a_partition: ["done", "done", "unavailable", "left", "right"],
  disk_full: ["done", "disk_full", "before", "done", "meanwhile", "done"],
  wiped_replica_returns: ["done", "kept", "kept"],
  group_moves_to_other_replicas: ["done", "kept"],
};

/** Marks that each scenario must reach: without them it would test something else. */
const REACHED: Readonly<Record<string, readonly string[]>> = {
  missed_write: ["reads: local copy is stale"],
  hint_delivered: ["write batches: hints needed for missing replicas", "catch up: keys delivered"],
  coordinator_dies_owing: ["feed log: record found after a restart", "catch up: keys delivered"],
  clocks_a_minute_apart: ["clock: raised the ceiling less because stamps run ahead"],
  clock_too_far_ahead: ["writes: refused because the clock is ahead"],
  both_sides_of_a_partition: [
    "peers: peer died while its link was up",
    "copies: write was superseded on arrival",
    "catch up: keys delivered",
  ],
  disk_full: [
    "engine: commit refused by a full disk",
    "copies: write refused because there is no room",
    "catch up: keys refused for a temporary reason",
    "store: full disk has room again",
  ],
  wiped_replica_returns: ["peers: peer has a new data directory", "rebuild: finished"],
  group_moves_to_other_replicas: ["group: a replica became a member"],
};

/** Clients with greater numbers belong to the last reads. */
const STEP_CLIENTS_MAX = 1000;

async function run(
  name: string,
): Promise<{ result: RunResult; operations: readonly Operation[]; marks: MarkCounts }> {
  const parsed = parseScenario(parse(await Deno.readTextFile(new URL(`${name}.toml`, FOLDER))));
  assert(parsed.ok, `${name}: ${parsed.ok ? "" : parsed.failure}`);
  const marks: MarkCounts = new Map();
  const result = await runScenario(parsed.value, { marks });
  const all = result.histories.get("main")!.operations;
  return { result, operations: all.filter(({ client }) => client < STEP_CLIENTS_MAX), marks };
}

function seen({ op, outcome, value, code }: Operation): string {
  if (outcome !== "ok") return code ?? outcome;
  return op === "get" ? value ?? "nothing" : "done";
}

for (const [name, expected] of Object.entries(SEEN)) {
  Deno.test(`The scenario ${name}.toml gives the expected answers, and no judge finds a violation`, async () => {
    const { result, operations, marks } = await run(name);
    assert(result.findings.length === 0, result.findings.map(({ sentence }) => sentence).join("\n"));
    assertEquals(operations.map(seen), expected);
    assertEquals(REACHED[name]!.filter((mark) => !marks.has(mark)), [], "marks that it must reach");
    const [first, ...others] = finalStates(result.histories.get("main")!).values();
    assert(first!.size > 0);
    for (const other of others) assertEquals(other, first, "all replicas have equal copies in the end");
  });
}

Deno.test("Every scenario in the folder is tested here", async () => {
  const files = [];
  for await (const { name } of Deno.readDir(FOLDER)) files.push(name);
  assertEquals(files.sort(), Object.keys(SEEN).map((name) => `${name}.toml`).sort());
});

Deno.test("A coordinator that forgets its pending hints is noticed", async () => {
  const parsed = parseScenario(
    parse(await Deno.readTextFile(new URL("coordinator_dies_owing.toml", FOLDER))),
  );
  assert(parsed.ok);
  await using copy = await PlantedCopy.make(["forget_owed"]);
  const planted = await copy.import<{ readonly runScenario: typeof runScenario }>("src/sim/simulation.ts");
  const result = await planted.runScenario(parsed.value);
  const [{ sentence, history } = {}] = result.findings;
  assert(sentence?.includes("with hints alone: client 1 put 7 = owed"), sentence);
  // The last reads repair the copies, so only the earlier ones show the violation.
  assert(history);
  assertEquals(judgeHistory(history, "quorum").outcome, "violated");
  assertEquals(historyToShow(result, result.findings[0]), history);
});
