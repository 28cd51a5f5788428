/** The result of each test, from the JUnit file that `deno test --junit-path` writes. @module */
import { AFTER_FILE } from "./registration.ts";

/** The result of one test, including its steps. */
export interface TestResult {
  /** The path of the test file, relative to the repository. */
  readonly file: string;
  readonly name: string;
  readonly outcome: "passed" | "failed" | "ignored";
  readonly seconds: number;
  /** The errors of a failed test and of its steps. Absent if an uncaught error ended the process first. */
  readonly error?: string;
}

const CASE =
  /<testcase name="([^"]*)" classname="[^"]*" time="([\d.]+)"[^>]*?(?:\/>|>([\s\S]*?)<\/testcase>)/g;
const FAILURE = /<failure[^>]*>([\s\S]*?)<\/failure>/;

const ENTITIES: Readonly<Record<string, string>> = { lt: "<", gt: ">", amp: "&", quot: '"', apos: "'" };

/** Parses the JUnit file of tests that `registration.ts` has named. Deno always writes it in the same form. */
export function parseTestResults(xml: string): TestResult[] {
  const tests = new Map<string, TestResult>();
  for (const [, escaped = "", time, inside = ""] of xml.matchAll(CASE)) {
    const title = unescape(escaped);
    const failure = FAILURE.exec(inside)?.[1];
    // Deno lists the steps after all tests, as "TEST > STEP".
    const parent = title.split(" > ").map((_, count, parts) => parts.slice(0, count).join(" > "))
      .find((each) => tests.has(each));
    if (parent !== undefined) {
      const test = tests.get(parent)!;
      if (failure === undefined) continue;
      const error = `${test.error ?? ""}\n${title.slice(parent.length + 1)}\n${unescape(failure)}`;
      tests.set(parent, { ...test, error });
      continue;
    }
    const end = title.indexOf(AFTER_FILE);
    // A second test with the same name must not hide the result of the first.
    tests.set(tests.has(title) ? `${title}\n${tests.size}` : title, {
      file: title.slice(0, end),
      name: title.slice(end + AFTER_FILE.length),
      outcome: /<(failure|error)/.test(inside)
        ? "failed"
        : inside.includes("<skipped")
        ? "ignored"
        : "passed",
      seconds: Number(time),
      ...(failure !== undefined && { error: unescape(failure) }),
    });
  }
  return [...tests.values()];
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

/** Orders results by the paths of their files. */
export function byFile(a: TestResult, b: TestResult): number {
  return a.file < b.file ? -1 : a.file > b.file ? 1 : 0;
}
