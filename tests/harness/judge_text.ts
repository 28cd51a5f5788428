/** Judges a history that is given as text. @module */
import { parseHistory } from "../../src/checker/history/parser.ts";
import { judgeHistory, type Model } from "../../src/checker/judge.ts";
import type { Verdict } from "../../src/checker/verdict.ts";

/** Parses and checks an encoded history. The verdict is `unknown` if the history is malformed. */
export function judge(text: string, model: Model): Verdict {
  const parsed = parseHistory(text);
  if (parsed.ok) return judgeHistory(parsed.value, model);
  const problems = parsed.failure.map(({ line, message }) => `line ${line}: ${message}`);
  return { outcome: "unknown", sentence: `the history is malformed: ${problems.join("; ")}` };
}
