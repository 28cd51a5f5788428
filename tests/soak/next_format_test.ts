/** Tests the means to raise the data format while this release has no new one, in a copy that has. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { PlantedCopy } from "../../scripts/planted/planted_copy.ts";
import { FORMAT } from "../../src/protocol/format.ts";
import { unless } from "../harness/abilities.ts";
import { LAST_RELEASE, whyNoRelease } from "../harness/last_release.ts";
import { WHY_NO_NEW_FORMAT } from "../harness/next_format.ts";
import { runCommand } from "../harness/processes.ts";

const NEXT_FORMAT = {
  file: "protocol/format.ts",
  find: `export const FORMAT: number = ${FORMAT};`,
  put: `export const FORMAT: number = ${FORMAT + 1};`,
};

const whyNot = WHY_NO_NEW_FORMAT === undefined
  ? "this release has a new format"
  : await whyNoRelease(LAST_RELEASE);

Deno.test(unless(whyNot, "With a further data format, its tests and mixed seeds pass"), async () => {
  await using copy = await PlantedCopy.make([]);
  await copy.apply(NEXT_FORMAT);
  const flags = ["-A", "--no-check", "--config", join(copy.root, "deno.json")];
  const test = join(copy.root, "tests/replica/configuration/data_format_test.ts");
  const tests = await runCommand(Deno.execPath(), ["test", ...flags, test], "", { NO_COLOR: "1" });
  assertMatch(tests.stdout, /^ok \| \d+ passed \| 0 failed \(/m);
  const soak = [
    join(copy.root, "scripts/soak.ts"),
    "--mixed",
    "--seeds",
    "10",
    "--cores",
    "1",
    "--keep",
    "0",
  ];
  const seeds = await runCommand(Deno.execPath(), ["run", ...flags, ...soak]);
  assertEquals(seeds.code, 0, seeds.stdout + seeds.stderr);
});
