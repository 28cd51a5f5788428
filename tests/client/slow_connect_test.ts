/** Slow connections and a busy client in `src/client/client.ts` and `caller.ts`, with a simulated clock. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { fail, ok } from "../../src/base/failure.ts";
import { Caller } from "../../src/client/caller.ts";
import type { AttemptEnd, Outcome } from "../../src/client/client.ts";
import { REAL_CLOCK } from "../../src/client/real_clock.ts";
import { type Failure, isDefinite } from "../../src/protocol/failure.ts";

const PUT = { op: "put", key: 7, value: "x" } as const;
const DONE = ok({ kind: "held", replica: "r1", entries: [], more: false } as const);

/** A caller with three replicas and a timeout of a second. The test moves its time, and plays the replicas. */
class Stage {
  nowMs = 0;
  readonly dials = new Map<string, { hasHello: boolean; open(): void }>();
  readonly sentTo: string[] = [];
  readonly #timers = new Set<() => void>();
  #done: ((nowMs: number, end: AttemptEnd) => void) | undefined;

  readonly caller: Caller = new Caller({
    replicas: ["r1", "r2", "r3"].map((id) => ({ id, host: id, port: 1 })),
    areAllMembers: true,
    timeoutMs: 1000,
    clock: {
      ...REAL_CLOCK,
      nowMs: () => this.nowMs,
      after: (_, run) => {
        this.#timers.add(run);
        return () => this.#timers.delete(run);
      },
    },
    link: {
      dialer: {
        isOpen: () => false,
        open: (address, _, done) => {
          const cancel = (): boolean => this.dials.delete(address);
          const dial = { address, hasHello: false, cancel, open: () => cancel() && done(this.nowMs) };
          this.dials.set(address, dial);
          return dial;
        },
      },
      attempt: ({ replica }, done) => {
        this.sentTo.push(replica);
        this.#done = done;
      },
      another: () => {
        throw new Error("not needed");
      },
      onLost: () => {},
      learn: () => {},
      close: () => {},
    },
  });

  /** Ticks until `endMs`, or until the request has ended. A `tickMs` above 20 is a busy machine. */
  runUntil(endMs: number, tickMs = 20): void {
    while (this.nowMs < endMs && this.#timers.size > 0) {
      this.nowMs += tickMs;
      const [run] = this.#timers;
      this.#timers.clear();
      run!();
    }
  }

  answer(result: Outcome["result"]): void {
    this.#done!(this.nowMs, { kind: "answered", result });
  }
}

async function failureOf(outcome: Promise<Outcome>): Promise<Failure> {
  const { result } = await outcome;
  assert(!result.ok);
  return result.failure;
}

Deno.test("A slow connection keeps opening while the next is tried, and a write is sent only once", async () => {
  const stage = new Stage();
  const put = stage.caller.request(PUT);
  stage.runUntil(600);
  assertEquals([...stage.dials.keys()], ["r1", "r2", "r3"]);
  stage.dials.get("r1")!.open();
  stage.dials.get("r2")!.open();
  stage.runUntil(Infinity);
  assertEquals([stage.sentTo, stage.dials.size, stage.nowMs], [["r1"], 0, 1000]);
  assertStringIncludes(
    (await failureOf(put)).message,
    "from r1 within 1000 ms (stopped or paused?); the put may have",
  );
});

Deno.test("If the first replica to connect is out of service, the request goes to the second", async () => {
  const stage = new Stage();
  const put = stage.caller.request(PUT);
  stage.runUntil(300);
  stage.dials.get("r2")!.open();
  stage.dials.get("r1")!.open();
  stage.answer(fail({ code: "unavailable", message: "r2 stops", elsewhere: true }));
  stage.answer(DONE);
  assertEquals([stage.sentTo, await put], [["r2", "r1"], { result: DONE, replica: "r1" }]);
});

Deno.test("A client's own delays do not count against a replica, before its hello or after it", async () => {
  const stage = new Stage();
  const put = stage.caller.request(PUT);
  stage.runUntil(1200, 1200);
  stage.dials.get("r1")!.hasHello = true;
  stage.runUntil(3000, 300);
  assertEquals([...stage.dials.keys()], ["r1"]);
  stage.dials.get("r1")!.open();
  stage.runUntil(3500);
  stage.answer(DONE);
  assertEquals((await put).result, DONE);
});

Deno.test("A busy client gives up on a silent replica as soon as an idle client does", async () => {
  for (const tickMs of [20, 100]) {
    const stage = new Stage();
    const put = stage.caller.ask("r1", PUT);
    stage.runUntil(Infinity, tickMs);
    assertEquals(stage.nowMs, 500);
    assertStringIncludes(
      (await failureOf(put)).message,
      "no answer from r1 within 500 ms (stopped or paused?)",
    );
  }
});

Deno.test("Own delays stretch the timeout of a command at most five times, and never that of the library", async () => {
  const limit = { leftMs: (nowMs: number) => 1000 - nowMs, isElastic: false };
  const cases: [(caller: Caller) => Promise<Outcome>, number, number][] = [
    [(caller) => caller.request(PUT), 20, 1000],
    [(caller) => caller.request(PUT), 500, 5000],
    [(caller) => new Promise((done) => caller.send(PUT, { replica: "r1", limit }, done)), 500, 1000],
  ];
  for (const [begin, tickMs, endMs] of cases) {
    const stage = new Stage();
    const put = begin(stage.caller);
    stage.dials.get("r1")!.hasHello = true;
    stage.runUntil(Infinity, tickMs);
    assertEquals([stage.nowMs, stage.sentTo], [endMs, []]);
    const failure = await failureOf(put);
    assertStringIncludes(failure.message, "r1 answers, but the handshake did not end");
    assert(isDefinite(failure));
  }
});

Deno.test("An answer that arrived while the client was stalled is read before the deadline is checked", async () => {
  const stage = new Stage();
  const put = stage.caller.request(PUT);
  stage.dials.get("r1")!.open();
  stage.runUntil(2000, 2000);
  stage.answer(DONE);
  assertEquals((await put).result, DONE);
});
