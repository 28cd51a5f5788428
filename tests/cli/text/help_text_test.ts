/** Tests of the help pages and their format. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import pc from "picocolors";
import { quartetCommand } from "../../../src/testing/quartet_command.ts";
import { CLIENT_FLAGS } from "../../../src/cli/verb_run.ts";
import { clientPage, clientReference, verbPage } from "../../../src/cli/console/client_help.ts";
import { LOCAL_VERBS } from "../../../src/cli/console/completion.ts";
import { REPLICA_FLAGS, replicaPage } from "../../../src/cli/replica/help.ts";
import { CLIENT_EXITS } from "../../../src/cli/text/exit_codes.ts";
import { helpText } from "../../../src/cli/text/help_text.ts";
import { widthOf } from "../../../src/cli/text/table.ts";
import { VERBS } from "../../../src/cli/verb_table.ts";
import { manualPage } from "../../../src/manual/manual.ts";
import { ERRORS } from "../../../src/protocol/error_codes.ts";
import { unless, WHY_NOT_LINUX } from "../../harness/abilities.ts";
import { binaryUnderTest, runCommand, runQuartet } from "../../harness/processes.ts";

// deno-lint-ignore no-boolean-literal-for-arguments
const PLAIN = pc.createColors(false);
// deno-lint-ignore no-boolean-literal-for-arguments
const COLOURED = pc.createColors(true);

const PAGE = `a – title that is wrapped as well where it is long

DESCRIPTION
One paragraph that
goes on.

FLAGS
  --flag FILE  what it is, in more words than fit
  verbatim that is not wrapped, however narrow
`;

Deno.test("a page is wrapped to the terminal, with a hanging indent for meanings", () => {
  assertEquals(
    helpText(PAGE, { paint: PLAIN, widthMax: 30 }),
    `a – title that is wrapped as
    well where it is long

DESCRIPTION
  One paragraph that goes on.

FLAGS
  --flag FILE  what it is, in
               more words than
               fit
  verbatim that is not wrapped, however narrow`,
  );
});

Deno.test("headings are bold only if colours are on", () => {
  assert(helpText(PAGE, { paint: COLOURED }).includes("\u001b[1mFLAGS"));
  assert(!helpText(PAGE, { paint: PLAIN }).includes("\u001b"));
});

const PAGES = [clientReference(LOCAL_VERBS), replicaPage(), ...[...VERBS, ...LOCAL_VERBS].map(verbPage)];

Deno.test("every page has usage, description and examples, and fits 80 columns", () => {
  for (const page of PAGES) {
    const text = helpText(page, { paint: PLAIN });
    for (const heading of ["USAGE", "DESCRIPTION", "EXAMPLES"]) assertStringIncludes(text, `\n${heading}\n`);
    const long = text.split("\n").filter((line) => widthOf(line) > 80 && !line.startsWith("  quartet "));
    assertEquals(long, []);
  }
});

Deno.test("the description of a term has no line breaks in the source of a page", () => {
  for (const page of PAGES) {
    const broken = page.split("\n").filter((line, at, lines) =>
      /^ {10,}\S/.test(line) && /\S {2,}\S|^ {10,}/.test(lines[at - 1]!)
    );
    assertEquals(broken, []);
  }
});

Deno.test("one long term does not squeeze the descriptions of a page into a narrow column", () => {
  for (const page of PAGES) {
    assertEquals(helpText(page, { paint: PLAIN }).match(/^ {41,}.*/m)?.[0], undefined);
  }
});

Deno.test("the two first pages fit on two screens, and name every verb and the topic with the rest", async () => {
  for (const args of [["--help"], ["client", "--help"]]) {
    const { stdout } = await runQuartet(args);
    const lines = stdout.trimEnd().split("\n");
    assert(lines.length <= 62 && lines.every((line) => widthOf(line) <= 80), stdout);
    for (const { name } of [...VERBS, ...LOCAL_VERBS].filter(({ name }) => name !== "watch-leader")) {
      assertMatch(stdout, new RegExp(` ${name}\\s`));
    }
    assertStringIncludes(stdout, "quartet help environment");
  }
  const { stdout } = await runQuartet(["help", "environment"]);
  for (const term of ["QUARTET_TOKEN", "~/.quartet_history", ...CLIENT_EXITS.map(({ exit }) => exit)]) {
    assertStringIncludes(stdout, `\n  ${term} `);
  }
});

Deno.test("help begins with the examples", async () => {
  for (const args of [["-h"], ["client", "-h"], ["help", "replica"], ["client", "help", "fault"]]) {
    assertMatch((await runQuartet(args)).stdout, /^quartet.*\n(.+\n)?\nEXAMPLES\n/);
  }
});

Deno.test("quartet takes each spelling of help and version, and refuses other flags", async () => {
  for (const args of [["-V"], ["version"], ["--version", "--json"], ["client", "--version", "get"]]) {
    assertMatch((await runQuartet(args)).stdout, /^quartet \d/);
  }
  for (const args of [["-h", "lab"], ["--help", "lab"], ["help", "lab", "--version"]]) {
    assertEquals((await runQuartet(args)).stdout, manualPage("lab"));
  }
  const refusals = [
    [["help", "check"], "check is a verb of the client: quartet client help check"],
    [["help", "007"], 'no help page for "007"'],
    [["--verison"], 'unknown subcommand "--verison"; did you mean --version?'],
    [["--json", "--version"], 'unknown subcommand "--json"'],
    [["--help", "--all"], 'unknown subcommand "--all"'],
    [["-----BEGIN PRIVATE KEY-----\nSECRET"], 'unknown subcommand "-----BEGIN PRIVATE …"'],
    [["-_"], 'unknown subcommand "-_"'],
    [["--_=x"], 'unknown subcommand "--_=x"'],
    [["--help", "007"], 'no help page for "007"'],
    [["--", "client"], 'unknown subcommand "--"'],
  ] as const;
  for (const [args, text] of refusals) {
    const { code, stderr } = await runQuartet(args);
    assertEquals(code, 64);
    assertStringIncludes(stderr, text);
  }
});

Deno.test("the pages name every flag, every verb and every exit code", () => {
  for (const name of Object.keys(CLIENT_FLAGS)) assertStringIncludes(clientPage(), `--${name}`);
  for (const name of Object.keys(REPLICA_FLAGS)) assertStringIncludes(replicaPage(), `--${name}`);
  for (const verb of [...VERBS, ...LOCAL_VERBS]) {
    assertEquals(
      clientReference(LOCAL_VERBS).includes(`\n  ${verb.name} `),
      verb.name !== "watch-leader",
      verb.name,
    );
    for (const [name, { isHidden }] of Object.entries(verb.flags)) {
      assertEquals(verbPage(verb).includes(`--${name}`), !isHidden, name);
    }
  }
});

Deno.test("the help lists every error code under its exit code", () => {
  assertEquals(CLIENT_EXITS.map(({ exit }) => exit).slice(0, 3), [0, 1, 2]);
  const listed = CLIENT_EXITS.flatMap(({ exit, codes }) => codes.map((code) => `${code} ${exit}`));
  // No replica of this version sends `corrupt` to a client.
  const sent = Object.entries(ERRORS).filter(([code]) => code !== "corrupt");
  assertEquals(listed.sort(), sent.map(([code, { exit }]) => `${code} ${exit}`).sort());
});

Deno.test({
  ...unless(WHY_NOT_LINUX, "an answer that cannot be written to stdout ends with 74 and an error on stderr"),
  async fn(): Promise<void> {
    const [command, words] = quartetCommand(binaryUnderTest(), ["client", "--help"]);
    const { code, stderr } = await runCommand("sh", ["-c", 'exec "$0" "$@" >/dev/full', command, ...words]);
    assertEquals(code, 74);
    assertStringIncludes(stderr, "its output cannot be written to stdout: No space left on device");
    assertEquals(stderr.trim().split("\n").length, 1);
  },
});

Deno.test("help with --json is one object", async () => {
  const { code, stdout } = await runQuartet(["client", "--json", "help", "put"]);
  assertEquals(code, 0);
  assertStringIncludes((JSON.parse(stdout) as { help: string }).help, "EXAMPLES");
});
