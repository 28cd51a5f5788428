/** Tests of `src/membership/gossip.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { Random } from "../../src/base/random.ts";
import { Gossip } from "../../src/membership/gossip.ts";

const INTERVAL_MS = 250;

function gossipOf(selfId: string, ids: readonly string[], seed = 1): Gossip {
  const random = new Random(seed);
  return new Gossip({
    selfId,
    peerIds: ids.filter((id) => id !== selfId),
    intervalMs: INTERVAL_MS,
    draw: () => random.uint32(),
  });
}

Deno.test("News keeps its age on its way, and the newest wins", () => {
  const [r1, r2, r3] = ["r1", "r2", "r3"].map((id) => gossipOf(id, ["r1", "r2", "r3"]));
  assertEquals(r3!.ageMs("r1", 0), Infinity);
  r2!.hear(r1!.tell(1000, 5000), 1000);
  r3!.hear(r2!.tell(1400, 5400), 1400);
  assertEquals([r3!.ageMs("r1", 1400), r3!.ageMs("r2", 1400), r3!.ageMs("r1", 1500)], [400, 0, 500]);
  r2!.hear(r1!.tell(1600, 5600), 1600);
  const late = r2!.tell(1600, 5600);
  r3!.hear(r1!.tell(1700, 5700), 1700);
  r3!.hear(late, 1800);
  assertEquals(r3!.ageMs("r1", 1800), 100);
});

Deno.test("A member whose clock was set back during a restart continues above its old count", () => {
  const ids = ["r1", "r2"];
  const r2 = gossipOf("r2", ids);
  r2.hear(gossipOf("r1", ids).tell(0, 9000), 0);
  const restarted = gossipOf("r1", ids);
  r2.hear(restarted.tell(3000, 10), 3000);
  assertEquals(r2.ageMs("r1", 3000), 3000);
  restarted.hear(r2.tell(3000, 9000), 3000);
  r2.hear(restarted.tell(3010, 20), 3010);
  assertEquals(r2.ageMs("r1", 3010), 0);
});

Deno.test("However news travels, a dead member never seems to have lived after its death", () => {
  const ids = ["r1", "r2", "r3", "r4", "r5"];
  const steps = fc.array(
    fc.record({ from: fc.nat(4), to: fc.nat(4), wayMs: fc.nat(50), pauseMs: fc.nat(100) }),
    { maxLength: 100 },
  );
  fc.assert(fc.property(steps, fc.nat(50), (walk, lastOfR1) => {
    const members = ids.map((id) => gossipOf(id, ids));
    let nowMs = 0;
    let diedMs = 0;
    let wayMsSum = 0;
    walk.forEach(({ from, to, wayMs, pauseMs }, index) => {
      nowMs += pauseMs;
      const isDead = index > lastOfR1;
      if (!isDead) diedMs = nowMs;
      if (from === to || isDead && (from === 0 || to === 0)) return;
      const lives = members[from]!.tell(nowMs, nowMs);
      nowMs += wayMs;
      if (!isDead) diedMs = nowMs;
      // Ages do not include the time of messages, but each count takes a way only once.
      wayMsSum += wayMs;
      members[to]!.hear(lives, nowMs);
      for (const member of members.slice(1)) {
        const madeMs = nowMs - member.ageMs("r1", nowMs);
        if (madeMs > diedMs + Math.min(wayMsSum, 4 * 50)) {
          throw new Error(`made at ${madeMs}, died at ${diedMs}`);
        }
      }
    });
  }));
});

Deno.test("Each peer has its turn once in a round, two in each interval, and none is made up for after a pause", () => {
  const ids = Array.from({ length: 21 }, (_, index) => `r${index + 1}`);
  fc.assert(fc.property(fc.nat(), (seed) => {
    const gossip = gossipOf("r1", ids, seed);
    const turns: string[] = [];
    for (let nowMs = 0; turns.length < 40; nowMs += 25) turns.push(...gossip.partners(nowMs, () => true));
    assertEquals([new Set(turns.slice(0, 20)).size, new Set(turns.slice(20, 40)).size], [20, 20]);
    assert(gossip.partners(1_000_000, () => true).length <= 2);
    assertEquals(gossip.partners(1_000_000 + INTERVAL_MS, (id) => id === "r7"), ["r7"]);
    assertEquals(gossip.partners(2_000_000, () => false), []);
  }));
});
