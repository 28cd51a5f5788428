/** Keeps the results that have passed, so that a report can go on after an interruption, or after the long run. @module */
import { join } from "@std/path";
import { attempt } from "../../src/base/attempt.ts";
import { print } from "../print.ts";
import { commitName, ROOT } from "../repository.ts";
import { byFile, type TestResult } from "../test/results.ts";
import { plural } from "./plural.ts";
import { lookAround, type Surroundings } from "./surroundings.ts";

interface Named {
  readonly name: string;
  /** The options on which the result depends. */
  readonly inputs: readonly unknown[];
}

interface Stage<T> extends Named {
  run(): Promise<T>;
  hasPassed(result: T): boolean;
}

export interface TestStage extends Named {
  readonly paths: readonly string[];
  /** Runs these files, and calls `onBatch` with the results of each process. */
  run(paths: readonly string[], onBatch: (results: readonly TestResult[]) => void): Promise<TestResult[]>;
}

export interface TimedResults {
  readonly results: readonly TestResult[];
  readonly seconds: number;
}

/** The content of a stage's file. */
interface Kept<T> {
  readonly setup: string;
  readonly systems: readonly string[];
  readonly result: T;
}

const NO_RESULTS: TimedResults = { results: [], seconds: 0 };

/** The results of those files of one process that need not run again. */
function resultsToKeep(batch: readonly TestResult[]): TestResult[] {
  // Keep nothing of a process with a failure, which may have ended it in the middle of any file.
  if (batch.some(({ outcome }) => outcome === "failed")) return [];
  // Keep no file with an ignored test, because the next run may have the program or permission that it needs.
  const incomplete = new Set(batch.filter(({ outcome }) => outcome === "ignored").map(({ file }) => file));
  return batch.filter(({ file }) => !incomplete.has(file));
}

/** A directory with a file for each stage. A file counts only for the same commit, Deno and inputs. */
export class KeptStages {
  readonly #directory: string;
  readonly #here: Surroundings;
  readonly #systems: Set<string>;
  readonly #commitNow: () => string;

  /** The stages of this repository. `output` is the path of the report, which may differ from the commit. */
  static open(output: string): KeptStages {
    return new KeptStages(join(ROOT, "dist/report"), lookAround(output), () => commitName([output]));
  }

  constructor(directory: string, here: Surroundings, commitNow = () => here.commit) {
    this.#commitNow = commitNow;
    this.#directory = directory;
    this.#here = here;
    this.#systems = new Set(here.systems);
  }

  /** Those of this run, with the systems of the earlier runs whose results it has used. */
  get surroundings(): Surroundings {
    return { ...this.#here, systems: [...this.#systems] };
  }

  /** Runs a stage, unless it has passed before. */
  async run<T>(stage: Stage<T>): Promise<T> {
    const earlier = this.#read<T>(stage);
    if (earlier !== undefined) {
      print(`${stage.name}: passed before; to run this stage again, delete ${this.#pathOf(stage)}`);
      return earlier;
    }
    const result = await stage.run();
    if (stage.hasPassed(result)) this.#write(stage, result);
    return result;
  }

  /** Runs the test files that have not passed before. Returns the results and the time of all runs together. */
  async runTests(stage: TestStage): Promise<TimedResults> {
    const earlier = this.#read<TimedResults>(stage) ?? NO_RESULTS;
    const done = new Set(earlier.results.map(({ file }) => file));
    if (done.size > 0) {
      const files = plural(done.size, "file");
      print(`${stage.name}: ${files} passed before; to run all again, delete ${this.#pathOf(stage)}`);
    }
    return await this.#runRemaining(stage, earlier);
  }

  /** Runs every test file, and replaces the earlier results. */
  async runAllTests(stage: TestStage): Promise<readonly TestResult[]> {
    return (await this.#runRemaining(stage, NO_RESULTS)).results;
  }

  async #runRemaining(stage: TestStage, earlier: TimedResults): Promise<TimedResults> {
    const done = new Set(earlier.results.map(({ file }) => file));
    const beganMs = performance.now();
    const seconds = (): number => earlier.seconds + (performance.now() - beganMs) / 1000;
    const passed = [...earlier.results];
    const results = await stage.run(stage.paths.filter((path) => !done.has(path)), (batch) => {
      passed.push(...resultsToKeep(batch));
      this.#write(stage, { results: passed, seconds: seconds() });
    });
    return { results: [...earlier.results, ...results].sort(byFile), seconds: seconds() };
  }

  #read<T>(stage: Named): T | undefined {
    const kept = attempt(() => JSON.parse(Deno.readTextFileSync(this.#pathOf(stage))) as Kept<T>);
    if (kept?.setup !== this.#setupOf(stage)) return undefined;
    for (const system of kept.systems) this.#systems.add(system);
    return kept.result;
  }

  #write<T>(stage: Named, result: T): void {
    // Any other name, such as one that ends in `+`, does not identify the code.
    if (!/^[\da-f]+$/.test(this.#here.commit)) return;
    // Keep nothing after an edit or a checkout during the run, because the result may belong to other code.
    if (this.#commitNow() !== this.#here.commit) return;
    const kept: Kept<T> = { setup: this.#setupOf(stage), systems: [...this.#systems], result };
    Deno.mkdirSync(this.#directory, { recursive: true });
    Deno.writeTextFileSync(this.#pathOf(stage), JSON.stringify(kept));
  }

  #pathOf({ name }: Named): string {
    return join(this.#directory, `${name}.json`);
  }

  #setupOf({ inputs }: Named): string {
    return JSON.stringify([this.#here.commit, this.#here.deno, inputs]);
  }
}
