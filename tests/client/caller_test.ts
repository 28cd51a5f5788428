/** The deadlines of a caller whose watch waits. @module */
import { assert, assertEquals } from "@std/assert";
import { Caller, type CallerLink } from "../../src/client/caller.ts";
import type { AttemptEnd } from "../../src/client/client.ts";
import type { Clock } from "../../src/client/clock.ts";
import { EventQueue } from "../../src/sim/world/event_queue.ts";

/** A caller with a limit of 1 s. It has a connection to r1, which never answers, and r2 never accepts one. */
class Stage {
  readonly queue = new EventQueue();
  tickCount = 0;
  wakeCount = 0;
  endedMs: number | undefined;
  endAttempt: (nowMs: number, end: AttemptEnd) => void = () => {};
  dialled: string[] = [];

  readonly caller: Caller;

  constructor({ waitMs = 10_000, timeoutMs = 1000 } = {}) {
    const { queue } = this;
    const clock: Clock = {
      nowMs: () => queue.nowMs,
      wallMs: () => queue.nowMs,
      uniqueName: () => "caller",
      processName: () => ({ host: "caller", pid: 1 }),
      after: (ms, run) => {
        let isCancelled = false;
        queue.after(ms, () => {
          if (isCancelled) return;
          this.wakeCount++;
          run();
        });
        return () => isCancelled = true;
      },
    };
    const link: CallerLink = {
      attempt: (_attempt, done) => this.endAttempt = done,
      dialer: {
        isOpen: (replica) => replica === "r1",
        open: (address) => (this.dialled.push(address), { address, hasHello: false, cancel(): void {} }),
      },
      onLost(): void {},
      learn(): void {},
      close(): void {},
      another: () => link,
    };
    const replicas = ["r1", "r2", "r3"].map((id) => ({ id, host: id, port: 1 }));
    const caller = new Caller({ link, clock, replicas, areAllMembers: true, timeoutMs });
    this.caller = caller;
    const onTick = caller.onTick.bind(caller);
    caller.onTick = (...times) => (this.tickCount++, onTick(...times));
    caller.send({ op: "watch", wait_ms: waitMs }, {}, () => this.endedMs = queue.nowMs);
  }

  runUntil(ms: number): void {
    while (this.queue.runNext(ms));
    this.queue.passTo(ms);
  }
}

Deno.test("A watch is not checked while it waits, and still times out on time", () => {
  const stage = new Stage();
  stage.runUntil(9000);
  assertEquals(stage.tickCount, 1);
  stage.runUntil(20_000);
  assert(stage.endedMs! >= 11_000 && stage.endedMs! <= 11_020, `it ended at ${stage.endedMs} ms`);
});

Deno.test("A waiting watch that must dial gives each replica only its share of the time", () => {
  const stage = new Stage();
  stage.runUntil(2000);
  stage.endAttempt(2000, { kind: "unreachable", reason: "the connection broke" });
  stage.runUntil(5100);
  assertEquals(stage.dialled, ["r2", "r3"]);
});

Deno.test("A waiting watch wakes its program twice a second", () => {
  const stage = new Stage();
  stage.runUntil(9000);
  assert(stage.wakeCount <= 19, `${stage.wakeCount} timers have run`);
});

Deno.test("A watch with a short time limit times out within a tick, wherever its wait ends", () => {
  for (let waitMs = 1000; waitMs < 1600; waitMs += 7) {
    const stage = new Stage({ waitMs, timeoutMs: 10 });
    stage.runUntil(3000);
    const lateMs = stage.endedMs! - waitMs - 10;
    assert(lateMs >= 0 && lateMs <= 20, `a wait of ${waitMs} ms ended ${lateMs} ms late`);
  }
});

Deno.test("A request beside a waiting watch times out within a tick", () => {
  const stage = new Stage();
  stage.runUntil(2100);
  let endedMs = Infinity;
  stage.caller.beside().send({ op: "status" }, { timeoutMs: 50 }, () => endedMs = stage.queue.nowMs);
  stage.runUntil(3000);
  assert(endedMs >= 2150 && endedMs <= 2170, `it ended at ${endedMs} ms`);
});
