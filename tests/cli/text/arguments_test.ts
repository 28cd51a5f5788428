/** Tests of `src/cli/text/arguments.ts`. @module */
import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import {
  parseAddress,
  parseArguments,
  parseDurationMs,
  UsageError,
} from "../../../src/cli/text/arguments.ts";
import { nearestOf } from "../../../src/base/nearest.ts";

const FLAGS = {
  timeout: { value: "TIME", help: "" },
  replica: { value: "IDS", help: "" },
  limit: { value: "N", help: "" },
  json: { help: "" },
  help: { help: "", short: "h" },
};

function parsed(...args: string[]): { words: readonly string[]; flags: Record<string, string> } {
  const { words, flags } = parseArguments(args, FLAGS);
  return { words, flags: Object.fromEntries(flags) };
}

function problem(...args: string[]): string {
  return assertThrows(() => parseArguments(args, FLAGS), UsageError).message;
}

Deno.test("words are not changed", () => {
  assertEquals(parsed("put", "007", "1e3", "").words, ["put", "007", "1e3", ""]);
});

Deno.test("a word that starts with a dash and a digit is a value, and so is a single dash", () => {
  assertEquals(parsed("put", "7", "-12").words, ["put", "7", "-12"]);
  assertEquals(parsed("put", "7", "-1.5", "-").words, ["put", "7", "-1.5", "-"]);
});

Deno.test("flags may appear before, between and after words", () => {
  assertEquals(parsed("--json", "wait", "--timeout", "10s", "up", "--replica=r1,r3", "-h"), {
    words: ["wait", "up"],
    flags: { json: "", timeout: "10s", replica: "r1,r3", help: "" },
  });
});

Deno.test("two dashes end the flags", () => {
  assertEquals(parsed("put", "--json", "--", "7", "--json", "-1", "--"), {
    words: ["put", "7", "--json", "-1", "--"],
    flags: { json: "" },
  });
});

Deno.test("an unknown flag is an error that names the nearest known one", () => {
  const way = "(a value that starts with - goes after --)";
  assertEquals(problem("--time-out", "2s"), `unknown flag --time-out; did you mean --timeout? ${way}`);
  assertEquals(problem("--rep", "r1"), `unknown flag --rep; did you mean --replica? ${way}`);
  assertEquals(
    problem("get", "--xyzzy"),
    `unknown flag --xyzzy; known: --timeout --replica --limit --json --help ${way}`,
  );
  assertEquals(problem("-x"), `unknown flag -x; known: --timeout --replica --limit --json --help ${way}`);
  assertThrows(() => parseArguments(["--constructor"], FLAGS), UsageError);
});

Deno.test("an error shows only the start of a text that was taken for a flag", () => {
  const pem = "-----BEGIN PRIVATE KEY-----\nSECRET\nSECRET==\n-----END PRIVATE KEY-----\n";
  const texts = [
    [pem, "-----BEGIN PRIVATE …"],
    [pem.replaceAll("=", ""), "-----BEGIN PRIVATE …"],
    [pem.replaceAll("\n", ""), "-----BEGIN PRIVATE …"],
    [pem.replaceAll("\n", "\\n"), "-----BEGIN PRIVATE …"],
    ["---\r\nkey: SECRET", "---…"],
    ["-- the password is: SECRET", "-- the password is:…"],
    [`--${"a".repeat(40)}SECRET`, `--${"a".repeat(17)}…`],
  ] as const;
  for (const [text, start] of texts) {
    assertEquals(
      problem("put", "k", text),
      `unknown flag ${start}; a value that starts with - goes after --`,
    );
    assertEquals(
      problem("--timeout", text),
      `--timeout needs a value, but "${start}" follows: write --timeout=TIME if that is the value`,
    );
    assertEquals(problem(`--json=${text}`), `--json takes no value, but "${start}" was given`);
  }
  assertStringIncludes(problem(`--json=quartet-secret.${"a".repeat(64)}`), '"quartet-secret.…"');
  for (const flag of ["--insecure-skip-tls-verify", "---json", "--limit 5"]) {
    assertStringIncludes(problem(flag), `unknown flag ${flag}; `);
  }
});

Deno.test("a missing and an unexpected value of a flag are errors", () => {
  assertEquals(problem("--timeout"), "--timeout needs a value: --timeout TIME");
  assertEquals(problem("--timeout="), "--timeout needs a value: --timeout TIME");
  assertEquals(
    problem("--timeout", "--json"),
    '--timeout needs a value, but "--json" follows: write --timeout=--json if that is the value',
  );
  assertEquals(problem("--json=yes"), '--json takes no value, but "yes" was given');
});

Deno.test("names, times and addresses may have blanks around them, and any case", () => {
  assertEquals(parsed("--replica", " R1,r3 ", "--limit", "5 ").flags, { replica: "r1,r3", limit: "5" });
  assertEquals(parseDurationMs(" 500MS", "timeout"), 500);
  assertEquals(parseAddress("LocalHost:7411 ", "connect"), { host: "localhost", port: 7411 });
});

Deno.test("a thousands separator is rejected if a whole number is needed", () => {
  assertEquals(problem("--limit", "100.000"), "--limit 100.000 is a fraction; write 100000");
  assertThrows(() => parseDurationMs("10.000ms", "for"), UsageError, "--for 10.000ms: not a duration");
  assertEquals(parseDurationMs("1.500s", "for"), 1500);
});

Deno.test("durations need a unit", () => {
  assertEquals(["500ms", "2s", "1.5m", "24h"].map((text) => parseDurationMs(text, "timeout")), [
    500,
    2000,
    90_000,
    86_400_000,
  ]);
  const wrong: [string, string][] = [
    ...["2", "s", "-1s", "1e9s", "2 s", ""].map((text): [string, string] => [text, "not a duration"]),
    ["0s", "too short"],
    ["25h", "too long"],
  ];
  for (const [text, problem] of wrong) {
    const error = assertThrows(() => parseDurationMs(text, "timeout"), UsageError);
    assertEquals(
      error.message,
      `--timeout ${text}: ${problem}; allowed: 1ms to 24h, such as 500ms, 2s, 1m`,
    );
  }
});

Deno.test("a duration may have several units, from the greatest to the least", () => {
  const texts = ["1h30m", "1m30s", "1m5ms", "1s500ms", "0d1H0m1.5s"];
  assertEquals(texts.map((text) => parseDurationMs(text, "for")), [
    5_400_000,
    90_000,
    60_005,
    1500,
    3_601_500,
  ]);
  for (const text of ["1h30", "30m1h", "1m1m", "1h 30m", "1s10.000ms", "h30m"]) {
    assertThrows(() => parseDurationMs(text, "for"), UsageError, "not a duration");
  }
});

Deno.test("two values of a flag are an error, unless the flag is overridable", () => {
  const read = (...args: string[]): string[] => [
    ...parseArguments(args, FLAGS, { overridable: { timeout: FLAGS.timeout } }).flags.values(),
  ];
  assertEquals(read("--timeout=1s", "--limit=1", "--timeout=2s", "--limit=1"), ["2s", "1"]);
  assertThrows(() => read("--limit=1", "--limit=2"), UsageError, "--limit is given twice; keep one");
});

Deno.test("addresses are host and port", () => {
  assertEquals(parseAddress("127.0.0.1:7411", "connect"), { host: "127.0.0.1", port: 7411 });
  assertEquals(parseAddress("[::1]:1", "connect"), { host: "::1", port: 1 });
  for (const text of ["127.0.0.1", ":7411", "a:0", "a:65536", "a b:1"]) {
    assertThrows(() => parseAddress(text, "connect"), UsageError, `--connect ${text}: not an address`);
  }
});

Deno.test("the most similar word is suggested, if there is one", () => {
  assertEquals(nearestOf("statsu", ["status", "get", "put"]), "status");
  assertEquals(nearestOf("gt", ["status", "get", "put"]), "get");
  assertEquals(nearestOf("frobnicate", ["status", "get", "put"]), undefined);
});
