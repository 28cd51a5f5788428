/**
 * Loads test files into one `deno test` process. Deno knows only where `Deno.test` was called, which may be in
 * the harness, so each test gets the path of its file in front of its name.
 * @module
 */
import process from "node:process";

/** Separates the path from the name. */
export const AFTER_FILE = " :: ";

export interface Registration {
  /** Only tests whose names contain this text run. */
  readonly part: string;
  /** Tests that do not run, each as its path, `AFTER_FILE` and its name. */
  readonly except: readonly string[];
  /** Gets the CPU seconds of each test, without those of its child processes. */
  readonly costsFile: string;
}

/** Registers the tests of these files. */
export async function register(
  files: Record<string, () => Promise<unknown>>,
  { part, except, costsFile }: Registration,
): Promise<void> {
  // On a busy machine, Deno 2.8 sometimes overlooks a pending file operation, and aborts the test that waits
  // for it. A timer keeps the event loop running.
  setInterval(() => {}, 60_000);
  const costs: Record<string, number> = {};
  addEventListener("unload", () => Deno.writeTextFileSync(costsFile, JSON.stringify(costs)));
  const { test } = Deno;
  for (const [path, load] of Object.entries(files)) {
    const named = (...given: readonly (string | object)[]): void => {
      const definition: Deno.TestDefinition = Object.assign({}, ...given.map(fieldsOf));
      const name = path + AFTER_FILE + definition.name;
      if (!definition.name.includes(part) || except.includes(name)) return;
      const fn = async (context: Deno.TestContext): Promise<void> => {
        const before = process.cpuUsage();
        await definition.fn(context);
        const { user, system } = process.cpuUsage(before);
        costs[name] = (user + system) / 1e6;
      };
      test({ ...definition, name, fn });
    };
    Object.assign(Deno, { test: named });
    await load().catch((error) => test(`${path}${AFTER_FILE}`, () => Promise.reject(error)));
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
