/**
 * Loads test files into one `deno test` process. Deno knows only where `Deno.test` was called, which may be in
 * the harness, so each test gets the path of its file in front of its name.
 * @module
 */
import { type CpuTime, cpuTime } from "./cpu_time.ts";

/** Separates the path from the name. */
export const AFTER_FILE = " :: ";

export interface Registration {
  /** Only tests whose names contain this text run. */
  readonly part: string;
  /** Tests that do not run, each as its path, `AFTER_FILE` and its name. */
  readonly except: readonly string[];
  /** In the same form: of the files that these lines name, only these tests run. */
  readonly only: readonly string[];
  /** Gets the `Account` as JSON. */
  readonly accountFile: string;
}

/** What the process tells the runner when it ends. */
export interface Account {
  /** The number of tests that each file has registered. A file that was not loaded to its end is absent. */
  readonly counts: Record<string, number>;
  /** The CPU time of each test that has run, by its path, `AFTER_FILE` and its name. */
  readonly costs: Record<string, CpuTime>;
}

/** Registers the tests of these files. A file without tests fails, and so does a line of `only` that names none. */
export async function register(
  files: Record<string, () => Promise<unknown>>,
  { part, except, only, accountFile }: Registration,
): Promise<void> {
  // On a busy machine, Deno 2.8 sometimes overlooks a pending file operation, and aborts the test that waits
  // for it. A timer keeps the event loop running.
  setInterval(() => {}, 60_000);
  const { counts, costs }: Account = { counts: {}, costs: {} };
  addEventListener("unload", () => Deno.writeTextFileSync(accountFile, JSON.stringify({ counts, costs })));
  const { test } = Deno;
  for (const [path, load] of Object.entries(files)) {
    const wanted = only.filter((line) => line.startsWith(path + AFTER_FILE));
    const defined: string[] = [];
    let count = 0;
    const named = (...given: readonly (string | object)[]): void => {
      const definition: Deno.TestDefinition = Object.assign({}, ...given.map(fieldsOf));
      const name = path + AFTER_FILE + definition.name;
      defined.push(name);
      if (!definition.name.includes(part) || except.includes(name)) return;
      if (wanted.length > 0 && !wanted.includes(name)) return;
      const fn = async (context: Deno.TestContext): Promise<void> => {
        const before = cpuTime();
        try {
          await definition.fn(context);
        } finally {
          costs[name] = cpuTime(before);
        }
      };
      test({ ...definition, name, fn });
      count++;
    };
    Object.assign(Deno, { test: named });
    try {
      await load();
      if (defined.length === 0) throw new Error("The file defines no test.");
      const unknown = wanted.find((line) => !defined.includes(line));
      if (unknown !== undefined) throw new Error(`A list names a test that does not exist: ${unknown}`);
    } catch (error) {
      test(`${path}${AFTER_FILE}`, () => Promise.reject(error));
    }
    counts[path] = count;
  }
}

/** `Deno.test` takes a name, options and a function, each of which may be missing. */
function fieldsOf(argument: string | object): object {
  return typeof argument === "string"
    ? { name: argument }
    : typeof argument === "function"
    ? { fn: argument }
    : argument;
}
