/** The result of each test, from the JUnit file that `deno test --junit-path` writes. @module */

/** The result of one test, including its steps. */
export interface TestResult {
  /**
   * The path of the file that calls `Deno.test`, relative to the repository. `atHome` replaces it with the
   * path of the test file.
   */
  readonly file: string;
  readonly name: string;
  readonly outcome: "passed" | "failed" | "ignored";
}

const CASE = /<testcase name="([^"]*)" classname="([^"]*)"[^>]*?(?:\/>|>([\s\S]*?)<\/testcase>)/g;

const ENTITIES: Readonly<Record<string, string>> = { lt: "<", gt: ">", amp: "&", quot: '"', apos: "'" };

/**
 * Parses a JUnit file, and sorts the results by test file. No XML library is used. Why: Deno always writes
 * JUnit files in the same format.
 */
export function parseTestResults(xml: string): TestResult[] {
  const cases = [...xml.matchAll(CASE)].map(([, name = "", file = "", inside = ""]): TestResult => ({
    file: unescape(file).replace(/^\.\//, ""),
    name: unescape(name),
    outcome: inside.includes("<failure") || inside.includes("<error")
      ? "failed"
      : inside.includes("<skipped")
      ? "ignored"
      : "passed",
  }));
  const known = new Set(cases.map(({ file, name }) => `${file}\n${name}`));
  const isStep = ({ file, name }: TestResult): boolean =>
    name.split(" > ").some((_, index, parts) =>
      index > 0 && known.has(`${file}\n${parts.slice(0, index).join(" > ")}`)
    );
  return byFile(cases.filter((each) => !isStep(each)));
}

/**
 * Assigns each result to its test file, if that file can be found. `testFiles` maps paths to file contents.
 *
 * Why: Deno reports the file that calls `Deno.test`, which may be in the harness. A test is assigned to the
 * file that contains the longest suffix of the test's name, because the beginning of the name may be
 * computed.
 */
export function atHome(results: readonly TestResult[], testFiles: ReadonlyMap<string, string>): TestResult[] {
  const homeOf = ({ file, name }: TestResult): string => {
    if (testFiles.has(file)) return file;
    const words = name.split(" ");
    for (let first = 0; first < words.length; first++) {
      const end = words.slice(first).join(" ");
      for (const [path, text] of testFiles) if (text.includes(end)) return path;
    }
    return file;
  };
  return byFile(results.map((result) => ({ ...result, file: homeOf(result) })));
}

/**
 * Sorts by file, because files run in parallel. The sort is stable, so the tests of a file keep their order.
 */
function byFile(results: TestResult[]): TestResult[] {
  return results.sort((a, b) => a.file < b.file ? -1 : a.file > b.file ? 1 : 0);
}

/** The reason why a test was ignored, which is part of its name; undefined if there is none. */
export function whyIgnored({ name }: TestResult): string | undefined {
  return /\(ignored: (.*)\)$/.exec(name)?.[1];
}

/** The name of a test without the reason for ignoring the test. */
export function plainName({ name }: TestResult): string {
  return name.replace(/ \(ignored: .*\)$/, "");
}

function unescape(text: string): string {
  return text.replaceAll(/&(?:#(\d+)|#x([0-9a-f]+)|(\w+));/gi, (whole, decimal, hex, name) => {
    if (name !== undefined) return ENTITIES[name] ?? whole;
    return String.fromCodePoint(decimal !== undefined ? Number(decimal) : parseInt(hex, 16));
  });
}
