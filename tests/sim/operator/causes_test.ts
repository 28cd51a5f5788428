/** The causes that `status` names for each kind of fault, alone and in pairs. `QUARTET_CAUSE_PAIRS=1` tries all pairs. @module */
import { reworded, verdictOf } from "../../harness/reworded.ts";
import { assert, assertEquals, assertMatch } from "@std/assert";
import { fail, ok } from "../../../src/base/failure.ts";
import { parseFaultPlan } from "../../../src/cli/verbs/fault_words.ts";
import { Faults } from "../../../src/host/faults.ts";
import type { Fault as InjectedFault } from "../../../src/protocol/fault.ts";
import { visibleStatus } from "../../../src/protocol/rights.ts";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { type Fault, NO_FAULT } from "../../../src/sim/scenario/scenario.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";
import { type Health, healthIn } from "../../../src/view/health.ts";
import type { StatusView } from "../../../src/view/statuses.ts";

const IDS = ["r1", "r2", "r3", "r4", "r5"];

/** A simulated cluster under load. The simulator has no `fault` verb, so `inject` breaks its network in the same way. */
class Cluster {
  readonly #run: SimRun;
  readonly #faults = new Map<string, Faults>();
  #stepCount = 0;
  storedCount = 0;

  constructor(seed: number, replicas = IDS.length) {
    const keyspace = { main: {}, ledger: { mode: "strong" } };
    const scenario = parseScenario({ name: "causes", seed, cluster: { replicas, keyspace } });
    assert(scenario.ok);
    this.#run = new SimRun(scenario.value);
    for (const replica of this.#run.replicas) {
      replica.start();
      const clock = { nowMs: () => this.#run.world.queue.nowMs, after: () => () => {} };
      const options = { selfId: replica.id, memberIds: IDS, draw: () => 0, onChange: () => {}, ...clock };
      this.#faults.set(replica.id, new Faults(options));
    }
  }

  strike(kind: Fault["kind"], replicas: readonly string[], more: Partial<Fault> = {}): void {
    this.#run.nemesis.strike({ ...NO_FAULT, kind, replicas, ...more });
  }

  inject(command: string): void {
    const [kind, ...words] = command.split(" ");
    const plan = parseFaultPlan(kind as Parameters<typeof parseFaultPlan>[0], words);
    for (const [id, fault] of plan(this.#ids)) {
      this.#faults.get(id)!.set(fault, 120_000);
      this.#imitate(id, fault);
    }
  }

  #imitate(id: string, fault: InjectedFault): void {
    if (fault.kind === "pause") return this.strike("pause", [id]);
    if (fault.kind === "skew") return this.strike("clock", [id], { skewMs: fault.skew_ms });
    if (fault.kind === "delay") return this.slow(id, fault.delay_ms);
    // The simulated network cannot lose a share of the messages of one replica.
    if (fault.kind === "drop") return fault.percent === 100 ? this.strike("partition", [id]) : undefined;
    if (fault.way !== "from") this.strike("one_way", [id], { peers: fault.peers });
    if (fault.way !== "to") this.strike("one_way", fault.peers, { peers: [id] });
  }

  slow(id: string, delayMs: number): void {
    this.strike("slow_link", [id], { delayMs });
    this.strike("slow_link", this.#ids.filter((other) => other !== id), { peers: [id], delayMs });
  }

  heal(): void {
    this.#run.nemesis.heal();
    this.strike("clock", this.#ids, { skewMs: 0 });
    for (const faults of this.#faults.values()) faults.heal();
  }

  /** Lets time pass, with a write every 300 ms. */
  async pass(ms: number): Promise<void> {
    const { world } = this.#run;
    for (let passedMs = 0; passedMs < ms; passedMs += 100) {
      if (this.#stepCount++ % 3 === 0) this.#write(Math.ceil(this.#stepCount / 3));
      await world.runUntil(world.queue.nowMs + 100);
    }
  }

  #write(client: number): void {
    this.#run.workload.turnTo(client, this.#ids[client % this.#ids.length]!, { stays: true });
    const keyspace = client % 2 === 0 ? "main" : "ledger";
    this.#run.workload.send(client, { op: "put", keyspace, key: client, value: "v" }, (result) => {
      if (result.ok) this.storedCount++;
    });
  }

  get #ids(): string[] {
    return this.#run.replicas.map(({ id }) => id);
  }

  get views(): StatusView[] {
    return this.#run.replicas.map(({ id, isUp, isPaused, status }) => {
      const replica = { id, host: "", port: 0 };
      const faults = isUp ? this.#faults.get(id)!.list() : undefined;
      const healed_ms_ago = this.#faults.get(id)!.healedMsAgo;
      if (isUp && !isPaused) return { replica, result: ok({ ...status!, faults, healed_ms_ago }) };
      return { replica, result: fail({ code: "timeout", message: "no answer" }), faults };
    });
  }

  get health(): Health {
    return healthIn(this.views);
  }
}

/** A fault that strikes `a`, or its link to `b`, and the start of the text of its cause. */
interface Case {
  readonly name: string;
  readonly strike: (cluster: Cluster, a: string, b: string) => void;
  readonly text: string;
}

const injected = (command: string, text: string): Case => ({
  name: `fault ${command}`,
  strike: (cluster, a, b) => cluster.inject(command.replace("A", a).replace("B", b)),
  text: `${text} by an injected fault, for another 1 min \\d+ s$`,
});

const real = (kind: Fault["kind"], text: string, more: Partial<Fault> = {}): Case => ({
  name: kind,
  strike: (cluster, a) => cluster.strike(kind, [a], more),
  text,
});

const onLink = (kind: Fault["kind"], text: string, more: Partial<Fault> = {}): Case => ({
  name: `${kind} of a link`,
  strike: (cluster, a, b) => cluster.strike(kind, [a], { ...more, peers: [b] }),
  text,
});

const CASES: readonly Case[] = [
  injected("partition A B", "the link between A and B is cut"),
  real("kill", "A does not answer"),
  injected("isolate A", "A is cut off from .*"),
  injected("one-way A B", "messages from A to B are dropped"),
  onLink("partition", "the link between A and B is down"),
  injected("pause A", "A is paused"),
  real("slow_disk", "A: much slower .* a write takes", { firstMs: 300, lastMs: 300 }),
  real("clock", "A: the clock of A is 2 min 0 s ahead", { skewMs: 120_000 }),
  injected("delay A 150ms", "messages to and from A are delayed 150 ms"),
  onLink("one_way", "the link between A and B is down"),
  injected("drop A 100%", "100 % of the messages to and from A are dropped"),
  real("full_disk", "A: the disk is full"),
  injected("skew A +2m", "the clock of A is set 2 min 0 s ahead"),
  real("partition", "A is cut off from .*, although"),
  injected("drop A 5%", "5 % of the messages to and from A are dropped"),
  onLink("slow_link", "the link between A and B is slow", { delayMs: 300 }),
  injected("skew A -2m", "the clock of A is set 2 min 0 s back"),
  real("pause", "A does not answer"),
  { name: "slow network", strike: (cluster, a) => cluster.slow(a, 150), text: "A: much slower" },
  real("power", "A does not answer"),
];

async function started(seed: number, replicas?: number): Promise<Cluster> {
  const cluster = new Cluster(seed, replicas);
  await cluster.pass(2000);
  assertEquals(cluster.health.summary.split(":")[0], "healthy");
  assert(cluster.storedCount > 0);
  return cluster;
}

async function check(cases: readonly Case[], seed: number): Promise<void> {
  const cluster = await started(seed, 2 * cases.length + 1);
  const patterns: RegExp[] = [];
  for (const [at, { strike, text }] of cases.entries()) {
    const [a, b] = IDS.slice(2 * at) as [string, string];
    patterns.push(new RegExp(`^${text.replaceAll("A", a).replaceAll("B", b)}`));
    strike(cluster, a, b);
    await cluster.pass(600);
  }
  await cluster.pass(7000);
  const { causes, problems, summary } = cluster.health;
  const shown = `${cases.map(({ name }) => name).join(" and ")}: ${JSON.stringify(causes, undefined, 1)}`;
  assertEquals(causes.length, cases.length, shown);
  assertMatch(summary, new RegExp(`; ${cases.length} `));
  for (const pattern of patterns) assert(causes.some(({ text }) => pattern.test(text)), shown);
  const effects = causes.flatMap((cause) => cause.effects);
  assertEquals(effects, [...new Set(effects)], shown);
  for (const text of problems.filter((text) => text.includes(" serve "))) {
    assert(effects.includes(text), shown);
  }
  if (cases.every(({ name }) => name.startsWith("fault"))) {
    assertEquals(problems.filter((text) => /check |restart|timedatectl/.test(text)), [], shown);
    for (const { remedy } of causes) assertMatch(remedy!, /fault heal/);
  }
  assertEquals(verdictOf(reworded(cluster.views)), verdictOf(cluster.views), shown);
  assert((cluster.health.impact ?? []).length <= 2, shown);
  cluster.heal();
  for (let i = 0; i < 60 && cluster.health.causes.length > 0; i++) {
    if (cases.every(({ name }) => name.startsWith("fault"))) {
      const { causes, problems } = cluster.health;
      const advice = JSON.stringify([causes, problems]);
      assert(!advice.includes("check the network"), advice);
    }
    await cluster.pass(500);
  }
  assertEquals(cluster.health.causes, [], shown);
}

for (const [index, first] of CASES.entries()) {
  Deno.test(`causes: ${first.name} is one cause, and none after healing`, async () => {
    await check([first], index);
    const next = index % 5 === 0 ? CASES.slice(index + 1, index + 2) : [];
    const others = Deno.env.get("QUARTET_CAUSE_PAIRS") ? CASES.slice(index) : next;
    for (const second of others) await check([first, second], index);
  });
}

async function textsAfter(
  strike: (cluster: Cluster) => Promise<void> | void,
  replicas?: number,
): Promise<string[]> {
  const cluster = await started(1, replicas);
  await strike(cluster);
  await cluster.pass(7000);
  return cluster.health.causes.map(({ text }) => text.replace(/, for another.*/, ""));
}

Deno.test("causes: a fault on one link does not explain another link of the same replica", async () => {
  const cluster = await started(1);
  cluster.inject("partition r1 r2");
  cluster.inject("delay r3 1ms");
  cluster.strike("partition", ["r1"], { peers: ["r3"] });
  await cluster.pass(7000);
  const { causes, problems } = cluster.health;
  assertEquals(causes.map(({ kind, replicas }) => `${kind} ${replicas}`), [
    "injected r1,r2",
    "injected r3",
    "cut r1,r3",
  ]);
  assertMatch(problems.find((text) => text.startsWith("r1 cannot reach r2"))!, /fault heal/);
  assertMatch(problems.find((text) => text.startsWith("r1 cannot reach r3"))!, /check the network/);
});

Deno.test("causes: an isolated replica that dies is dead, and its fault is still one cause", async () => {
  const texts = await textsAfter((cluster) => {
    cluster.inject("partition r2 r1,r3");
    cluster.strike("kill", ["r2"]);
  }, 3);
  assertEquals(texts, ["r2 does not answer", "r2 is cut off from r1 and r3 by an injected fault"]);
});

Deno.test("causes: each fault command is one cause, however many replicas it names", async () => {
  const texts = await textsAfter(async (cluster) => {
    for (const command of ["partition r1,r2 r3,r4,r5", "isolate r1", "isolate r2", "skew r3,r4,r5 +10s"]) {
      cluster.inject(command);
      await cluster.pass(1000);
    }
  });
  assertEquals(texts, [
    "the clocks of r3, r4 and r5 are set 10.0 s ahead by an injected fault",
    "r2 is cut off from r1, r3, r4 and r5 by an injected fault",
    "r1 is cut off from r2, r3, r4 and r5 by an injected fault",
    "r1 and r2 are cut off from r3, r4 and r5 by an injected fault",
  ]);
});

Deno.test("causes: two replicas that blame their own clocks are one cause", async () => {
  const texts = await textsAfter((cluster) => cluster.strike("clock", ["r2"], { skewMs: 10_000 }), 2);
  assertEquals(texts.length, 1, texts.join("\n"));
});

/** Faults whose cause changes or ends by itself, with a kind that must appear. */
const PASSING: readonly (readonly [Fault["kind"], Partial<Fault>, string])[] = [
  ["kill", { forMs: 1500 }, "starting"],
  ["wipe", { forMs: 500 }, "recovering"],
  ["rot", { forMs: 500, seed: 3 }, "down"],
  ["failed_sync", {}, "down"],
];

for (const [kind, more, expected] of PASSING) {
  Deno.test(`causes: from ${kind} until the recovery, the only cause is that replica`, async () => {
    const cluster = await started(3, 3);
    await cluster.pass(1500);
    cluster.strike(kind, ["r1"], more);
    const seen = new Set<string>();
    for (let i = 0; i < 60; i++) {
      await cluster.pass(100);
      const { causes } = cluster.health;
      assert(
        causes.length <= 1 && causes.every(({ replicas }) => replicas.join() === "r1"),
        JSON.stringify(causes),
      );
      for (const { kind } of causes) seen.add(kind);
    }
    assert(seen.has(expected), [...seen].join());
    assertEquals(cluster.health.causes, []);
  });
}

Deno.test("causes: damage and unknown warnings are causes of their own, and damage comes first", async () => {
  const cluster = await started(1, 3);
  cluster.inject("isolate r2");
  await cluster.pass(3000);
  const warnings = ["of_a_later_version", "keys_lost", "copies_differ:ledger"].map((name) => ({
    name,
    kind: name.split(":")[0]!,
    text: name,
  }));
  const views = cluster.views.map((view, at) =>
    at === 1 && view.result.ok ? { ...view, result: ok({ ...view.result.value, warnings }) } : view
  );
  assertEquals(healthIn(views).causes.map(({ kind }) => kind), [
    "keys_lost",
    "copies_differ",
    "injected",
    "of_a_later_version",
  ]);
});

Deno.test("causes: a warning about the cluster is one cause, however many replicas give it", async () => {
  const warnings = [{ name: "restore", text: "the restore of main is incomplete" }];
  const views = (await started(1, 3)).views.map((view) =>
    view.result.ok ? { ...view, result: ok({ ...view.result.value, warnings }) } : view
  );
  assertEquals(healthIn(views).causes.map(({ replicas }) => replicas), [["r1", "r2", "r3"]]);
});

Deno.test("causes: a token without monitor learns of no fault", async () => {
  const cluster = await started(1, 3);
  cluster.inject("isolate r2");
  await cluster.pass(3000);
  const views = cluster.views.map(({ replica, result }): StatusView => {
    assert(result.ok);
    return { replica, result: ok(visibleStatus(undefined, result.value)), isLimited: true };
  });
  assertEquals(healthIn(views).causes.map(({ kind }) => kind), ["cut", "limited"]);
});
