/**
 * Finds phrases that read like a translation in comments and messages, and suggests plain words.
 * @module
 */
import type { Problem } from "./problem.ts";

/** The rejected phrases, each with a suggestion. */
const PHRASES: readonly (readonly [pattern: RegExp, wayOut: string])[] = [
  [/\banew\b/gi, "write `again`"],
  [/\bfor ever\b/gi, "write `forever`, `never` or `permanently`"],
  [/\bof late\b(?!\))/gi, "write `recently`"],
  [/\breckon(?:s|ed|ing)?\b/gi, "write `compute`, `estimate` or `count`"],
  [/\bthe own\b/gi, "write `its own` or `the local`"],
  [/\b(?:see|sees|saw) to (?:it|that)\b/gi, "write `handle` or `make sure`"],
  [/\bwhat there is\b/gi, "name the thing"],
  [/\bwho is here\b/gi, "name the replicas or clients that are meant"],
  [
    /\b(?:entries|writes|keys|everything|anything|what|all) behind\b/gi,
    "write `after`; `behind` means lagging",
  ],
  [/\bstands? (?:in|at|under|beside) (?:the|a|its) (?:file|page|table|list|log)\b/gi, "write `is in`"],
  [/\bnaturals\b/gi, "write `replicas of the key`"],
  [/\blosing patience\b/gi, "write `timing out`"],
  [/\bWhy [^:\n]+:/g, "say what the code does, and give the reason after `Why:`"],
];

/** Finds the rejected phrases in a file. */
export function checkPhrases({ path, text }: { readonly path: string; readonly text: string }): Problem[] {
  // These two files contain the phrases themselves.
  if (/\/(phrase_rules|tidy_test)\.ts$/.test(path)) return [];
  const problems: Problem[] = [];
  for (const [pattern, wayOut] of PHRASES) {
    for (const match of text.matchAll(pattern)) {
      const line = text.slice(0, match.index).split("\n").length;
      problems.push({ path, line, rule: `says "${match[0]}"`, wayOut });
    }
  }
  return problems;
}
