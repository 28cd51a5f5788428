/** Tests of `src/sim/scenario/document.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { parse, stringify } from "smol-toml";
import { parseScenario, scenarioDocument } from "../../../src/sim/scenario/document.ts";
import { drawScenario } from "../../../src/sim/scenario/draw.ts";
import { runScenario, simulate } from "../../../src/sim/simulation.ts";

const STEP = { at_ms: 500, client: 1, op: "put", key: 7, value: "a" };

function problem(document: unknown): string {
  const parsed = parseScenario(document);
  return parsed.ok ? "" : parsed.failure;
}

Deno.test("A drawn scenario survives a conversion to TOML and back", () => {
  for (let seed = 0; seed < 30; seed++) {
    const scenario = drawScenario(seed, { moves: seed % 3 === 0 });
    assertEquals(parseScenario(parse(stringify(scenarioDocument(scenario)))), { ok: true, value: scenario });
  }
});

Deno.test("The scenario of a seed runs like the seed", async () => {
  for (const options of [{}, { moves: true }]) {
    const parsed = parseScenario(parse(stringify(scenarioDocument(drawScenario(7, options)))));
    assert(parsed.ok);
    assertEquals((await runScenario(parsed.value)).trace, (await simulate(7, options)).trace);
  }
});

Deno.test("Removing a fault or a step does not change how the others are drawn", () => {
  const drawn = drawScenario(11, { moves: false });
  // Only a seed without options may have a bandwidth, or delays that wander.
  const { bytesPerSecond: _, wanderMs: _link, ...network } = drawn.network;
  const { wanderMs: _disk, ...disk } = drawn.disk;
  const all = { ...drawn, network, disk };
  const fewer = drawScenario(11, { faults: [] });
  assertEquals({ ...fewer, faults: [], steps: [] }, { ...all, faults: [], steps: [] });
});

Deno.test("A scenario needs few fields, and the others have defaults", () => {
  const parsed = parseScenario({ name: "small", step: [STEP] });
  assert(parsed.ok);
  assertEquals(parsed.value.cluster.replicas, 4);
  assertEquals(parsed.value.steps[0], {
    atMs: 500,
    client: 1,
    op: "put",
    keyspace: "main",
    key: 7,
    level: "QUORUM",
    value: "a",
    valueChars: 0,
    escaped: false,
    ttlMs: 0,
    isBlind: false,
    trace: false,
    coordinator: "",
  });
});

Deno.test("Names in a scenario ignore case and surrounding blanks", () => {
  const plain = {
    name: "A",
    step: [{ ...STEP, level: "TWO", coordinator: "r1", keyspace: "main" }],
    fault: [{ kind: "kill", at_ms: 1, replicas: ["r1", "r2"] }],
    clock: [{ replica: "r2" }],
  };
  const typed = {
    name: "A",
    step: [{ ...STEP, op: "PUT", level: 2, coordinator: "R1 ", keyspace: "Main" }],
    fault: [{ kind: "Kill", at_ms: 1, replicas: ["R1", " r2"] }],
    clock: [{ replica: "R2" }],
  };
  assertEquals(parseScenario(typed), parseScenario(plain));
  assert(parseScenario(plain).ok);
});

Deno.test("An error in a scenario is described with its place", () => {
  assertEquals(problem(7), "7 is not an object; each line must be one JSON object");
  assert(problem({}).startsWith('"name" is missing'));
  const named = { name: "x" };
  assert(problem({ ...named, steps: [] }).startsWith('"steps" is unknown'));
  assert(
    problem({ ...named, step: [STEP, { ...STEP, op: "putt" }] }).startsWith(
      '[[step]] number 2: "op" is "putt"',
    ),
  );
  assert(problem({ ...named, step: [{ ...STEP, keyspace: "none" }] }).endsWith("there is no keyspace none"));
  assert(
    problem({ ...named, fault: [{ kind: "kill", at_ms: 1, replicas: ["r9"] }] }).startsWith(
      "there is no replica r9",
    ),
  );
  assert(
    problem({ ...named, fault: [{ kind: "reconfigure", at_ms: 1, change: 1 }] }).endsWith("no change 1"),
  );
  assert(
    problem({ ...named, cluster: { keyspace: { main: { replication: 9 } } } }).startsWith(
      "[cluster]: keyspace",
    ),
  );
  assert(problem({ ...named, change: [{ members: ["r1", "r5"] }] }).startsWith("there is no replica r5"));
  assert(problem({ ...named, change: [{ members: "r1" }] }).startsWith('[[change]]: "members" must be'));
  assert(problem({ ...named, phases: { faults_ms: -1 } }).startsWith("[phases]: "));
});

Deno.test("Only the replicas of a fault may be roles, and roles need a strong keyspace", () => {
  const kill = (replicas: string[]): unknown => [{ kind: "kill", at_ms: 1, replicas }];
  const strong = { cluster: { keyspace: { main: { mode: "strong", replication: 3 } } } };
  assertEquals(problem({ name: "x", ...strong, fault: kill(["leader"]) }), "");
  assertEquals(problem({ name: "x", fault: kill(["some"]) }), "");
  assert(problem({ name: "x", fault: kill(["leader"]) }).endsWith("has no leader"));
  assert(problem({ name: "x", fault: kill(["some", "leader"]) }).endsWith("has no leader"));
  assert(
    problem({ name: "x", ...strong, clock: [{ replica: "leader" }] }).startsWith(
      "only the replicas of a fault",
    ),
  );
});
