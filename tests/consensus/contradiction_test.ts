/** Tests of `src/consensus/contradiction.ts`. @module */
import { assertEquals } from "@std/assert";
import { LoneMember } from "./lone_member.ts";

Deno.test("The terms of an append may not decrease, exceed the leader's, or differ from a committed entry", () => {
  const cases: [previous: number, termsFromPrevious: number[], sentence?: string][] = [
    [0, [0, 1, 1, 1]],
    [2, [1, 2, 2]],
    [3, [2]],
    [2, [2], "entry 2 has term 2, but the committed entry has term 1"],
    [1, [1, 2], "entry 2 has term 2, but the committed entry has term 1"],
    [3, [1, 2, 1], "entry 5 has term 1, after an entry of term 2"],
    [3, [1, 3], "an entry has term 3, later than the leader's term 2"],
  ];
  for (const [previous_index, [previous_term, ...terms], sentence] of cases) {
    const member = new LoneMember(1, 1, 1);
    member.raft.onCommitted({ index: 2, term: 1 });
    member.raft.compact(1);
    const effects = member.append("r2", {
      previous_index,
      previous_term,
      entries: terms.map((term) => ({ term })),
    });
    assertEquals(effects.find((effect) => effect.kind === "contradicted")?.sentence, sentence);
  }
});
