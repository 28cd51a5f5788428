/** Tests of the anti-entropy schedule: `src/replica/repair/schedule.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { AntiEntropy, HalfPace, type PassEnd } from "../../../src/replica/repair/schedule.ts";

function pace(
  { keysPerSecond = 1000, draw = () => 0 }: {
    readonly keysPerSecond?: number;
    readonly draw?: () => number;
  } = {},
): AntiEntropy {
  const settings = { antiEntropyIntervalMs: 1000, antiEntropyKeysPerSecond: keysPerSecond };
  return new AntiEntropy({ settings, draw });
}

/** How long after a pass the next one is due. */
function pauseAfter(machine: AntiEntropy, end: PassEnd): number {
  machine.onEnded("r2", { end, differing: 0, beganMs: 0 }, 0);
  for (let ms = 0; ms <= 100_000; ms++) if (machine.duePeer(["r2"], ms) !== undefined) return ms;
  return Infinity;
}

Deno.test("A returned peer is due at once, a dead one never, and the one that has waited longest is first", () => {
  const machine = pace();
  assertEquals(machine.duePeer(["r2", "r3"], 5), undefined);
  machine.onReturned("r3", 5);
  machine.onReturned("r2", 6);
  assertEquals(machine.duePeer(["r2", "r3"], 5), "r3");
  assertEquals(machine.duePeer(["r2", "r3"], 9), "r3");
  assertEquals(machine.duePeer(["r2"], 9), "r2");
  machine.onDied("r3");
  assertEquals(machine.duePeer(["r2", "r3"], 9), "r2");
});

Deno.test("A pass is repeated after the interval, earlier if it failed, and with doubling pauses if it cannot repair everything", () => {
  const machine = pace();
  machine.onReturned("r2", 0);
  assertEquals(pauseAfter(machine, "agreed"), 1000);
  assertEquals(pauseAfter(machine, "failed"), 500);
  assertEquals(pauseAfter(machine, "busy"), 100);
  assertEquals(
    Array.from({ length: 7 }, () => pauseAfter(machine, "unmended")),
    [2000, 4000, 8000, 16_000, 32_000, 32_000, 32_000],
  );
  machine.onReturned("r2", 0);
  assertEquals(pauseAfter(machine, "unmended"), 2000, "a returned peer starts without doublings");
  assertEquals(pauseAfter(machine, "agreed"), 1000, "and so does a pass that repaired everything");
});

Deno.test("Pauses are random and never longer than the interval", () => {
  const machine = pace({ draw: () => 0xffff_ffff });
  machine.onReturned("r2", 0);
  assertEquals(pauseAfter(machine, "agreed"), 901);
  assertEquals(pauseAfter(machine, "busy"), 199);
});

Deno.test("One peer at a time is served, until its pass ends, it dies or it falls silent", () => {
  const machine = pace();
  assert(machine.isFree(0) && machine.admit("r2", 0) && machine.admit("r2", 10));
  assert(!machine.admit("r3", 20) && !machine.isFree(20));
  machine.release("r3");
  assert(!machine.admit("r3", 20), "another peer cannot end it");
  machine.release("r2");
  assert(machine.admit("r3", 20));
  machine.onDied("r3");
  assert(machine.admit("r4", 20));
  assert(!machine.admit("r2", 3019) && machine.admit("r2", 3020), "silence ends it");
});

Deno.test("Keys are sent at the configured rate, whatever the page size", () => {
  const machine = pace();
  let moved = 0;
  for (let ms = 0; ms <= 10_000; ms += 10) {
    if (!machine.mayMove(ms)) continue;
    moved += 700;
    machine.onMoved(700);
  }
  assert(moved >= 10_000 && moved <= 11_400, `${moved} keys in ten seconds at 1000 a second`);
});

Deno.test("A pass at half pace rests after each page for as long as the page took, but at most a second", () => {
  const half = new HalfPace();
  const restAfter = (beganMs: number, tookMs: number): number => {
    assert(half.mayMove(beganMs));
    const movedMs = beganMs + tookMs;
    half.onAnswered(movedMs, { tookMs, tripMs: Infinity });
    let ms = movedMs;
    while (!half.mayMove(ms)) ms++;
    return ms - movedMs;
  };
  assertEquals(
    [restAfter(100, 0), restAfter(200, 30), restAfter(5000, 400), restAfter(9000, 7000)],
    [0, 30, 400, 1000],
  );
});

Deno.test("A pass at half pace counts the time on the wire as rest", () => {
  const half = new HalfPace();
  half.onAnswered(1000, { tookMs: 170, tripMs: 150 });
  assert(half.mayMove(1000));
  // The peer has worked for 250 ms. The longer round trip is that of a heartbeat behind a page.
  half.onAnswered(2000, { tookMs: 400, tripMs: 390 });
  assertEquals([half.mayMove(2099), half.mayMove(2100)], [false, true]);
});

Deno.test("The time of the last agreement is the start of the pass, whichever side started it", () => {
  const machine = pace();
  assertEquals(machine.status("r2", 0), { agreedMsAgo: undefined, differed: undefined });
  machine.onPassed("r2", { differing: 3, isAgreed: true, beganMs: 100 });
  assertEquals(machine.status("r2", 150), { agreedMsAgo: 50, differed: 3 });
  machine.onPassed("r2", { differing: 1, isAgreed: false, beganMs: 200 });
  assertEquals(machine.status("r2", 250), { agreedMsAgo: 150, differed: 1 });
  machine.onEnded("r2", { end: "failed", differing: 9, beganMs: 300 }, 300);
  assertEquals(machine.status("r2", 350), { agreedMsAgo: 250, differed: 1 });
});
