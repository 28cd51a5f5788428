/** The run of the tests that `deno task test --all` and the report share. @module */
import { createHash } from "node:crypto";
import { type RunOptions, runTests } from "../test/run.ts";
import type { Selection } from "../test/selection.ts";
import type { TestStage } from "./kept_stages.ts";

/**
 * The stage that runs these tests with all their cases. Its results count only for the same filter, the same bytes
 * of the shipped program, and the same variables.
 */
export function fullTestStage(
  selection: Selection,
  { filter, ...options }: RunOptions & { readonly filter?: string | undefined },
): TestStage {
  Deno.env.set("QUARTET_FULL", "1");
  const { shipped } = options;
  const program = shipped && createHash("sha256").update(Deno.readFileSync(shipped)).digest("hex");
  // These variables can change what a test runs, or what it accepts.
  const variables = Object.entries(Deno.env.toObject())
    .filter(([name]) => name.startsWith("QUARTET_") || name === "UPDATE");
  return {
    name: "tests",
    inputs: [filter, program, variables.sort()],
    paths: selection.paths,
    run: (paths, onBatch) => runTests({ ...selection, paths }, { ...options, onBatch }),
  };
}
