/** Tests the means to raise the data format while this release has no new one, in a copy that has. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import type { SourceChange } from "../../scripts/planted/bug.ts";
import { PlantedCopy } from "../../scripts/planted/planted_copy.ts";
import { FORMAT } from "../../src/protocol/format.ts";
import { IDENTITY_FORMAT } from "../../src/storage/identity.ts";
import { unless } from "../harness/abilities.ts";
import { LAST_RELEASE, whyNoRelease } from "../harness/last_release.ts";
import { WHY_NO_NEW_FORMAT } from "../harness/next_format.ts";
import { runCommand } from "../harness/processes.ts";

function raising(file: string, declaration: string, value: number): SourceChange {
  return { file, find: `${declaration} = ${value};`, put: `${declaration} = ${value + 1};` };
}

const NEXT_FORMAT = [
  raising("protocol/format.ts", "const FORMAT: number", FORMAT),
  raising("storage/identity.ts", "const IDENTITY_FORMAT", IDENTITY_FORMAT),
];

const TESTS = ["tests/replica/configuration/data_format_test.ts", "tests/cluster/changes/new_format_test.ts"];

const whyNot = WHY_NO_NEW_FORMAT === undefined
  ? "this release has a new format"
  : await whyNoRelease(LAST_RELEASE);

Deno.test(unless(whyNot, "With a further data format, its tests and mixed seeds pass"), async () => {
  await using copy = await PlantedCopy.make([]);
  for (const change of NEXT_FORMAT) await copy.apply(change);
  const flags = ["-A", "--no-check", "--config", join(copy.root, "deno.json")];
  // A program that was built beforehand does not have the further format.
  const env = { NO_COLOR: "1", QUARTET_BINARY: "", QUARTET_BUNDLE: "" };
  const paths = TESTS.map((path) => join(copy.root, path));
  const tests = await runCommand(Deno.execPath(), ["test", ...flags, ...paths], "", env);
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
