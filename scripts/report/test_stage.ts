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
  const program = shipped && hashOf(Deno.readFileSync(shipped));
  // These variables can change what a test runs, or what it accepts. Keep only their hash, because one may be a secret.
  const variables = Object.entries(Deno.env.toObject())
    .filter(([name]) => name.startsWith("QUARTET_") || name === "UPDATE");
  return {
    name: "tests",
    inputs: [filter, program, hashOf(JSON.stringify(variables.sort()))],
    paths: selection.paths,
    run: (paths, onBatch) => runTests({ ...selection, paths }, { ...options, onBatch }),
  };
}

function hashOf(content: string | Uint8Array): string {
  return createHash("sha256").update(content).digest("hex");
}
