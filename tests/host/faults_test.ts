/** Tests of `src/host/faults.ts` with simulated time and random numbers. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { Faults } from "../../src/host/faults.ts";
import { FAULT_MS_DEFAULT, FAULTS_MAX } from "../../src/protocol/limits.ts";
import { isSilent } from "../../src/transport/connection/obstruction.ts";

/** The faults of r1 in a cluster of three. */
class Stage {
  nowMs = 1000;
  drawn = 0;
  changeCount = 0;
  #timers: { readonly atMs: number; readonly wake: () => void }[] = [];
  readonly faults = new Faults({
    selfId: "r1",
    memberIds: ["r1", "r2", "r3"],
    nowMs: () => this.nowMs,
    after: (delayMs, wake) => {
      const timer = { atMs: this.nowMs + delayMs, wake };
      this.#timers.push(timer);
      return () => {
        this.#timers = this.#timers.filter((other) => other !== timer);
      };
    },
    draw: () => this.drawn,
    onChange: () => {
      this.changeCount++;
    },
  });

  get timerCount(): number {
    return this.#timers.length;
  }

  pass(passMs: number): void {
    this.nowMs += passMs;
    const due = this.#timers.filter(({ atMs }) => atMs <= this.nowMs);
    this.#timers = this.#timers.filter((timer) => !due.includes(timer));
    for (const { wake } of due) wake();
  }
}

Deno.test("a replica without faults has no obstacles and no timer", () => {
  const { faults, timerCount } = new Stage();
  assertEquals(faults.obstacleTo("r2"), undefined);
  assert(!faults.isPaused);
  assertEquals(faults.skewMs, 0);
  assertEquals(faults.list(), []);
  assertEquals(timerCount, 0);
});

Deno.test("each fault ends at its own time, and reports the time left", () => {
  const stage = new Stage();
  const { faults } = stage;
  faults.set({ kind: "skew", skew_ms: -5000 }, 300);
  stage.pass(100);
  faults.set({ kind: "pause" }, 100);
  assertEquals(faults.list(), [
    { kind: "skew", skew_ms: -5000, left_ms: 200 },
    { kind: "pause", left_ms: 100 },
  ]);
  const steps = [
    { name: "both have begun", passMs: 0, isPaused: true, skewMs: -5000 },
    { name: "the last millisecond of the pause", passMs: 99, isPaused: true, skewMs: -5000 },
    // The pause began later than the skew, but ends first.
    { name: "the end of the pause", passMs: 1, isPaused: false, skewMs: -5000 },
    { name: "the end of the skew", passMs: 100, isPaused: false, skewMs: 0 },
  ];
  for (const { name, passMs, ...expected } of steps) {
    stage.pass(passMs);
    assertEquals({ isPaused: faults.isPaused, skewMs: faults.skewMs }, expected, name);
  }
  assertEquals(faults.list(), []);
  assertEquals(stage.timerCount, 0, "no timer is left");
  assertEquals(stage.changeCount, 4, "each fault was reported when it began and when it ended");
});

Deno.test("several cuts can be active, and any other fault replaces one of the same kind", () => {
  const { faults } = new Stage();
  faults.set({ kind: "cut", peers: ["r2"], way: "to" }, 100);
  faults.set({ kind: "cut", peers: ["r2", "r3"], way: "from" }, 100);
  faults.set({ kind: "delay", delay_ms: 50 }, 100);
  faults.set({ kind: "delay", delay_ms: 70 }, 100);
  faults.set({ kind: "cut", peers: ["r2"], way: "to" }, 500);
  assertEquals(faults.list().map(({ kind, left_ms }) => `${kind} ${left_ms}`), [
    "cut 100",
    "delay 100",
    "cut 500",
  ]);
  // The second delay has replaced the first on both links.
  const cases = [
    { name: "two cuts add up", peer: "r2", expected: { cutsIn: true, cutsOut: true, delayMs: 70 } },
    { name: "only one cut names r3", peer: "r3", expected: { cutsIn: true, cutsOut: false, delayMs: 70 } },
  ];
  for (const { name, peer, expected } of cases) {
    const obstacle = faults.obstacleTo(peer)!;
    const { cutsIn, cutsOut, delayMs } = obstacle;
    assertEquals({ cutsIn, cutsOut, delayMs }, expected, name);
    assert(isSilent(obstacle), `the link to ${peer} is silent`);
  }
});

Deno.test("a clock skew does not affect links, but a pause and a loss of messages do", () => {
  const stage = new Stage();
  const { faults } = stage;
  faults.set({ kind: "skew", skew_ms: 1 }, 100);
  assertEquals(faults.obstacleTo("r2"), undefined);
  faults.set({ kind: "drop", percent: 20 }, 100);
  const obstacle = faults.obstacleTo("r2")!;
  // For each message a number from 0 to 1 is drawn, and the lowest 20 % lose it.
  const cases = [
    { name: "the lowest number", drawn: 0, isLost: true },
    { name: "just below 20 %", drawn: 0.19, isLost: true },
    { name: "exactly 20 %", drawn: 0.2, isLost: false },
    { name: "a high number", drawn: 0.99, isLost: false },
  ];
  for (const { name, drawn, isLost } of cases) {
    stage.drawn = drawn;
    assertEquals(obstacle.isLost!(), isLost, name);
  }
  assert(!isSilent(obstacle), "most messages still pass");
  faults.set({ kind: "pause" }, 100);
  assert(faults.obstacleTo("r3")!.holds, "messages wait until the pause ends");
});

Deno.test("heal ends all faults at once", () => {
  const stage = new Stage();
  stage.faults.answer({ op: "fault", action: "set", fault: { kind: "pause" } });
  assertEquals(stage.faults.list(), [{ kind: "pause", left_ms: FAULT_MS_DEFAULT }]);
  const healed = stage.faults.answer({ op: "fault", action: "heal" });
  assertEquals(healed, { ok: true, value: { kind: "faults", replica: "r1", faults: [] } });
  assert(!stage.faults.isPaused);
  assertEquals(stage.timerCount, 0, "the timer of the pause is cancelled");
  assertEquals(stage.changeCount, 2, "the pause and the healing were both reported");
});

Deno.test("a cut from an unknown replica or from itself, and a fault beyond the limit, are refused with what to do", () => {
  const { faults } = new Stage();
  for (const peer of ["r1", "r9"]) {
    const refusal = faults.set({ kind: "cut", peers: ["r2", peer], way: "both" }, 100);
    assertEquals(refusal?.code, "malformed_request", `a cut from ${peer}`);
    assertEquals(refusal?.message, `"${peer}" is not a peer of r1; peers: r2, r3`);
  }
  // An equal cut would replace the earlier one, so each cut has another way or a longer list of peers.
  const ways = ["both", "to", "from"] as const;
  for (let count = 0; count < FAULTS_MAX; count++) {
    const peers = new Array<string>(1 + Math.floor(count / 3)).fill("r2");
    assertEquals(faults.set({ kind: "cut", peers, way: ways[count % 3]! }, 100), undefined);
  }
  const refusal = faults.set({ kind: "pause" }, 100);
  assertEquals(refusal?.code, "overloaded");
  assertStringIncludes(refusal!.message, "heal them first");
  assertEquals(faults.list().length, FAULTS_MAX);
});
