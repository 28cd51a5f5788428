/**
 * Loads test files into one `deno test` process. Deno knows only where `Deno.test` was called, which may be in
 * the harness, so each test gets the path of its file in front of its name.
 * @module
 */

/** Separates the path from the name. */
export const AFTER_FILE = " :: ";

export interface Registration {
  /** Only tests whose names contain this text run. */
  readonly part: string;
  /** Gets the `Account` as JSON. */
  readonly accountFile: string;
}

/** The number of tests that each file has registered. A file that was not loaded to its end is absent. */
export type Account = Record<string, number>;

/** Registers the tests of these files. A file without tests fails. */
export async function register(
  files: Record<string, () => Promise<unknown>>,
  { part, accountFile }: Registration,
): Promise<void> {
  // On a busy machine, Deno 2.8 sometimes overlooks a pending file operation, and aborts the test that waits
  // for it. A timer keeps the event loop running.
  setInterval(() => {}, 60_000);
  const counts: Account = {};
  addEventListener("unload", () => Deno.writeTextFileSync(accountFile, JSON.stringify(counts)));
  const { test } = Deno;
  for (const [path, load] of Object.entries(files)) {
    let isDefined = false;
    let count = 0;
    const named = (...given: readonly (string | object)[]): void => {
      const definition: Deno.TestDefinition = Object.assign({}, ...given.map(fieldsOf));
      isDefined = true;
      if (!definition.name.includes(part)) return;
      test({ ...definition, name: path + AFTER_FILE + definition.name });
      count++;
    };
    Object.assign(Deno, { test: named });
    try {
      await load();
      if (!isDefined) throw new Error("The file defines no test.");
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
