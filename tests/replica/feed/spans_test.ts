/** Tests of `src/replica/feed/spans.ts` (H12). @module */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import { Spans } from "../../../src/replica/feed/spans.ts";

const ORIGIN = "r1.e1";

/** Spans of one origin. */
function spansOf(...all: readonly (readonly [after: number, until: number])[]): Spans {
  const spans = new Spans({ memberCount: 3 });
  for (const [after, until] of all) spans.add(ORIGIN, { after, until });
  return spans;
}

Deno.test("H12: a span contains the writes after its beginning, up to its end", () => {
  const spans = spansOf([100, 200]);
  assert(spans.has(ORIGIN, { after: 100, until: 200 }));
  assert(spans.has(ORIGIN, { after: 150, until: 160 }));
  assert(!spans.has(ORIGIN, { after: 99, until: 160 }));
  assert(!spans.has(ORIGIN, { after: 150, until: 201 }));
  assert(!spans.has("r1.e9", { after: 150, until: 160 }));
});

Deno.test("H12: spans that touch become one, and others leave a gap", () => {
  assert(spansOf([0, 100], [100, 200]).has(ORIGIN, { after: 0, until: 200 }));
  assert(spansOf([300, 400], [0, 100], [50, 350]).has(ORIGIN, { after: 0, until: 400 }));
  const apart = spansOf([0, 100], [101, 200]);
  assert(!apart.has(ORIGIN, { after: 0, until: 200 }));
  assertEquals(apart.endOf(ORIGIN), 200);
});

Deno.test("H12: a session depends on a write by its run, whatever is missing in that run", () => {
  const spans = spansOf([0, 100]);
  spans.addRun(ORIGIN, 300);
  spans.add(ORIGIN, { after: 350, until: 360 });
  assertEquals([50, 250, 300, 301].map((stamp) => spans.runOf(ORIGIN, stamp)), [0, 0, 0, 300]);
  assertEquals(spans.runOf("r9.e9", 50), 0);
});

Deno.test("H12: stored spans are equal after a restart", () => {
  const stored = spansOf([0, 100], [200, 300]).encode();
  const spans = new Spans({ memberCount: 3 });
  spans.load(stored);
  assertEquals([150, 200].map((after) => spans.has(ORIGIN, { after, until: 250 })), [false, true]);
  assertEquals(spans.encode(), stored);
});

Deno.test("H12: the latest spans and origins are remembered", () => {
  const spans = new Spans({ memberCount: 3 });
  for (let i = 0; i < 40; i++) spans.add(`r1.${i}`, { after: 0, until: 100 });
  assertEquals([15, 16, 39].map((i) => spans.endOf(`r1.${i}`)), [0, 100, 100]);
  for (let i = 0; i < 9; i++) spans.add(ORIGIN, { after: 10 * i, until: 10 * i + 5 });
  assert(!spans.has(ORIGIN, { after: 0, until: 5 }));
  assert(spans.has(ORIGIN, { after: 10, until: 15 }));
});

Deno.test("H12: an origin that still writes is remembered longer than idle ones, also in storage", () => {
  const spans = new Spans({ memberCount: 16 });
  for (let i = 0; i < 200; i++) {
    spans.add(ORIGIN, { after: 0, until: 1000 + i });
    spans.add(`r2.${i}`, { after: 0, until: 900 + i });
  }
  const restarted = new Spans({ memberCount: 16 });
  restarted.load(spans.encode());
  for (const each of [spans, restarted]) {
    assertEquals([ORIGIN, "r2.199", "r2.0"].map((origin) => each.endOf(origin)), [1199, 1099, 0]);
  }
});

Deno.test("H12: spans equal a set of all stamps in them", () => {
  for (let seed = 0; seed < 300; seed++) {
    const random = new Random(seed);
    const spans = new Spans({ memberCount: 3 });
    const stamps = new Set<number>();
    for (let i = 0; i < 1 + random.below(7); i++) {
      const after = random.below(40);
      const until = after + random.below(12);
      spans.add(ORIGIN, { after, until });
      for (let stamp = after + 1; stamp <= until; stamp++) stamps.add(stamp);
      const asked = { after: random.below(40), until: 1 + random.below(50) };
      let isWhole = asked.until > asked.after;
      for (let stamp = asked.after + 1; stamp <= asked.until; stamp++) isWhole &&= stamps.has(stamp);
      if (asked.until > asked.after) assertEquals(spans.has(ORIGIN, asked), isWhole, `seed ${seed}`);
    }
  }
});
