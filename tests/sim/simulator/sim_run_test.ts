/** Tests of `src/sim/sim_run.ts` and the nemesis, with every kind of fault. @module */
import { assert, assertEquals } from "@std/assert";
import type { Operation } from "../../../src/checker/history/history.ts";
import { DRAWN_FAULTS } from "../../../src/sim/faults/draw.ts";
import type { RunResult } from "../../../src/sim/run_judges.ts";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { drawScenario } from "../../../src/sim/scenario/draw.ts";
import type { Fault, Scenario } from "../../../src/sim/scenario/scenario.ts";
import { runScenario, simulate } from "../../../src/sim/simulation.ts";
import { sized } from "../../harness/sized.ts";

const SEEDS = sized(4, 8);

/** A client that puts key 7 through r1 and reads it through r2, twice a second for ten seconds. */
const STEPS = Array.from({ length: 20 }, (_, index) => ({
  at_ms: 1000 + 500 * index,
  client: 1,
  op: index % 2 === 0 ? "put" : "get",
  key: 7,
  value: index % 2 === 0 ? `v${index}` : "",
  coordinator: index % 2 === 0 ? "r1" : "r2",
}));

async function story(
  faults: readonly Readonly<Record<string, unknown>>[],
  more: Readonly<Record<string, unknown>> = {},
): Promise<{ result: RunResult; operations: readonly Operation[]; lines: string[] }> {
  const parsed = parseScenario({
    name: "x",
    phases: { faults_ms: 12_000 },
    fault: faults,
    step: STEPS,
    ...more,
  });
  assert(parsed.ok, parsed.ok ? "" : parsed.failure);
  const lines: string[] = [];
  const result = await runScenario(parsed.value, { onTrace: (_, line) => lines.push(line) });
  const all = result.histories.get("main")!.operations;
  return { result, operations: all.filter(({ client }) => client === 1), lines };
}

/** Drawn scenarios have faults and requests for 35 s. The long run keeps all of that. */
const FAULTS_MS = sized(10_000, Infinity);

/** The judges reject a run with too few requests. */
const STEPS_MIN = 130;

/** A drawn scenario that becomes calm after `FAULTS_MS`, or as soon as it has had a fault and `STEPS_MIN` requests. */
function shortened(scenario: Scenario): Scenario {
  const faultMs = (scenario.faults[0]?.atMs ?? 0) + 1000;
  const stepMs = scenario.steps.map(({ atMs }) => atMs).sort((a, b) => a - b)[STEPS_MIN] ?? Infinity;
  const faultsMs = Math.min(scenario.phases.faultsMs, Math.max(FAULTS_MS, faultMs, stepMs));
  if (faultsMs === scenario.phases.faultsMs) return scenario;
  return {
    ...scenario,
    phases: { ...scenario.phases, faultsMs },
    faults: scenario.faults.filter(({ atMs }) => atMs < faultsMs),
    steps: scenario.steps.filter(({ atMs }) => atMs < faultsMs),
  };
}

Deno.test("Without faults every request succeeds, and all replicas are live all the time", async () => {
  const { result, operations } = await story([]);
  assertEquals(result.findings, []);
  assertEquals(operations.map(({ outcome }) => outcome), STEPS.map(() => "ok"));
  assertEquals(new Set(operations.slice(6).map(({ live }) => live)), new Set([4]));
});

Deno.test("Spare replicas that never start do not lower the limit on the clock difference", async () => {
  const spreadWith = async (spares: number): Promise<number> => {
    const { result } = await story([], { cluster: { replicas: 4, spares } });
    assertEquals(result.findings, []);
    return result.histories.get("main")!.clockSpreadMs;
  };
  assertEquals(await spreadWith(3), await spreadWith(0));
});

Deno.test("A replica that is down, paused or cut off does not count as live, nor shortly afterwards", async () => {
  for (const kind of ["kill", "power", "pause", "partition"]) {
    const { operations } = await story([{ kind, at_ms: 5000, for_ms: 1500, replicas: ["r4"] }]);
    const liveAt = (ms: number): number | undefined =>
      operations.findLast(({ invokedMs }) => invokedMs <= ms)?.live;
    assertEquals([liveAt(4800), liveAt(5800), liveAt(7200), liveAt(10_500)], [4, 3, 3, 4], kind);
  }
});

Deno.test("A replica does not count as live until its last slow sync has ended, or its process has died", async () => {
  // The put at 2 s begins a sync that lasts until 7 s, although the fault ends at 2.4 s.
  const slow = {
    kind: "slow_disk",
    at_ms: 1900,
    for_ms: 500,
    first_ms: 5000,
    last_ms: 5000,
    replicas: ["r4"],
  };
  const liveWith = async (faults: readonly Record<string, unknown>[]): Promise<unknown[]> => {
    const { operations } = await story(faults);
    return [6800, 10_800].map((ms) => operations.findLast(({ invokedMs }) => invokedMs <= ms)?.live);
  };
  assertEquals(await liveWith([slow]), [3, 4]);
  assertEquals(await liveWith([slow, { kind: "kill", at_ms: 2500, for_ms: 100, replicas: ["r4"] }]), [4, 4]);
});

/**
 * A cluster without a file adds r4 to the replicas r1, r2 and r3 of its keys at 3 s. `id` is cut off from `cutMs` until
 * 11 s, and then reaches only r5, which has no keys, until 16 s. Returns the outcome and `live` of gets through `id`
 * at 10 s, 15 s and 21 s.
 */
async function getsAfterMove(
  id: string,
  cutMs: number,
  more: readonly Record<string, unknown>[] = [],
): Promise<string[]> {
  const { result, operations } = await story([
    { kind: "move", at_ms: 3000, change: 1 },
    { kind: "partition", at_ms: cutMs, for_ms: 11_000 - cutMs, replicas: [id] },
    { kind: "partition", at_ms: 10_500, for_ms: 5500, replicas: [id, "r5"] },
    ...more,
  ], {
    phases: { faults_ms: 22_000, ok_per_mille_min: 0 },
    cluster: { replicas: 5, without_file: true, keyspace: { main: { replication: 3 } } },
    change: [{ keyspace: { main: { replication: 4 } } }],
    step: [10_000, 15_000, 21_000].map((at_ms) => (
      { at_ms, client: 1, op: "get", key: 7, level: "ONE", coordinator: id }
    )),
  });
  assertEquals(result.findings, []);
  return operations.map(({ outcome, live }) => `${outcome} ${live}`);
}

Deno.test("A member that has missed a move counts as live only when it has fetched its keys", async () => {
  assertEquals(await getsAfterMove("r1", 1500), ["ok 0", "fail 0", "ok 4"]);
});

Deno.test("A member that does not know that a move gave it keys does not count as live", async () => {
  assertEquals(await getsAfterMove("r4", 3100), ["fail 0", "fail 0", "ok 4"]);
});

Deno.test("A member whose configuration was undone counts as live only when it has fetched its keys", async () => {
  // r2 is cut off in the last step, and ends the move alone. Its configuration then replaces that of the others.
  const split = { kind: "partition", at_ms: 3450, for_ms: 4550, replicas: ["r2"] };
  assertEquals(await getsAfterMove("r3", 7000, [split]), ["ok 0", "fail 0", "ok 4"]);
});

Deno.test("A member that is cut off after a move counts as live for its own requests", async () => {
  assertEquals(await getsAfterMove("r4", 6000), ["ok 1", "ok 1", "ok 4"]);
});

Deno.test("A failed request that live replicas could have served is a violation", async () => {
  // Heartbeats are rarer than the failure detector expects: replicas take each other for dead, without a
  // fault.
  const { result } = await story([], {
    cluster: { settings: { heartbeat_interval_ms: 100, failure_timeout_ms: 200 } },
    network: { near_ms: 250 },
  });
  assert(
    result.findings.some(({ judge, sentence }) =>
      judge === "availability" && sentence.includes("could reach 4")
    ),
  );
});

Deno.test("H12: a get with a session may time out while the only recent copy is late", async () => {
  const late = { kind: "slow_link", at_ms: 3000, for_ms: 6000, replicas: ["r1"], delay_ms: 1500 };
  const { result, operations } = await story([late], {
    clients: { timeout_ms: 1000, sessions: true },
    step: STEPS.map((step) => ({ ...step, level: "ONE" })),
  });
  assertEquals(result.findings, []);
  assert(operations.some(({ op, code }) => op === "get" && code === "timeout"));
  // Nor if replicas have a shorter timeout now than at that time.
  const changed = await story([late, { kind: "reconfigure", at_ms: 11_000, for_ms: 300, change: 1 }], {
    clients: { timeout_ms: 1000, sessions: true },
    change: [{ settings: { request_timeout_ms: 500 } }],
    step: STEPS.map((step) => ({ ...step, level: "ONE" })),
  });
  assertEquals(changed.result.findings, []);
});

Deno.test("H12: no answer may be stale while the asked replica reaches all copies, whichever replica coordinates", async () => {
  const torn = { kind: "partition", at_ms: 3000, for_ms: 8000, replicas: ["r1"], peers: ["r2", "r3"] };
  const { result, operations } = await story([torn], {
    cluster: { keyspace: { main: { replication: 3, coordination: "spread" } } },
    clients: { sessions: true },
    step: STEPS.map((step) => ({ ...step, level: "ONE", coordinator: step.op === "put" ? "r1" : "r4" })),
  });
  assertEquals(result.findings, []);
  assert(
    operations.some(({ invokedMs, live }) => invokedMs > 6000 && live === undefined),
    "no replica was cut off",
  );
});

Deno.test("No fault starts while too few requests have succeeded", async () => {
  const faults = [4000, 8000].map((at_ms) => ({
    kind: "kill",
    at_ms,
    for_ms: 1000,
    replicas: ["r1", "r2", "r3"],
  }));
  const struckCount = async (ok_per_mille_min: number): Promise<number> => {
    const { lines } = await story(faults, { phases: { faults_ms: 12_000, ok_per_mille_min } });
    return lines.filter((line) => line.startsWith("fault kill")).length;
  };
  assertEquals([await struckCount(0), await struckCount(1000)], [2, 1]);
});

Deno.test("A fault that waits for an acknowledgement or a sync does not start either while too few requests succeed", async () => {
  // Between two steps, so that no request in progress makes r2 sync.
  const away = { kind: "kill", at_ms: 4200, for_ms: 3000, replicas: ["r1", "r3", "r4"] };
  const waiting = [
    // The fault waits when the others stop, and r2 syncs nothing before r1 is back.
    { kind: "power", on_sync: true, at_ms: 5900, for_ms: 500, replicas: ["r2"], count: 1 },
    { kind: "power", on_ack: true, at_ms: 5900, for_ms: 500, replicas: ["r2"] },
  ];
  for (const fault of waiting) {
    const struckCount = async (ok_per_mille_min: number): Promise<number> => {
      const { lines } = await story([away, fault], { phases: { faults_ms: 12_000, ok_per_mille_min } });
      return lines.filter((line) => line.startsWith("fault power")).length;
    };
    assertEquals([await struckCount(0), await struckCount(1000)], [1, 0], JSON.stringify(fault));
  }
});

Deno.test("Each kind of fault strikes, and no judge finds a violation", async () => {
  for (const kind of DRAWN_FAULTS) {
    const scenario = shortened(drawScenario(DRAWN_FAULTS.indexOf(kind), { faults: [kind] }));
    const lines: string[] = [];
    const { findings } = await runScenario(scenario, { onTrace: (_, line) => lines.push(line) });
    assertEquals(findings, [], kind);
    const struck: Fault["kind"] = kind === "blackout" || kind === "tear" ? "power" : kind;
    assert(scenario.faults.every((fault) => fault.kind === struck));
    assert(scenario.faults.length === 0 || lines.some((line) => line.startsWith(`fault ${struck}`)), kind);
  }
});

Deno.test("A power cut during a sync leaves an incomplete frame, and recovery truncates the log there", async () => {
  let cutCount = 0;
  for (let seed = 0; seed < SEEDS; seed++) {
    const { findings } = await simulate(seed, {
      faults: ["tear"],
      onTrace: (_, line) => cutCount += line.includes("ignored an incomplete write") ? 1 : 0,
    });
    assertEquals(findings, [], `seed ${seed}`);
  }
  assert(cutCount >= SEEDS / 2, `${cutCount} logs truncated`);
});

Deno.test("A replica with a damaged file names it and refuses to start, or has lost nothing", async () => {
  const lines: string[] = [];
  for (let seed = 0; seed < SEEDS; seed++) {
    const { findings } = await simulate(seed, { faults: ["rot"], onTrace: (_, line) => lines.push(line) });
    assertEquals(findings, [], `seed ${seed}`);
  }
  const damages = lines.filter((line) => /^byte \d+ of \S+ on \S+ is damaged$/.test(line)).length;
  const refusals = lines.filter((line) => /refuses to start: byte \d+ of \S+ is damaged/.test(line)).length;
  assert(damages > 1.25 * SEEDS, `${damages} damaged files`);
  assert(refusals > SEEDS / 4 && refusals < damages, `${refusals} refusals`);
});

Deno.test("A change of the configuration adds a keyspace, and no data is lost", async () => {
  const { result } = await story([{ kind: "reconfigure", at_ms: 4000, for_ms: 300, change: 1 }], {
    change: [{ keyspace: { added: { keys: "text" } }, settings: { segment_bytes: 16_777_216 } }],
    step: [...STEPS, { at_ms: 9000, client: 2, op: "put", keyspace: "added", key: "a", value: "x" }],
  });
  assertEquals(result.findings, []);
  const [put] = result.histories.get("added")!.operations;
  assertEquals([put?.op, put?.key, put?.outcome], ["put", "a", "ok"]);
});

Deno.test("Equal seeds reach equal marks, and counting them changes nothing", async () => {
  const runs = [new Map<string, number>(), new Map<string, number>()];
  const scenario = shortened(drawScenario(11, { moves: false }));
  const traces = [];
  for (const marks of runs) traces.push((await runScenario(scenario, { marks })).trace);
  traces.push((await runScenario(scenario)).trace);
  assert(runs[0]!.size > 10, `only ${runs[0]!.size} marks`);
  assertEquals([...runs[0]!], [...runs[1]!]);
  assertEquals(new Set(traces).size, 1);
});

Deno.test("A run counts although the only copy refuses most writes because its clock is ahead", async () => {
  const step = Array.from(
    { length: STEPS_MIN },
    (_, index) => ({ at_ms: 1000 + 80 * index, client: index, op: "put", key: 7, value: `v${index}` }),
  );
  const cluster = { keyspace: { main: { partitioner: "all", replication: 1 } } };
  const fault = { kind: "clock", at_ms: 3000, replicas: ["r1"], skew_ms: 3_600_000 };
  const { result } = await story([fault], { cluster, step });
  const refused = result.histories.get("main")!.operations.filter(({ code }) => code === "clock_skew");
  assert(refused.length > STEPS_MIN / 2);
  assertEquals(result.findings, []);
});

Deno.test("The operator stops a newcomer that never heard of its cancelled addition, and no other replica", async () => {
  const { result, lines } = await story([
    { kind: "partition", at_ms: 2000, for_ms: 6000, replicas: ["r4"] },
    { kind: "move", at_ms: 3000, change: 1 },
    { kind: "move", at_ms: 5000, change: 2 },
  ], {
    cluster: { replicas: 3, spares: 1, keyspace: { main: { replication: 2 } } },
    change: [{ members: ["r1", "r2", "r3", "r4"] }, { members: ["r1", "r2"] }],
  });
  assertEquals(result.findings, []);
  assertEquals(lines.filter((line) => /^kill | leaves$/.test(line)), ["r3 leaves", "kill r4"]);
});

Deno.test("A program's write need not have a greater stamp than an earlier one whose only copy is lost", async () => {
  const put = { client: 1, op: "put", key: 7, coordinator: "r1", level: "ONE" };
  const { result, operations: [first, second] } = await story([
    { kind: "copy", at_ms: 1000, replicas: ["r1", "r2", "r3", "r4"] },
    { kind: "partition", at_ms: 3000, for_ms: 8000, replicas: ["r1"] },
    { kind: "clock", at_ms: 6000, replicas: ["r1"], skew_ms: 3_600_000 },
    { kind: "clock", at_ms: 8000, replicas: ["r1"], skew_ms: 0 },
    { kind: "restore", at_ms: 9000, for_ms: 300, replicas: ["r1", "r2", "r3", "r4"] },
  ], {
    phases: { faults_ms: 20_000 },
    clients: { library: true },
    step: [{ ...put, at_ms: 7000, value: "lost" }, { ...put, at_ms: 17_000, value: "kept" }],
  });
  assert(first!.version!.stamp > second!.version!.stamp, JSON.stringify([first, second]));
  assertEquals(result.findings, []);
});

Deno.test("A strong write that was answered counts as available, although a restore has undone it", async () => {
  const replicas = ["r1", "r2", "r3"];
  const { result, operations: [put] } = await story([
    { kind: "copy", at_ms: 4000, replicas },
    { kind: "restore", at_ms: 12_000, for_ms: 300, replicas },
  ], {
    phases: { faults_ms: 13_000, rest_ms: 1000 },
    cluster: { replicas: 3, keyspace: { main: { mode: "strong", keys: "text" } } },
    step: [{ client: 1, op: "put", key: "k", value: "undone", at_ms: 8000 }],
  });
  assertEquals(put!.outcome, "info");
  assertEquals(result.findings, []);
});

Deno.test("A cluster gets more time to heal while a rolling restart and a recovery wait for each other", async () => {
  const main = { keys: "text", partitioner: "consistent-hash", replication: 3 };
  // The values fill several pages, so the wiped r1 needs anti-entropy with r4 to recover.
  const step = STEPS.map(({ at_ms }, index) => ({
    at_ms: at_ms / 2,
    client: 1,
    op: "put",
    key: `k${index}`,
    value: `v${index}`,
    value_chars: 100_000,
  }));
  const { result, lines } = await story([
    { kind: "partition", at_ms: 8000, for_ms: 4000, replicas: ["r4"] },
    { kind: "wipe", at_ms: 8000, for_ms: 100, replicas: ["r1"] },
    { kind: "move", at_ms: 11_000, change: 1 },
  ], {
    cluster: { replicas: 4, keyspace: { main } },
    change: [{ keyspace: { main: { replication: 4 } }, settings: { bloom_bits_per_key: 12 } }],
    step,
  });
  assertEquals(result.findings, []);
  assert(lines.includes("r4 restarts for a new configuration"));
});

Deno.test("A dropped keyspace may lose a write whose copies were on a removed replica and on a lost disk", async () => {
  const carts = { keys: "text", partitioner: "all", replication: 2 };
  const put = { at_ms: 1200, client: 2, op: "put", keyspace: "carts", key: "k", value: "v" };
  const { result } = await story([
    { kind: "move", at_ms: 2000, change: 1 },
    { kind: "wipe", at_ms: 7000, for_ms: 100, replicas: ["r2"] },
    { kind: "move", at_ms: 11_000, change: 2 },
  ], {
    phases: { faults_ms: 12_000, ok_per_mille_min: 0 },
    cluster: { replicas: 4, keyspace: { main: { replication: 3 }, carts } },
    change: [{ members: ["r2", "r3", "r4"], keyspace: { carts: false } }, { keyspace: { carts } }],
    step: [...STEPS, { ...put, level: "ONE", coordinator: "r1" }],
  });
  assertEquals(result.findings, []);
  const lostIn = (keyspace: string): string[] =>
    result.histories.get(keyspace)!.diskLosses.map(({ replica }) => replica).sort();
  assertEquals([lostIn("carts"), lostIn("main")], [["r1", "r2"], ["r2"]]);
});
