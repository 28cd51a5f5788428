/** Rules for the tests themselves. @module */
import { assert, assertEquals } from "@std/assert";
import { dirname, join } from "@std/path";
import { parseHazards } from "../../scripts/report/hazard.ts";
import { ROOT } from "../../scripts/repository.ts";
import { plainName, whyIgnored } from "../../scripts/test/results.ts";
import { COSTLY_FILES, readShippedList, readTestFiles, runOf } from "../../scripts/test/selection.ts";
import { unless } from "../harness/abilities.ts";

Deno.test("Every hazard of src/README.md has tests in this repository", async () => {
  const texts = readTestFiles();
  const hazards = parseHazards(await Deno.readTextFile(join(ROOT, "src/README.md")));
  assert(hazards.length > 10);
  const lines = [...texts.values()].join("\n").split("\n");
  for (const number of hazards) {
    const inName = new RegExp(`["\x60].*\\b${number}\\b.*["\x60]`);
    const isNamed = lines.some((line) => line.includes(number) && inName.test(line));
    assert(isNamed, `no test names ${number}`);
  }
});

Deno.test("The name of an ignored test contains the reason, and the report finds it there", () => {
  for (const [path, text] of readTestFiles()) {
    assertEquals(
      /^ *ignore: .*|Deno\.test\.ignore.*/m.exec(text)?.[0],
      undefined,
      `${path}: write ...unless(why, name)`,
    );
  }
  assertEquals(unless(undefined, "a test"), { name: "a test", ignore: false });
  const { name, ignore } = unless("there is no nc here", "a test");
  assert(ignore);
  const result = { file: "", name, outcome: "ignored", seconds: 0 } as const;
  assertEquals([plainName(result), whyIgnored(result)], ["a test", "there is no nc here"]);
});

Deno.test("No test that starts a cluster of processes is in a folder of quick or simulated tests", () => {
  const starts =
    /^ *(await using \w+ = )?(await )?(clusterTest|LocalCluster\.start|RealCluster\.start|new Members)\(/m;
  const misplaced = [...readTestFiles()].filter(([path, text]) =>
    (runOf(path) === "quick" || COSTLY_FILES.includes(path) || path.startsWith("tests/sim/")) &&
    starts.test(text) &&
    !text.includes("inProcess: true")
  );
  assertEquals(misplaced.map(([path]) => path), [], "move these files to tests/cluster/");
});

Deno.test("Each file in the list of shipped tests exists, and is listed once", () => {
  const [all, paths] = [readTestFiles(), readShippedList()];
  assertEquals(paths.filter((path) => !all.has(path)), []);
  assertEquals(paths, [...new Set(paths)]);
});

Deno.test("Each file in the list of costly tests exists, is listed once, and leaves quick tests in its folder", () => {
  const all = [...readTestFiles().keys()];
  assertEquals(COSTLY_FILES.filter((path) => !all.includes(path)), [], "correct tests/costly.txt");
  assertEquals(COSTLY_FILES, [...new Set(COSTLY_FILES)]);
  const quickFolders = new Set(all.filter((path) => runOf(path) === "quick").map((path) => dirname(path)));
  assertEquals(COSTLY_FILES.filter((path) => !quickFolders.has(dirname(path))), []);
});
