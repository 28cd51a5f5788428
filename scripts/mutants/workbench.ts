/** Runs tests in a copy of the code, with and without mutants. @module */
import { dirname, join } from "@std/path";
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { printError } from "../print.ts";
import { ROOT } from "../repository.ts";
import { instrumented, type Mutant, mutated } from "./mutant.ts";
import type { TestRecord } from "./preload.ts";
import type { Batch, Run } from "./trial.ts";

/** Where the records of each test file are kept between runs. */
export const CACHE = "dist/mutants";

/** Ends a process that waits without computing. That is never a catch. */
const WAIT_MAX_MS = 180_000;

export class Workbench {
  /** `root` is the directory of a `PlantedCopy`. */
  constructor(private readonly root: string) {}

  read(file: string): string {
    return Deno.readTextFileSync(join(this.root, file));
  }

  async findMutants(files: readonly string[]): Promise<Mutant[]> {
    await this.#deno([
      "test",
      "-A",
      "--no-check",
      "scripts/mutants/find.ts",
      "--",
      "mutants.json",
      ...files,
    ]);
    return JSON.parse(this.read("mutants.json"));
  }

  /** Finds out what the tests of each file reach. Requires: `mutants` has all mutants of their files. */
  async learn(paths: readonly string[], mutants: readonly Mutant[]): Promise<Map<string, TestRecord[]>> {
    // Compiles the modules now, so that this does not count towards a limit on CPU time.
    await this.#deno(["test", "--no-check", "--no-run", ...paths]);
    const byFile = Map.groupBy(mutants, ({ file }) => file);
    using changes = new DisposableStack();
    for (const [file, own] of byFile) changes.use(this.#replace(file, instrumented(this.read(file), own)));
    const hashes = [...byFile.keys()].map((file) => this.#hash(file));
    const records = new Map<string, TestRecord[]>();
    for (const path of paths) records.set(path, await this.#recordsOf(path, [this.#hash(path), ...hashes]));
    return records;
  }

  async run({ path, tests, cpuMs }: Batch, mutant?: Mutant): Promise<Run> {
    using _change = mutant && this.#replace(mutant.file, mutated(this.read(mutant.file), mutant));
    return await this.#test(path, Math.ceil(2 + 3 * cpuMs / 1000), tests.map(({ index }) => index));
  }

  async #recordsOf(path: string, hashes: string[]): Promise<TestRecord[]> {
    const cache = join(ROOT, CACHE, `${path}.json`);
    if (existsSync(cache)) {
      const kept: { hashes: string[]; records: TestRecord[] } = JSON.parse(Deno.readTextFileSync(cache));
      if (hashes.every((hash) => kept.hashes.includes(hash))) return kept.records;
    }
    const { end, records } = await this.#test(path, WAIT_MAX_MS / 1000);
    if (end !== "passed") return printError(`left out ${path}: it does not pass without a mutant`), [];
    printError(`learned ${path}`);
    Deno.mkdirSync(dirname(cache), { recursive: true });
    Deno.writeTextFileSync(cache, JSON.stringify({ hashes, records }));
    return records;
  }

  async #test(path: string, cpuSeconds: number, only?: number[]): Promise<Run> {
    const output = join(this.root, "records.ndjson");
    Deno.writeTextFileSync(output, "");
    const script = `ulimit -c 0; ulimit -S -t ${cpuSeconds}; ` +
      `exec "$0" test -A --no-check --fail-fast --preload ./scripts/mutants/preload.ts "$1"`;
    const { success, signal } = await new Deno.Command("sh", {
      args: ["-c", script, Deno.execPath(), path],
      cwd: this.root,
      env: { QUARTET_SEED: "1", QUARTET_MUTANTS: JSON.stringify({ output, only }) },
      stdout: "null",
      stderr: "null",
      signal: AbortSignal.timeout(WAIT_MAX_MS),
    }).spawn().status;
    return {
      end: success ? "passed" : signal === null ? "failed" : signal === "SIGXCPU" ? "hung" : "killed",
      records: Deno.readTextFileSync(output).split("\n").slice(0, -1).map((line) => JSON.parse(line)),
    };
  }

  async #deno(args: string[]): Promise<void> {
    const { success, stderr } = await new Deno.Command(Deno.execPath(), { args, cwd: this.root }).output();
    if (!success) throw new Error(new TextDecoder().decode(stderr));
  }

  #hash(file: string): string {
    return createHash("sha256").update(this.read(file)).digest("base64");
  }

  #replace(file: string, text: string): Disposable {
    const original = this.read(file);
    Deno.writeTextFileSync(join(this.root, file), text);
    return { [Symbol.dispose]: () => Deno.writeTextFileSync(join(this.root, file), original) };
  }
}
