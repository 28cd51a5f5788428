/** Finds uses of globals, such as clocks, that only the edges may use. @module */
import type { Problem } from "./problem.ts";
import type { SourceText } from "./source_text.ts";

interface WordRule {
  readonly pattern: RegExp;
  readonly wayOut: string;
}

const TIME = "read the time from `now`; store deadlines and check them on `tick`";

/** The functions of `Math` that return the same results in every engine version. */
const EXACT_MATH = "abs ceil clz32 floor imul max min round sign sqrt trunc".split(" ");

/** The forbidden globals. A field with the same name, as in `field.Deno`, is allowed. */
const BELOW_THE_EDGE: readonly WordRule[] = [
  { pattern: word("Deno"), wayOut: "go through a port of src/ports.ts; host/ implements it" },
  { pattern: word("Date"), wayOut: TIME },
  { pattern: word("performance"), wayOut: TIME },
  {
    pattern: word("(?:set|clear)(?:Timeout|Interval|Immediate)|AbortSignal\\s*\\.\\s*timeout"),
    wayOut: TIME,
  },
  {
    pattern: word(`Math(?!\\s*\\.\\s*(?:${EXACT_MATH.join("|")})\\b)`),
    wayOut: `only Math.${
      EXACT_MATH.join(", ")
    } give the same result everywhere; base/random.ts has random numbers`,
  },
  { pattern: word("crypto"), wayOut: "take random numbers from the Entropy port, hash with base/hash.ts" },
  {
    pattern: word("Intl"),
    wayOut: "write the formatting code yourself, because JavaScript engines format differently",
  },
  {
    pattern: /\.\s*(?:localeCompare|toLocale\w*)\b/g,
    wayOut:
      "compare strings with `<`, and write formatting code yourself: JavaScript engines sort and format differently",
  },
  { pattern: word("globalThis"), wayOut: "use the global by its own name, so that these rules find it" },
  {
    pattern: word("process|fetch|WebSocket|Worker"),
    wayOut: "go through a port of src/ports.ts; host/ implements it",
  },
];

/** Finds forbidden globals in a file. Applies to files that `EDGES` in `scripts/tidy.ts` does not list. */
export function checkPurity(file: SourceText): Problem[] {
  return BELOW_THE_EDGE.flatMap(({ pattern, wayOut }) =>
    [...file.code.matchAll(pattern)].map((match) => ({
      path: file.path,
      line: file.lineOf(match.index),
      rule: `uses ${match[0].replaceAll(/\s/g, "")}, which only the EDGES listed in scripts/tidy.ts may use`,
      wayOut,
    }))
  );
}

function word(source: string): RegExp {
  return new RegExp(`(?<![\\w$#]|(?<!\\.\\.)\\.\\s*)(?:${source})(?![\\w$])`, "g");
}
