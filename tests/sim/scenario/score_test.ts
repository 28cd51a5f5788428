/** Tests of scores: what they count, the roles of faults, and missed goals. @module */
import { assert, assertEquals } from "@std/assert";
import { parse } from "smol-toml";
import { PlantedCopy } from "../../../scripts/planted/planted_copy.ts";
import { Random } from "../../../src/base/random.ts";
import { parseSavedScores } from "../../../src/cli/judge/score_report.ts";
import { resolveRoles } from "../../../src/sim/faults/roles.ts";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import type { Scenario } from "../../../src/sim/scenario/scenario.ts";
import { messageCount, scoreScenario } from "../../../src/sim/scenario/score.ts";
import { runScenario } from "../../../src/sim/simulation.ts";

const RUNNING = ["r1", "r2", "r3", "r4", "r5"];

/** Three replicas that get requests for eight seconds. */
function scenario(parts: Readonly<Record<string, unknown>> = {}): Scenario {
  const parsed = parseScenario({
    name: "scored",
    phases: { faults_ms: 8000, calm_ms: 5000 },
    cluster: { replicas: 3, keyspace: { main: { mode: "strong", replication: 3 } } },
    load: { requests: 200, keys: 4 },
    ...parts,
  });
  assert(parsed.ok, parsed.ok ? "" : parsed.failure);
  return parsed.value;
}

Deno.test("A fault strikes the replica that has the role at that time, and waits for a leader", () => {
  const draw = (names: readonly string[], leader: string | undefined, seed: number): readonly string[] =>
    resolveRoles(names, { running: RUNNING, leader, random: new Random(seed) }) ?? [];
  const sizes = { minority: new Set<number>(), some: new Set<number>() };
  for (let seed = 0; seed < 100; seed++) {
    assertEquals(draw(["leader", "r3"], "r2", seed), ["r2", "r3"]);
    const followers = draw(["follower", "follower"], "r2", seed);
    assertEquals([new Set(followers).size, followers.includes("r2")], [2, false]);
    const minority = draw(["minority"], "r2", seed);
    assert(!minority.includes("r2"));
    sizes.minority.add(minority.length);
    sizes.some.add(draw(["some"], undefined, seed).length);
  }
  assertEquals([[...sizes.minority].sort(), [...sizes.some].sort()], [[1, 2], [1, 2, 3, 4]]);
  assertEquals(
    resolveRoles(["leader"], { running: RUNNING, leader: undefined, random: new Random(1) }),
    undefined,
  );
});

Deno.test("A load is spread evenly, and each put writes a unique value", () => {
  const { steps } = scenario({ load: { requests: 500, from_ms: 2000, get_per_mille: 200 } });
  const puts = steps.filter(({ op }) => op === "put");
  assertEquals([steps[0]!.atMs, steps[250]!.atMs, steps[499]!.atMs], [2000, 5000, 7988]);
  assertEquals(new Set(puts.map(({ value }) => value)).size, puts.length);
  assert(puts.length > 350 && puts.length < 450, String(puts.length));
});

Deno.test("Without faults each put costs one message to and from each follower, and is fastest at the leader", async () => {
  const score = await scoreScenario(scenario());
  assertEquals([score.problems, score.requests, score.failed, score.unanswered], [[], 200, 0, 0]);
  const putCount = scenario().steps.filter(({ op }) => op === "put").length;
  const { append, appended, confirm, snapshots, forwards } = score.messages;
  // A few more: the registrations of replicas, and the first entries of the leader.
  assert(append > 1.8 * putCount && append < 2.2 * putCount + 20, `${append} appends for ${putCount} puts`);
  assert(Math.abs(appended - append - confirm) < 20, `${appended} answers to ${append} and ${confirm}`);
  assertEquals(snapshots, 0);
  assert(forwards > 0 && score.putMs < score.forwardedPutMs, JSON.stringify(score));
});

Deno.test("A fault on the leader kills it, and the time until the next leader is counted", async () => {
  const fault = [{ kind: "kill", at_ms: 4000, for_ms: 2000, replicas: ["leader"] }];
  const [calm, struck] = [await scoreScenario(scenario()), await scoreScenario(scenario({ fault }))];
  assertEquals(struck.problems, []);
  assert(struck.messages.votes > calm.messages.votes, `${struck.messages.votes} ${calm.messages.votes}`);
  assert(struck.leaderlessMs > calm.leaderlessMs, `${struck.leaderlessMs} ${calm.leaderlessMs}`);
  const { histories } = await runScenario(scenario({ fault }));
  assertEquals(histories.get("main")!.faults?.map(({ replicas }) => replicas.length), [1]);
});

Deno.test("A write that is applied twice is counted, but not one that is only sent twice", async () => {
  const lossy = scenario({ network: { loss_per_mille: 100 } });
  assertEquals((await scoreScenario(lossy)).duplicates, 0);
  await using copy = await PlantedCopy.make(["apply_twice"]);
  const planted = await copy.import<{ readonly scoreScenario: typeof scoreScenario }>(
    "src/sim/scenario/score.ts",
  );
  const { duplicates, problems } = await planted.scoreScenario(lossy);
  assert(duplicates > 0);
  assert(problems.includes(`${duplicates} writes applied twice; the goal is at most 0`), problems.join("\n"));
});

Deno.test("A score lists its missed goals, and requests without a majority as unanswered", async () => {
  const goals = { messages_max: 10, put_ms_max: 0.1 };
  const score = await scoreScenario(scenario({ goals }));
  assertEquals(score.problems, [
    `${messageCount(score)} messages; the goal is at most 10`,
    `${score.putMs} ms for the median put through the leader; the goal is at most 0.1`,
  ]);
  const fault = [
    { kind: "partition", at_ms: 3000, replicas: ["r1"], peers: ["r2", "r3"] },
    { kind: "partition", at_ms: 3000, replicas: ["r2"], peers: ["r3"] },
  ];
  const { requests, failed, unanswered, leaderlessMs, dials } = await scoreScenario(scenario({ fault }));
  assert(unanswered > 2 && failed + unanswered > requests / 4, `${failed} and ${unanswered} of ${requests}`);
  assert(leaderlessMs > 4500, String(leaderlessMs));
  // Each of the six links is dialled at the start, and four times in the last three seconds.
  assertEquals(dials, 6 * 5);
});

Deno.test("Every scenario of the ladder is valid, and has a stored score", async () => {
  const folder = new URL("../ladder/", import.meta.url);
  const names = [];
  for await (const { name } of Deno.readDir(folder)) {
    if (!name.endsWith(".toml")) continue;
    const parsed = parseScenario(parse(await Deno.readTextFile(new URL(name, folder))));
    assert(parsed.ok, `${name}: ${parsed.ok ? "" : parsed.failure}`);
    names.push(name.slice(0, -".toml".length));
  }
  const kept = parseSavedScores(await Deno.readTextFile(new URL("scores.json", folder)));
  assertEquals(Object.keys(kept ?? {}).sort(), names.sort());
});
