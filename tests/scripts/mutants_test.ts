import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { mutantsOf, mutated } from "../../scripts/mutants/mutant.ts";
import { type Run, tryMutant } from "../../scripts/mutants/trial.ts";
import { Workbench } from "../../scripts/mutants/workbench.ts";
import { PlantedCopy } from "../../scripts/planted/planted_copy.ts";

Deno.test("Mutants swap operators and drop guards and statements, but leave assertions alone", () => {
  const text = `assert(a > "µ");\nif (a < 1 && b) throw c; d();`;
  assertEquals(mutantsOf("a.ts", text).map((mutant) => [mutant.name, mutated(text, mutant).split("\n")[1]]), [
    ["a.ts:2:5:guard", "if ((false)) throw c; d();"],
    ["a.ts:2:11:swap", "if (((a < 1) || (b))) throw c; d();"],
    ["a.ts:2:7:swap", "if (((a) <= (1)) && b) throw c; d();"],
    ["a.ts:2:26:drop", "if (a < 1 && b) throw c; (void 0);"],
  ]);
});

Deno.test("A failure that a busy machine may have caused is not a catch", async () => {
  const mutant = mutantsOf("a.ts", "a();")[0]!;
  const records = new Map([["a_test.ts", [{
    index: 0,
    name: "a",
    cpuMs: 1,
    hasPassed: true,
    reached: [mutant.name],
  }]]]);
  const outcomeOf = async (...ends: Run["end"][]): Promise<string> =>
    (await tryMutant(mutant, records, 1000, () => Promise.resolve({ end: ends.shift()!, records: [] })))
      .outcome;
  assertEquals(await outcomeOf("failed", "passed", "failed"), "caught");
  assertEquals(await outcomeOf("failed", "passed", "passed"), "undecided");
  assertEquals(await outcomeOf("failed", "failed", "failed"), "undecided");
  assertEquals(await outcomeOf("killed", "passed", "failed"), "undecided");
  assertEquals(await outcomeOf("hung", "hung"), "undecided");
});

Deno.test("Real runs tell failures and endless loops from survivors and unreached code", async () => {
  await using copy = await PlantedCopy.make([], ["scripts"]);
  Deno.writeTextFileSync(
    join(copy.root, "a.ts"),
    "export function f(n) { while (n < 3) n++; if (n > 9) n--; return n; }",
  );
  Deno.writeTextFileSync(
    join(copy.root, "a_test.ts"),
    // The path in the comment keeps an earlier run's cache from answering.
    `import { f } from "./a.ts"; // ${copy.root}
    Deno.test("other", () => {});
    Deno.test("three", () => { if (f(0) !== 3) throw new Error(); });`,
  );
  const bench = new Workbench(copy.root);
  const mutants = await bench.findMutants(["a.ts"]);
  const records = await bench.learn(["a_test.ts"], mutants);
  const results = [];
  for (const mutant of mutants) results.push(await tryMutant(mutant, records, 6000, bench.run.bind(bench)));
  assertEquals(results, [
    { outcome: "caught", detail: "a_test.ts failed: three" },
    { outcome: "caught", detail: "a_test.ts hung" },
    { outcome: "survived", detail: "ran 1 of 1 tests that reach it" },
    { outcome: "unreached", detail: "no test evaluates it" },
  ]);
});
