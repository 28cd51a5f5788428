/** Tests of what `deno task measure` counts as a find. @module */
import { assertEquals } from "@std/assert";
import { searchSeeds } from "../../scripts/planted/random_search.ts";
import { outcomeOf, type SeedOutcome } from "../../scripts/planted/seed_outcome.ts";
import { provesNothing, simulatorFinding } from "../../src/sim/run_judges.ts";

const PASSED: SeedOutcome = { kind: "passed" };
const NOTICED: SeedOutcome = { kind: "noticed", by: "kept_writes", sentence: "a put is lost" };

Deno.test("A judge or an invariant finds a planted bug, unless broken code has crashed before", () => {
  const lost = { judge: "kept_writes", kind: "lost", sentence: "a put is lost" };
  const crash = simulatorFinding("halt", "r1 halts: TypeError: x is not a function");
  const invariant = simulatorFinding("halt", "r1 halts: InvariantError: the term fell");
  const tooFew = provesNothing("too few requests succeeded");
  assertEquals(outcomeOf([]), PASSED);
  assertEquals(outcomeOf([tooFew, lost]), NOTICED);
  assertEquals(outcomeOf([tooFew]), { kind: "inconclusive" });
  assertEquals(outcomeOf([crash, invariant, lost]), { kind: "crashed" });
  assertEquals(outcomeOf([invariant, crash]), {
    kind: "noticed",
    by: "invariant",
    sentence: invariant.sentence,
  });
});

Deno.test("The search stops at the first seed that fails only with the bug, and repeats only noticed seeds", async () => {
  const outcomes: SeedOutcome[] = [PASSED, { kind: "hung" }, { kind: "crashed" }, NOTICED, NOTICED, NOTICED];
  const repeated: number[] = [];
  const result = await searchSeeds({
    from: 10,
    seeds: 6,
    runPlanted: (seed) => Promise.resolve(outcomes[seed - 10]!),
    runUnplanted: (seed) => {
      repeated.push(seed);
      return Promise.resolve(seed === 13 ? NOTICED : PASSED);
    },
  });
  assertEquals(result, {
    seedCount: 5,
    found: { seed: 14, by: "kept_writes", sentence: "a put is lost" },
    discounted: { hung: [11], crashed: [12], failed_without_bug: [13] },
  });
  assertEquals(repeated, [13, 14]);
});

Deno.test("A bug that hangs every seed is missed after three of them", async () => {
  const result = await searchSeeds({
    from: 0,
    seeds: 50,
    runPlanted: () => Promise.resolve({ kind: "hung" }),
    runUnplanted: () => Promise.resolve(PASSED),
  });
  assertEquals(result, { seedCount: 3, found: null, discounted: { hung: [0, 1, 2] } });
});
