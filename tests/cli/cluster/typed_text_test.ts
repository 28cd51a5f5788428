/** Tests of values, keys and quotes as users type them in scripts. @module */
import { assertEquals, assertMatch, assertRejects, assertStringIncludes, assertThrows } from "@std/assert";
import { linesOf } from "../../../src/cli/console/script.ts";
import { parseArguments, UsageError } from "../../../src/cli/text/arguments.ts";
import { placeText } from "../../../src/config/cluster.ts";
import { answered, clusterTest, runQuartet } from "../../harness/processes.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const OPTIONS = {
  inProcess: true,
  settings: PATIENT,
  replicas: 1,
  http: true,
  keyspaces: {
    main: { keys: "byte", partitioner: "all", replication: 1, default_level: "ONE" },
    items: { keys: "text", partitioner: "all", replication: 1, default_level: "ONE" },
  },
};

clusterTest(
  "a script stores values as they were typed, or says how to write them",
  OPTIONS,
  async (cluster) => {
    /** Puts this text. Returns the value of the key after that, and the messages. */
    const put = async (text: string): Promise<[value: string, told: string]> => {
      const { stdout, stderr } = await cluster.clientWithInput(
        `put 7 before\nput 7 ${text}\nget 7\n`,
        "--keep-going",
      );
      return [stdout.replace(/\n$/, ""), stderr.split("\n").slice(1).join("\n")];
    };
    const stored: [string, string, RegExp][] = [
      ["“hello”", "“hello”", /^warning: this stores "“hello”" with its curly quotes; only ' and " quote\n/],
      ["hello;", "hello;", /^warning: this stores "hello;" with its semicolon/],
      ["''", "", /^ok/],
      ["#", "#", /^ok/],
      [`'{"a":1}' one`, '{"a":1}', /^ok/],
      ["'it'\\''s' one", "it's", /^ok/],
      ["two\\ words", "two words", /^ok/],
      [`"C:\\temp"`, "C:\\temp", /^ok/],
      [`name:"John Smith"`, "name:John Smith", /^warning: the quotes are not stored: name:John Smith\n/],
      ["'a\r\ndelete 7\r\n  b'", "a\ndelete 7\n  b", /^ok/],
    ];
    for (const [text, value, told] of stored) {
      const [found, notes] = await put(text);
      assertEquals(found, value, text);
      assertMatch(notes, told, text);
    }
    const refused: [string, string][] = [
      [`{"a":1}`, `write '{"a":1}'`],
      ["C:\\temp\\new", "write 'C:\\temp\\new'"],
      ["hello  # greet", "a comment needs a line of its own"],
      ["-h", "nothing was stored; to see the help: help put; to store -h as text: put -- 7 -h"],
      ["hello\u00a0", `there is a no-break space next to "hello"`],
      ["\u3000hello\u3000one", `there is an ideographic space next to "hello"`],
      [
        "“two words”",
        `do not quote: put a value with spaces in ' or ", as in put 7 'two words'`,
      ],
    ];
    for (const [text, told] of refused) {
      const [found, notes] = await put(text);
      assertEquals(found, "before", text);
      assertStringIncludes(notes, told);
    }
    assertEquals((await cluster.clientWithInput("put\u00a07\u00a0web one\u00a0\nget 7\n")).stdout, "web\n");

    for (const word of ["-h", "--help"]) {
      const help = await cluster.client("put", "7", word);
      assertEquals([help.code, help.stdout], [2, ""], word);
    }
    assertEquals((await cluster.client("put", "--", "7", "-h")).code, 0);
    assertEquals((await cluster.client("get", "7")).stdout, "-h\n");
    assertEquals((await cluster.client("put", "--help")).code, 0);
  },
);

Deno.test("a flag whose value may be any text accepts the empty text", () => {
  const flags = { "if-value": { value: "VALUE", help: "" }, after: { value: "KEY", help: "" } };
  for (const words of [["--if-value="], ["--if-value", ""]]) {
    assertEquals(parseArguments(words, flags).flags.get("if-value"), "");
  }
  assertThrows(() => parseArguments(["--after="], flags), UsageError, "--after needs a value");
});

Deno.test("the byte-order mark of a script selects its encoding, and invalid bytes are reported with their line", async () => {
  const read = async (...chunks: Uint8Array[]): Promise<string[]> =>
    await Array.fromAsync(linesOf(ReadableStream.from(chunks)));
  const text = "put 7 größe\r\nget 7";
  const lines = ["put 7 größe", "get 7"];
  const latin = Uint8Array.from(text, (character) => character.charCodeAt(0));
  const wide = new Uint8Array(
    Uint16Array.from(`\ufeff${text}`, (character) => character.charCodeAt(0)).buffer,
  );
  assertEquals(await read(wide), lines);
  assertEquals(await read(wide.subarray(0, 15), wide.subarray(15)), lines);
  assertEquals(await read(new TextEncoder().encode(`\ufeff${text}`)), lines);
  await assertRejects(() => read(latin), UsageError, "the script is not UTF-8 (line 1)");
  await assertRejects(() => read(new TextEncoder().encode("get 1\n"), latin), UsageError, "(line 2)");
  await assertRejects(() => read(wide.subarray(2)), UsageError, "the script is not UTF-8 (line 1)");
});

clusterTest(
  "an open quote continues on the next line, and errors name the line that opened it",
  OPTIONS,
  async (cluster) => {
    const failed = await cluster.clientWithInput("put 7 'kept'\n\nput 300 'a\ndelete 7\n'\nget 7\n");
    assertEquals([failed.code, failed.stdout], [2, ""]);
    assertMatch(failed.stderr, /\nline 3 failed with exit code 2: put 300 'a; stopped/);

    const pem = "-----BEGIN PRIVATE KEY-----\nSECRET==\n-----END PRIVATE KEY-----";
    const script = `set 7 '${pem}'\ncas 7 '${pem.replaceAll("\n", "")}' --absent\n`;
    const wayOut = "error: unknown flag -----BEGIN PRIVATE …; a value that starts with - goes after --";
    const notes = (await cluster.clientWithInput(script, "--keep-going")).stderr.trimEnd().split("\n");
    assertEquals(notes, [
      `${wayOut}, or in a file: --file FILE`,
      "line 1 failed with exit code 2: set 7 '-----BEGIN PRIVATE …",
      wayOut,
      "line 4 failed with exit code 2: cas 7 '-----BEGIN PRIVATE …",
    ]);

    const open = await cluster.clientWithInput("get 7\nput 7 'a\ndelete 7\n");
    assertEquals([open.code, open.stdout], [2, "kept\n"]);
    assertMatch(
      open.stderr,
      /error: the quote ' is not closed.*\nline 2 failed .*: put 7 'a; stopped/,
    );

    // It is unclear where such a value ends, so the rest is not run, even with --keep-going.
    const torn = await cluster.clientWithInput(
      "put 7 'Dear John,\nI don't\ndelete 7\n'\nget 7\n",
      "--keep-going",
    );
    assertEquals([torn.code, torn.stdout], [2, ""]);
    assertMatch(torn.stderr, /within '…' write '\\'' for a '.*\nline 1 failed .*; stopped\n$/);
    assertEquals((await cluster.client("get", "7")).stdout, "kept\n");

    const json = await cluster.clientWithInput("put 7 'a\nb'\nget 7\n", "--json");
    assertEquals(
      json.stdout.trimEnd().split("\n").map((line) => (JSON.parse(line) as { line: number }).line),
      [1, 3],
    );
  },
);

clusterTest("listed keys and the flag for the next page can be typed back", OPTIONS, async (cluster) => {
  const keys = ["می\u200cخواهم", "👩\u200d💻", "abc\u202edef", "it's", "a&b", "-x", "two  words"];
  for (const key of keys) {
    assertEquals((await cluster.client("--keyspace=items", "put", "--", key, "x")).code, 0);
  }
  const listed = await cluster.client("--keyspace", "items", "keys");
  assertEquals(listed.stdout.trimEnd().split("\n").sort(), [...keys].sort());
  assertEquals((await cluster.client("--keyspace", "items", "put", "new\nline\u001b", "x")).code, 0);
  assertStringIncludes(
    (await cluster.client("--keyspace", "items", "keys")).stdout,
    "\nnew\\u000aline\\u001b\n",
  );

  // In a script, the hint of each page leads to the next page, until the end.
  const found: string[] = [];
  let line = "keys --limit 1";
  while (found.length <= keys.length) {
    const { stdout, stderr, code } = await cluster.clientWithInput(`use items\n${line}\n`);
    assertEquals(code, 0, `${line}: ${stderr}`);
    found.push(stdout.trimEnd());
    const [, hint] = /maybe more; continue with (--after.*)\n/.exec(stderr) ?? [];
    if (hint === undefined) break;
    line = `keys --limit 1 ${hint}`;
  }
  assertEquals(new Set(found).size, keys.length + 1, found.join("|"));
});

clusterTest(
  "a failure names its cause and the command to use instead",
  // With a strong keyspace, a lone replica waits twice `redial_cap_ms` for unknown peers before it is ready.
  {
    ...OPTIONS,
    settings: { redial_cap_ms: 50 },
    keyspaces: {
      ...OPTIONS.keyspaces,
      ledger: { keys: "text", mode: "strong", partitioner: "all", replication: 1 },
    },
  },
  async (cluster) => {
    const told = async (...args: string[]): Promise<string> => (await cluster.client(...args)).stderr;
    assertStringIncludes(
      await told("put", "ann", "x"),
      'keyspace "main" has byte keys, 0 to 255; for text keys: --keyspace items\n',
    );
    assertStringIncludes((await cluster.clientWithInput("get ann\n")).stderr, "; for text keys: use items\n");
    assertMatch(
      await told("get", "7;"),
      /^warning: the key is "7;" with its semicolon; .*\n.*not a byte key.*\n$/,
    );
    for (const verb of ["locate", "inspect"]) {
      assertStringIncludes(await told(verb, "ann"), "; for text keys: --keyspace items\n");
    }
    assertStringIncludes(
      await told("cas", "ann", "x", "y"),
      'with mode = "strong"\nfor a strong keyspace: --keyspace ledger\n',
    );
    assertStringIncludes(await told("keys", "user:"), "for text keys: --keyspace items\n");
    assertStringIncludes(await told("keys", "*"), "omit it to list all keys\n");
    assertStringIncludes(
      await told("keys", "user:*", "--keyspace", "items"),
      "no keys that start with 'user:*'; PREFIX is not a pattern: write user: without the *\n",
    );
    const { host, port, httpPort } = cluster.places[0]!;
    const direct = await runQuartet(["client", "--connect", placeText({ host, port }), "put", "ann", "x"]);
    assertStringIncludes(direct.stderr, "for text keys: --keyspace items\n");
    const http = await answered(["client", "--connect", placeText({ host, port: httpPort }), "get", "7"]);
    assertEquals(http.code, 8, http.stderr);
    assertMatch(http.stderr, /speaks HTTP; use the replica's address/);
    assertEquals(
      (await runQuartet(["client", "--connect", placeText({ host, port }), "put", "7", "x"])).code,
      0,
    );

    const slash = await fetch(`http://${placeText({ host, port: httpPort })}/v1/keyspaces/items/keys/a/b`);
    assertStringIncludes(
      await slash.text(),
      "a slash within a key is written %2F: /v1/keyspaces/items/keys/a%2Fb",
    );

    const text = await Deno.readTextFile(cluster.config);
    await Deno.writeTextFile(cluster.config, `${text}\n[keyspace.later]\nkeys = "text"\nreplication = 1\n`);
    assertMatch(
      await told("--keyspace", "later", "get", "x"),
      /keyspace "later" is in the file, but the replica runs without it; to add it/,
    );
  },
);
