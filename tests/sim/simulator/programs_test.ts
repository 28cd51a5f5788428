/** Tests of simulated programs, and of their connections. @module */
import { assert, assertEquals } from "@std/assert";
import type { AttemptEnd } from "../../../src/client/client.ts";
import { leaderProbe } from "../../../src/client/library/keyspaces.ts";
import { parseScenario, scenarioDocument } from "../../../src/sim/scenario/document.ts";
import { OpenCall } from "../../../src/sim/programs/open_call.ts";
import { outageOf } from "../../../src/sim/programs/stream.ts";
import { drawScenario } from "../../../src/sim/scenario/draw.ts";
import { NO_FAULT, type Scenario } from "../../../src/sim/scenario/scenario.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";
import { runScenario } from "../../../src/sim/simulation.ts";
import { BALANCER, SimBalancer } from "../../../src/sim/world/sim_balancer.ts";
import { SimSockets } from "../../../src/sim/world/sim_sockets.ts";

const CLUSTER = { replicas: 3, keyspace: { main: { keys: "text" } } };

function scenarioOf(document: object): Scenario {
  const parsed = parseScenario({ name: "x", cluster: CLUSTER, ...document });
  assert(parsed.ok, parsed.ok ? "" : parsed.failure);
  return parsed.value;
}

/** A running cluster, and the sockets of one application. Its balancer forgets a connection after a second. */
async function connected(): Promise<{
  run: SimRun;
  sockets: SimSockets;
  put(address: string, value: string): void;
  pass(ms: number): Promise<void>;
  ends: string[];
}> {
  const run = new SimRun(scenarioOf({}));
  const { world, replicas, workload: { numbers } } = run;
  const balancer = new SimBalancer(replicas, 1000);
  const sockets = new SimSockets({
    world,
    replicas,
    numbers,
    balancer,
    random: world.draw("x"),
    pausedMs: () => 0,
    receive: (run) => run(),
  });
  const pass = (ms: number): Promise<void> => world.runUntil(world.queue.nowMs + ms);
  const ends: string[] = [];
  const put = (replica: string, value: string): void => {
    const request = { op: "put", key: "k", value, level: "ONE" } as const;
    const attempt = { replica, request, connectByMs: world.queue.nowMs + 100, timeoutMs: 100 };
    world.queue.after(100, () => sockets.expire(attempt));
    sockets.attempt(attempt, (_, end) => ends.push(`${value} ${codeOf(end)}`));
  };
  for (const replica of replicas) replica.start();
  await pass(1500);
  return { run, sockets, put, pass, ends };
}

function codeOf(end: AttemptEnd): string {
  return end.kind !== "answered" ? end.kind : end.result.ok ? "ok" : end.result.failure.code;
}

Deno.test("A paused replica carries out its requests in order when it resumes, also after their timeouts", async () => {
  const { run: { replicas: [r1] }, put, pass, ends } = await connected();
  put("r1", "first");
  await pass(50);
  r1!.pause();
  for (let index = 0; index < 20; index++) put("r1", `v${index}`);
  await pass(1200);
  assertEquals([ends.length, ends.at(-1)], [21, "v19 timeout"]);
  r1!.resume();
  await pass(200);
  assertEquals(r1!.held("main").get("k")?.value, "v19");
});

Deno.test("Only a connection through the balancer can be retired, and its requests still get answers", async () => {
  const { sockets, put, pass, ends } = await connected();
  put("r1", "a");
  put(BALANCER, "b");
  await pass(600);
  const before = sockets.connectionTo(BALANCER);
  put(BALANCER, "c");
  for (const address of ["r1", BALANCER]) sockets.retire(address);
  assertEquals([sockets.dialer.isOpen("r1"), sockets.connectionTo(BALANCER)], [true, undefined]);
  put(BALANCER, "d");
  await pass(50);
  assertEquals(ends.sort(), ["a ok", "b ok", "c ok", "d ok"]);
  assert(sockets.connectionTo(BALANCER)!.replica !== before!.replica);
});

Deno.test("A retired connection serves again while the balancer has no healthy replica", async () => {
  const { run: { replicas }, sockets, put, pass, ends } = await connected();
  put(BALANCER, "a");
  await pass(50);
  const before = sockets.connectionTo(BALANCER)!;
  for (const replica of replicas) if (replica !== before.replica) replica.crash("kill");
  await pass(600);
  sockets.retire(BALANCER);
  put(BALANCER, "b");
  await pass(50);
  assertEquals(ends, ["a ok", "b ok"]);
  sockets.retire(BALANCER);
  assert(sockets.connectionTo(BALANCER) === before, "the next try comes only after a pause");
});

Deno.test("The balancer forgets an idle connection in silence, and a killed replica closes its own", async () => {
  const { run: { replicas }, sockets, put, pass, ends } = await connected();
  put("r3", "a");
  put(BALANCER, "b");
  await pass(1100);
  replicas[2]!.crash("kill");
  put(BALANCER, "c");
  await pass(50);
  assertEquals([sockets.dialer.isOpen("r3"), sockets.dialer.isOpen(BALANCER)], [false, true]);
  await pass(1100);
  assertEquals([ends.at(-1), sockets.dialer.isOpen(BALANCER)], ["c timeout", false]);
});

Deno.test("With library, batches or steers, the calls of a scenario go through the library into the history", async () => {
  const put = { client: 1, op: "put", key: "a", is_concurrent: true };
  const step = [1500, 1600, 1600].map((at_ms, index) => ({ ...put, at_ms, value: `v${index}` }));
  const scenarios = ["library", "batches", "steers"].map((name) =>
    scenarioOf({ step, clients: { [name]: true }, phases: { faults_ms: 2000, calm_ms: 100, reads_ms: 200 } })
  );
  assertEquals(scenarios.slice(1), [scenarios[0], scenarios[0]]);
  const { findings, histories, judgedCounts } = await runScenario(scenarios[0]!);
  assertEquals([findings, judgedCounts.get("write_order")], [[], 1]);
  const puts = histories.get("main")!.operations.filter(({ op }) => op === "put");
  assertEquals(puts.map(({ client, value }) => `${client} ${value}`), [
    "1 v0",
    "1 v1",
    "10001 v2",
    "1 last of 1",
  ]);
});

Deno.test("A backlog under a lock passes in a healthy cluster, and is reported if the cluster fails", async () => {
  const replicas = ["r1", "r2", "r3"];
  const kindsAfter = async (faults: readonly object[]): Promise<string[]> => {
    const { findings } = await runScenario(scenarioOf({
      cluster: { replicas: 3, keyspace: { main: { keys: "text", mode: "strong" } } },
      phases: { faults_ms: 8000, calm_ms: 3000, reads_ms: 0, healthy: true },
      clients: { library: true },
      backlog: [
        {
          at_ms: 2000,
          client: 1,
          keyspace: "main",
          op: "transaction",
          count: 300,
          lease: "lock",
          ttl_ms: 3000,
          busy_ms: 5000,
        },
      ],
      fault: [{ kind: "slow_disk", replicas, first_ms: 200, last_ms: 200, at_ms: 1900 }, ...faults],
    }));
    return findings.filter(({ judge }) => judge === "healthy").map(({ kind }) => kind);
  };
  assertEquals(await kindsAfter([]), []);
  assertEquals(
    await kindsAfter([{ kind: "pause", at_ms: 4500, for_ms: 3400, replicas }]),
    ["lease_lost"],
  );
});

Deno.test("About one seed in eight has a healthy cluster with backlogs, and others have a busy program", () => {
  const drawn = Array.from({ length: 80 }, (_, seed) => drawScenario(seed));
  const healthy = drawn.filter(({ phases, clients, changes }) =>
    phases.healthy && clients.library && changes.length === 0
  );
  assert(healthy.length >= 5 && healthy.length <= 15, `${healthy.length} of 80`);
  for (const scenario of healthy) {
    assert(
      scenario.backlogs?.length && scenario.faults.every(({ kind }) => ["slow_disk", "clock"].includes(kind)),
    );
    assertEquals(parseScenario(scenarioDocument(scenario)), { ok: true, value: scenario });
  }
  assert(drawn.some(({ steps }) => steps.some(({ busyMs }) => busyMs)));
});

Deno.test("Some seeds move keys in a healthy cluster", () => {
  const drawn = Array.from({ length: 40 }, (_, seed) => drawScenario(seed));
  const scenario = drawn.find(({ phases, faults }) =>
    phases.healthy && faults.some(({ kind }) => kind === "move")
  );
  assert(scenario !== undefined);
  assertEquals(parseScenario(scenarioDocument(scenario)), { ok: true, value: scenario });
});

Deno.test("Gets at ONE are soon prompt again when a majority freezes, also with the client's coordinator", async () => {
  const stream = { at_ms: 2500, client: 1, keyspace: "main", every_ms: 400 };
  for (const replicas of [["r1", "r2"], ["r2", "r3"]]) {
    const { findings } = await runScenario(scenarioOf({
      cluster: { replicas: 3, keyspace: { main: { keys: "text", mode: "strong" } } },
      phases: { faults_ms: 12_000, calm_ms: 0, reads_ms: 0 },
      clients: { library: true, default_limits: true },
      stream: [{ ...stream, op: "put", level: "LINEARIZABLE" }, { ...stream, op: "get", level: "ONE" }],
      fault: [{ kind: "pause", at_ms: 3500, replicas }],
    }));
    assertEquals(findings.filter(({ judge }) => judge === "outage"), []);
  }
});

Deno.test("Some seeds have a lasting outage with streams, which allow no fault that ends", () => {
  const drawn = Array.from({ length: 40 }, (_, seed) => drawScenario(seed)).filter(({ streams }) => streams);
  assert(drawn.length >= 2 && drawn.length <= 5, `${drawn.length} of 40`);
  for (const scenario of drawn) {
    assertEquals(parseScenario(scenarioDocument(scenario)), { ok: true, value: scenario });
    const faults = scenario.faults.map((fault) => ({ ...fault, forMs: 1000 }));
    assert(!parseScenario(scenarioDocument({ ...scenario, faults })).ok);
  }
});

Deno.test("Some seeds have backlogs of updates, and some freeze in an outage with another request_timeout_ms", () => {
  const aimed = (load: "backlogs" | "fail_fast"): Scenario[] =>
    Array.from({ length: 12 }, (_, seed) => drawScenario(seed, { load }));
  const updating = aimed("backlogs").filter(({ backlogs }) => backlogs![0]!.op === "update");
  const freezing = aimed("fail_fast").filter(({ streams }) => streams![0]!.freezeMs);
  assert(updating.length > 0);
  assert(new Set(freezing.map(({ cluster }) => cluster.settings["request_timeout_ms"])).size >= 3);
  for (const scenario of [...updating, ...freezing]) {
    assertEquals(parseScenario(scenarioDocument(scenario)), { ok: true, value: scenario });
  }
});

Deno.test("A backlog of updates outlasts a freeze of its program with the default limit, but not with timeout_ms", async () => {
  const kindsWith = async (clients: object): Promise<string[]> => {
    const { findings } = await runScenario(scenarioOf({
      cluster: { replicas: 3, keyspace: { main: { keys: "text", mode: "strong" } } },
      phases: { faults_ms: 10_000, calm_ms: 0, reads_ms: 0, healthy: true },
      clients: { library: true, ...clients },
      backlog: [{
        at_ms: 2000,
        client: 1,
        keyspace: "main",
        op: "update",
        count: 40,
        keys: 10,
        freeze_ms: 6000,
      }],
    }));
    return findings.filter(({ judge }) => judge === "healthy").map(({ kind }) => kind);
  };
  assertEquals(await kindsWith({ default_limits: true }), []);
  assertEquals(await kindsWith({ timeout_ms: 1000 }), ["failed"]);
});

Deno.test("A backlog of updates of one key may take longer than timeout_ms in all", async () => {
  const { findings } = await runScenario(scenarioOf({
    cluster: { replicas: 3, keyspace: { main: { keys: "text", mode: "strong" } } },
    phases: { faults_ms: 8000, calm_ms: 0, reads_ms: 0, healthy: true },
    clients: { library: true, timeout_ms: 1000 },
    backlog: [{ at_ms: 2000, client: 1, keyspace: "main", op: "update", count: 20 }],
    fault: [{ kind: "slow_disk", replicas: ["r1", "r2", "r3"], first_ms: 100, last_ms: 100, at_ms: 1900 }],
  }));
  assertEquals(findings.filter(({ judge }) => judge === "healthy"), []);
});

Deno.test("A stream with fail_fast is refused under a raised request_timeout_ms, and tried again after a freeze", async () => {
  const stream = {
    at_ms: 2500,
    client: 1,
    keyspace: "main",
    op: "put",
    level: "LINEARIZABLE",
    every_ms: 400,
  };
  const { findings } = await runScenario(scenarioOf({
    cluster: {
      replicas: 3,
      keyspace: { main: { keys: "text", mode: "strong" } },
      settings: { request_timeout_ms: 5000 },
    },
    phases: { faults_ms: 23_000, calm_ms: 8000, reads_ms: 0 },
    clients: { library: true, default_limits: true, fail_fast: true },
    stream: [{ ...stream, freeze_from_ms: 22_000, freeze_ms: 7000 }],
    fault: [{ kind: "kill", at_ms: 3500, replicas: ["r1", "r2"] }],
  }));
  assertEquals(findings.filter(({ judge }) => judge === "outage"), []);
});

Deno.test("Nearly half of the seeds use the library, some of them behind a balancer", () => {
  const drawn = Array.from({ length: 40 }, (_, seed) => drawScenario(seed).clients);
  const count = drawn.filter(({ library }) => library).length;
  assert(count >= 14 && count <= 23, `${count} of 40`);
  assert(drawn.some(({ balancer }) => balancer));
});

Deno.test("Programs that count with update and then drain lose no count while replicas freeze", async () => {
  const { findings } = await runScenario(scenarioOf({
    cluster: { replicas: 3, keyspace: { counters: { keys: "text", mode: "strong" } } },
    phases: { faults_ms: 8000, calm_ms: 5000 },
    clients: { library: true, counters: true },
    fault: [{ kind: "pause", at_ms: 4000, for_ms: 1500, replicas: ["r1", "r2"] }],
  }));
  assertEquals(findings.filter(({ kind }) => kind !== "proves_nothing"), []);
});

Deno.test("A replica that is cut off again and again leaves an outage with two sides", () => {
  const cut = { ...NO_FAULT, kind: "partition", replicas: ["r1"] } as const;
  const scenario = { ...drawScenario(1, { lasting: "partition" }), faults: Array(30).fill(cut) };
  assertEquals(outageOf(scenario).sides.length, 2);
});

Deno.test("A write counts as released when a probe waits for the leader in its place, and by no other read", () => {
  const put = new OpenCall({ op: "put", keyspace: "main", key: "a", value: "1" });
  put.onRelease(1, { op: "get", keyspace: "main", key: "a" });
  put.onRelease(2, leaderProbe("main", "b"));
  assertEquals(put.observed.releasedMs, Infinity);
  put.onRelease(3, leaderProbe("main", "a"));
  assertEquals(put.observed.releasedMs, 3);
});

Deno.test("A watch may be refused if its keyspace was created anew with another kind of keys", async () => {
  const cases = [
    { before: "byte", key: 134, after: { keys: "text", mode: "strong" } },
    { before: "text", key: "a", after: { keys: "byte", mode: "strong" } },
    { before: "text", key: "300", after: { keys: "byte", mode: "strong" } },
  ];
  for (const { before, key, after } of cases) {
    const scenario = scenarioOf({
      cluster: { replicas: 3, keyspace: { ...CLUSTER.keyspace, added: { keys: before, mode: "strong" } } },
      phases: { faults_ms: 7000, calm_ms: 1000, reads_ms: 0 },
      clients: { library: true },
      change: [{ keyspace: { added: false }, purge: ["added"] }, { keyspace: { added: after } }],
      fault: [{ kind: "move", at_ms: 2000, change: 1 }, { kind: "move", at_ms: 4500, change: 2 }],
      step: [{ at_ms: 1500, client: 1, op: "put", keyspace: "main", key: "a", value: "v" }],
    });
    const watch = { ...scenario.steps[0]!, op: "get", keyspace: "added", key, watchMs: 500 } as const;
    const steps = [...scenario.steps, { ...watch, atMs: 6000 }];
    const { findings, warnings } = await runScenario({ ...scenario, steps });
    const name = `${key} in ${JSON.stringify(after)}`;
    assertEquals(findings, [], name);
    assert(warnings.some((warning) => warning.includes("at 6000 ms was invalid")), `${name}: ${warnings}`);
  }
});
