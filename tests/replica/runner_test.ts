/** Tests of `src/replica/runner.ts`: the order of events, effects and flushes in a turn. @module */
import { assertEquals, assertThrows } from "@std/assert";
import type { Store } from "../../src/ports.ts";
import type { Effect, Event } from "../../src/replica/core/event.ts";
import { type Machine, Runner } from "../../src/replica/runner.ts";

const NOW = { monotonicMs: 0, wallMs: 0 };

/** A runner with a fake store, and a log of everything that it does. */
function runnerWith(
  answer: (event: Event) => readonly Effect[],
): { runner: Runner; lines: string[] } {
  const lines: string[] = [];
  const machine: Machine = {
    step: (_now, event) => {
      lines.push(`step ${event.kind}`);
      return answer(event);
    },
  };
  const store: Store = {
    isCommitting: false,
    apply: (_writes, done) => {
      lines.push("apply");
      done({ kind: "disk_full" });
    },
    flush: () => void lines.push("store flush"),
    tick: () => {},
    compact: () => {},
  };
  const runner = new Runner(machine, store, {
    now: () => NOW,
    send: () => void lines.push("send"),
    reply: () => void lines.push("reply"),
    flush: () => void lines.push("ports flush"),
    wake: () => void lines.push("wake"),
  });
  return { runner, lines };
}

Deno.test("Runner performs all effects of an event before the next event, even if the store answers at once", () => {
  const { runner, lines } = runnerWith((event) =>
    event.kind === "tick"
      ? [
        { kind: "store", ticket: 1, writes: [] },
        { kind: "send", envelope: { to: ["r2"], message: { type: "written", round: 1 } } },
      ]
      : []
  );
  runner.feed({ kind: "tick" });
  assertEquals(lines, ["wake", "step tick", "apply", "send", "step stored"]);
});

Deno.test("Runner requests one flush per turn, which sends messages before the disk syncs", () => {
  const { runner, lines } = runnerWith(() => []);
  runner.feed({ kind: "tick" });
  runner.feed({ kind: "tick" });
  runner.flush();
  runner.feed({ kind: "tick" });
  assertEquals(lines, [
    "wake",
    "step tick",
    "step tick",
    "step turn",
    "ports flush",
    "store flush",
    "wake",
    "step tick",
  ]);
});

Deno.test("A paused runner queues events, and handles them in their order when it resumes", () => {
  const { runner, lines } = runnerWith(() => []);
  runner.pause();
  runner.feed({ kind: "link", peer: "r2", state: "heard" });
  runner.feed({ kind: "messages", from: "r2", messages: [] });
  assertEquals(lines, ["wake"]);
  assertThrows(() => runner.pause());
  runner.resume();
  assertEquals(lines, ["wake", "step link", "step messages", "step tick"]);
  runner.feed({ kind: "tick" });
  assertEquals(lines.length, 5);
});
