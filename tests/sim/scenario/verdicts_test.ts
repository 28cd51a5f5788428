/** What `client sim` says about small scenarios, as a teacher would write them. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { judgeExpiry } from "../../../src/checker/expiry.ts";
import { runLines } from "../../../src/cli/judge/sim.ts";
import { faultWarnings } from "../../../src/sim/faults/warnings.ts";
import type { PendingRepairs } from "../../../src/sim/pending_repairs.ts";
import { type RunResult, simulatorFinding } from "../../../src/sim/run_judges.ts";
import { parseScenario, scenarioDocument } from "../../../src/sim/scenario/document.ts";
import { NO_FAULT, type Scenario } from "../../../src/sim/scenario/scenario.ts";
import { excuseShortPhases } from "../../../src/sim/short_phases.ts";
import { runScenario } from "../../../src/sim/simulation.ts";
import { driftOf } from "../../../src/sim/strong_judges.ts";

const PHASES = { faults_ms: 4000, calm_ms: 3000, reads_ms: 200 };
const PUT = { at_ms: 1500, client: 1, op: "put", key: 7, value: "old", coordinator: "r1" };
const GET = { at_ms: 3500, client: 2, op: "get", key: 7 };
const STRONG = { mode: "strong" };

function scenarioOf(main: object, tables: object, replicas = 3): Scenario {
  const parsed = parseScenario({
    name: "lesson",
    phases: PHASES,
    cluster: { replicas, keyspace: { main } },
    ...tables,
  });
  assert(parsed.ok, JSON.stringify(parsed));
  return parsed.value;
}

function runFile(main: object, tables: object, replicas?: number): Promise<RunResult> {
  return runScenario(scenarioOf(main, tables, replicas), { isFile: true });
}

function run(main: object, tables: object, replicas?: number): Promise<RunResult> {
  return runScenario(scenarioOf(main, tables, replicas));
}

Deno.test("Steps and loads take their level from the keyspace", () => {
  const cases = [
    { main: {}, put: "QUORUM", get: "QUORUM" },
    { main: { default_level: "ALL" }, put: "ALL", get: "ALL" },
    { main: STRONG, put: "LINEARIZABLE", get: "LINEARIZABLE" },
    { main: { ...STRONG, default_level: "ONE" }, put: "LINEARIZABLE", get: "ONE" },
  ];
  for (const { main, put, get } of cases) {
    const { steps } = scenarioOf(main, { step: [PUT, GET], load: { requests: 20 } });
    for (const { op, level } of steps) assertEquals(level, op === "get" ? get : put, JSON.stringify(main));
  }
});

Deno.test("A default level follows the changes, and a named level survives in a document", () => {
  const scenario = scenarioOf(
    {},
    {
      change: [{ keyspace: { main: { default_level: "ONE" }, later: STRONG } }],
      fault: [{ kind: "move", at_ms: 2000, change: 1 }],
      step: [PUT, GET, { ...PUT, keyspace: "later" }, { ...GET, level: "QUORUM" }],
    },
  );
  assertEquals(scenario.steps.map(({ level }) => level), ["QUORUM", "ONE", "LINEARIZABLE", "QUORUM"]);
  assertEquals(parseScenario(scenarioDocument(scenario)), { ok: true, value: scenario });
});

Deno.test("A load succeeds in a keyspace with text keys", async () => {
  const { okCount, findings, warnings } = await run({ keys: "text" }, { load: { requests: 5 } });
  assertEquals({ okCount, findings, warnings }, { okCount: 5, findings: [], warnings: [] });
});

Deno.test("A run whose requests were all invalid fails, and names the cause", async () => {
  const cases = [
    { tables: { step: [{ ...PUT, level: "LINEARIZABLE" }] }, cause: /LINEARIZABLE/ },
    { tables: { step: [{ ...GET, key: 300 }], clients: { library: true } }, cause: /out of range/ },
    {
      tables: { step: [{ ...PUT, key: "x" }], phases: { ...PHASES, safety_only: true } },
      cause: /not a byte key/,
    },
  ];
  for (const { tables, cause } of cases) {
    const result = await run({}, tables, 1);
    assertEquals(result.findings.length, 1, runLines(result).join("\n"));
    assertMatch(runLines(result)[0]!, /^unknown: .* every request was invalid: /);
    assertMatch(runLines(result)[0]!, cause);
  }
});

Deno.test("An outage proves nothing, and fails only a long run", async () => {
  const fault = [{ kind: "kill", at_ms: 500, replicas: ["r2", "r3"] }];
  const short = await run({}, { fault, step: [PUT] });
  assertEquals(short.findings, []);
  assertMatch(runLines(short)[0]!, /^0 of 1 requests succeeded .* proves nothing$/);
  const long = await run({}, { fault, load: { requests: 100 } });
  assertEquals(long.findings.length, 1);
  assertMatch(runLines(long)[0]!, /^unknown: the run proves nothing, because too few requests/);
});

Deno.test("Steps and faults that never act get warnings, and the run passes", async () => {
  const { findings, warnings } = await run(
    {},
    {
      step: [
        PUT,
        { ...PUT, key: 300 },
        { ...PUT, key: 301 },
        GET,
        { ...GET, at_ms: 3600 },
        { ...GET, at_ms: 50_000 },
      ],
      fault: [
        { kind: "pause", at_ms: 3000, replicas: ["r1"] },
        { kind: "kill", at_ms: 5000, replicas: ["r1"] },
      ],
    },
    1,
  );
  assertEquals(findings, []);
  assertEquals(warnings, [
    "the put of client 1 at 1500 ms was invalid: key 300 is out of range; allowed: 0 to 255 (and 1 more like it)",
    "the get of client 2 at 3600 ms was never sent: its client was busy until faults_ms = 4000",
    "the get of client 2 at 50000 ms was never sent: requests end at faults_ms = 4000",
    "[[fault]] number 2 (kill) was skipped for r1: the faults ended before its time",
  ]);
});

Deno.test("A stale get at ONE is no violation in any kind of keyspace", async () => {
  for (const main of [{}, { siblings: true }, STRONG]) {
    const { findings, histories } = await run(main, {
      fault: [{ kind: "partition", at_ms: 2000, replicas: ["r3"] }],
      step: [PUT, { ...PUT, at_ms: 3200, value: "new" }, { ...GET, level: "ONE", coordinator: "r3" }],
    });
    const values = histories.get("main")!.operations.slice(0, 3).map(({ value }) => value);
    assertEquals({ findings, values }, { findings: [], values: ["old", "new", "old"] });
  }
});

Deno.test("A value may expire early if most clocks are wrong", async () => {
  const { findings, histories } = await run(
    {},
    {
      fault: [{ kind: "clock", at_ms: 2000, replicas: ["r1"], skew_ms: 3_600_000 }],
      step: [{ ...PUT, ttl_ms: 600_000 }, GET],
    },
    1,
  );
  assertEquals(histories.get("main")!.operations.at(-1)!.value, undefined);
  assertEquals(findings, []);
});

Deno.test("A stale get at ONE of two strong copies shows no expiry", async () => {
  const gets = ["r1", "r2"].flatMap((coordinator, index) =>
    [1508, 1512, 1516].map((at_ms) => ({ ...GET, at_ms, client: 2 + index, level: "ONE", coordinator }))
  );
  const { findings } = await run(STRONG, { step: [{ ...PUT, ttl_ms: 600_000 }, ...gets] }, 2);
  assertEquals(findings, []);
});

Deno.test("A run that takes the majority of a strong keyspace's disks fails without a violation", async () => {
  for (const replicas of [1, 2]) {
    const fault = [{ kind: "wipe", at_ms: 2500, for_ms: 100, replicas: ["r1"] }];
    const { findings } = await run(STRONG, { fault, step: [PUT, GET] }, replicas);
    assertEquals(findings.map(({ sentence }) => sentence), [
      "the run proves nothing, because a lost disk left the strong keyspace main without a majority",
    ]);
  }
});

const MISSED_WRITE = {
  phases: { faults_ms: 2000, calm_ms: 0, reads_ms: 0 },
  fault: [{ kind: "partition", at_ms: 1000, replicas: ["r3"] }],
  step: [PUT],
};

Deno.test("A run whose phases are too short fails without a violation", async () => {
  const lastCalls = (reads_ms: number): object => ({
    phases: { faults_ms: 2000, calm_ms: 10_000, reads_ms },
    clients: { library: true },
    step: [PUT],
  });
  const cases = [
    { main: {}, tables: MISSED_WRITE, cause: /proves nothing, because calm_ms = 0 / },
    { main: {}, tables: lastCalls(1), cause: /proves nothing, because reads_ms = 1 / },
    { main: STRONG, tables: lastCalls(50), cause: /proves nothing, because reads_ms = 50 / },
  ];
  for (const { main, tables, cause } of cases) {
    const { findings } = await runFile(main, tables);
    assertEquals(findings.length, 1);
    assertMatch(findings[0]!.sentence, cause);
  }
});

function repairsOf(...replicas: string[]): PendingRepairs {
  const repairs = replicas.map((replica) => ({ keyspace: "main", replica, reason: "hints" }));
  return { beforeReads: repairs, atEnd: repairs, readsFromMs: Infinity };
}

Deno.test("Copies that differ after enough time, and a write that no replica has, are violations", async () => {
  const result = await run({}, MISSED_WRITE);
  const scenario = scenarioOf({}, { phases: { calm_ms: 10_000 } });
  for (const pending of [repairsOf(), repairsOf("r2")]) {
    assertEquals(excuseShortPhases({ ...result, scenario }, pending).findings, result.findings);
  }
  assertMatch(runLines(excuseShortPhases({ ...result, scenario }, repairsOf("r3")))[0]!, /^unknown: /);
  const findings = [{ ...simulatorFinding("calm_read", "a get failed"), code: "corrupt" }];
  assertEquals(excuseShortPhases({ ...result, scenario, findings }, repairsOf("r3")).findings, findings);
  const history = result.histories.get("main")!;
  const snapshots = history.snapshots!.filter(({ replica }) => replica === "r3");
  const lost = excuseShortPhases(
    { ...result, histories: new Map([["main", { ...history, snapshots }]]) },
    repairsOf("r3"),
  );
  assertMatch(runLines(lost)[0]!, /^violated \(kept_writes\)/);
});

Deno.test("Settings that leave no time make a file unknown, and a seed violated", async () => {
  const phases = { faults_ms: 3000, calm_ms: 10_000, reads_ms: 0 };
  const cases = [{
    phases: { ...phases, reads_ms: 500 },
    clients: { timeout_ms: 200 },
    network: { sites: ["here", "here", "overseas"], distance_ms: 150 },
    step: [PUT],
    cause: /a final read got no answer: .* at ALL failed with timeout/,
  }, {
    phases,
    cluster: { replicas: 3, keyspace: { main: { anti_entropy: false } }, settings: { hints_per_second: 1 } },
    fault: MISSED_WRITE.fault,
    step: Array.from({ length: 30 }, (_, key) => ({ ...PUT, key })),
    cause: /still under way: r1 had \d+ hints for r3/,
  }];
  for (const { cause, ...tables } of cases) {
    const file = await runFile({}, tables);
    assertEquals(file.findings.map(({ kind }) => kind), ["proves_nothing"]);
    assertMatch(runLines(file)[0]!, cause);
    const seed = await run({}, tables);
    assertMatch(runLines(seed)[0]!, /^violated/);
    assertEquals(file.trace, seed.trace);
  }
});

Deno.test("Only in a file, drift excuses early expiry, by the skew that it has accumulated", async () => {
  const clock = [{ replica: "r1", drift_ppm: 9_000_000 }];
  const tables = { clock, phases: { ...PHASES, calm_ms: 0 }, step: [{ ...PUT, ttl_ms: 14_000 }, GET] };
  for (const main of [{}, STRONG]) {
    assertEquals((await runFile(main, tables, 1)).findings, []);
    const seed = await run(main, tables, 1);
    assertMatch(runLines(seed)[0]!, /^violated \(expiry\)/);
    const lifetimes = { ttls: new Map([["7", 14_000]]), earlyMsMax: 10_000, drift: 0.5 };
    assertEquals(judgeExpiry(seed.histories.get("main")!, lifetimes).length, 1, "too little drift");
  }
  assertEquals(driftOf(scenarioOf({}, { clock }), 5000), 0, "most clocks are right");
});

Deno.test("A fault that cannot act, and a field that it ignores, get a warning", () => {
  const cases: [fault: object, warning: RegExp][] = [
    [{ kind: "slow_link" }, /cannot act: it needs delay_ms/],
    [{ kind: "slow_disk", delay_ms: 50 }, /ignores delay_ms; .* cannot act: it needs first_ms/],
    [{ kind: "short_writes" }, /needs per_mille/],
    [{ kind: "failed_sync", count: 0 }, /needs count/],
    [{ kind: "clock" }, /needs a skew_ms/],
    [{ kind: "move", replicas: [] }, /needs change/],
    [{ kind: "partition", replicas: ["r1", "r2", "r3"] }, /needs a peer/],
    [{ kind: "one_way", peers: ["r1"] }, /needs a peer/],
    [{ kind: "clock", skew_ms: 5, for_ms: 5 }, /ignores for_ms; this kind takes replicas and skew_ms$/],
    [{ kind: "kill", on_ack: true, on_sync: true }, /ignores on_sync;/],
    [{ kind: "kill", on_sync: true, count: 2, delay_ms: 1 }, /^$/],
    [{ kind: "kill", peers: [], skew_ms: 0, count: NO_FAULT.count, on_piece: false }, /^$/],
  ];
  for (const [fault, warning] of cases) {
    assertMatch(faultWarnings(scenarioOf({}, { fault: [{ replicas: ["r1"], ...fault }] })).join(), warning);
  }
  const slow = { kind: "slow_disk", replicas: ["r1"] };
  const undone = [{ ...slow, first_ms: 50, last_ms: 50 }, { ...slow, at_ms: 100 }];
  assertEquals(faultWarnings(scenarioOf({}, { fault: undone })), []);
});

Deno.test("A kill of a replica that is down gets a warning", async () => {
  const fault = [2000, 2100].map((at_ms) => ({ kind: "kill", at_ms, replicas: ["r1"] }));
  const { warnings } = await runFile({}, { fault, step: [PUT] }, 1);
  assertEquals(warnings, ["[[fault]] number 2 (kill) found r1 already down"]);
});

Deno.test("Leading zeros make no other byte key", () => {
  const step = [{ ...PUT, key: "07" }];
  assertEquals(scenarioOf({}, { step }).steps[0]!.key, 7);
  assertEquals(scenarioOf({ keys: "text" }, { step }).steps[0]!.key, "07");
});
