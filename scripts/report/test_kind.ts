/** Classifies test files into the kinds of tests that a report lists. @module */

/** The kinds of tests. */
export const TEST_KINDS = ["unit", "transcript", "property", "simulation", "cluster", "structure"] as const;

/** The name of a kind of tests. */
export type TestKind = typeof TEST_KINDS[number];

/** The kind of a test file, from its path and text. Transcript tests import `harness/transcript.ts`. */
export function testKindOf(path: string, text: string): TestKind {
  if (/^tests\/(cluster|smoke|browser)\//.test(path)) return "cluster";
  if (/^tests\/(sim|soak)\//.test(path)) return "simulation";
  if (/^tests\/(scripts|structure)\//.test(path)) return "structure";
  if (path.endsWith("_property_test.ts")) return "property";
  return text.includes("/harness/transcript.ts") ? "transcript" : "unit";
}
