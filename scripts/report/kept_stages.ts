/** Keeps the results of the stages that have passed, so that a report that was cut short can go on. @module */
import { join } from "@std/path";
import { attempt } from "../../src/base/attempt.ts";
import { print } from "../print.ts";
import type { Surroundings } from "./surroundings.ts";

export interface Stage<T> {
  readonly name: string;
  /** The options on which the result depends. */
  readonly inputs: readonly unknown[];
  run(): Promise<T>;
  hasPassed(result: T): boolean;
}

/** Runs a stage, unless `directory` has its result from the same commit, versions and kind of machine. */
export async function runStage<T>(
  directory: string,
  surroundings: Surroundings,
  stage: Stage<T>,
): Promise<T> {
  // Any other name, such as one that ends in `+`, does not identify the code.
  if (!/^[\da-f]+$/.test(surroundings.commit)) return await stage.run();
  const path = join(directory, `${stage.name}.json`);
  const setup = JSON.stringify([{ ...surroundings, madeAt: undefined }, stage.inputs]);
  const kept = attempt(() => JSON.parse(Deno.readTextFileSync(path)) as { setup: string; result: T });
  if (kept?.setup === setup) {
    print(`${stage.name}: passed before; to run this stage again, delete ${path}`);
    return kept.result;
  }
  const result = await stage.run();
  if (!stage.hasPassed(result)) return result;
  await Deno.mkdir(directory, { recursive: true });
  await Deno.writeTextFile(path, JSON.stringify({ setup, result }));
  return result;
}
