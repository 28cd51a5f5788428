/**
 * Loads test files into one `deno test` process. Deno knows only where `Deno.test` was called, which may be in
 * the harness, so each test gets the path of its file in front of its name.
 * @module
 */

/** Separates the path from the name. */
export const AFTER_FILE = " :: ";

/** Registers the tests of these files. With `part`, only those whose names contain it. */
export async function register(files: Record<string, () => Promise<unknown>>, part = ""): Promise<void> {
  // On a busy machine, Deno 2.8 sometimes overlooks a pending file operation, and aborts the test that waits
  // for it. A timer keeps the event loop running.
  setInterval(() => {}, 60_000);
  const { test } = Deno;
  for (const [path, load] of Object.entries(files)) {
    const named = (...given: readonly (string | object)[]): void => {
      const definition: Deno.TestDefinition = Object.assign({}, ...given.map(fieldsOf));
      if (definition.name.includes(part)) test({ ...definition, name: path + AFTER_FILE + definition.name });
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
