/** Tests of `quartet client`: errors of the command line and of connections. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { quartetCommand } from "../../src/testing/quartet_command.ts";
import { binaryUnderTest, clusterTest, LocalCluster, runCommand, runQuartet } from "../harness/processes.ts";
import { unless, whyNoProgram } from "../harness/abilities.ts";
import { typedDeno } from "../../src/cli/local/program.ts";
import { PATIENT } from "../harness/cluster_file.ts";

Deno.test("an invalid command line exits with 2 and a message with the fix, before any connection is opened", async () => {
  const cases: [string[], string][] = [
    [["put", "7"], "put takes KEY VALUE [LEVEL], but 1 argument was given"],
    [
      ["put", "7", "two", "words"],
      'unknown level "words"; allowed: ONE, TWO, THREE, QUORUM, ALL, LINEARIZABLE; put a value with spaces in quotes, ' +
      "as in put 7 'two words'",
    ],
    [
      ["put", "7", "a", "one", "two"],
      "put takes KEY VALUE [LEVEL], but 4 arguments were given: put a value with spaces in quotes, " +
      "as in put 7 'a one two'",
    ],
    [["get", "7", "five"], 'unknown level "five"; allowed: ONE, TWO, THREE, QUORUM, ALL, LINEARIZABLE'],
    [
      ["put", "7", "-----BEGIN PRIVATE KEY-----\nSECRET=="],
      "unknown flag -----BEGIN PRIVATE …; a value that starts with - goes after --, or in a file: --file FILE",
    ],
    [["gte", "7"], 'unknown verb "gte"; did you mean get?'],
    [["GET"], "get takes KEY [LEVEL], but 0 arguments were given"],
    [["set", "7"], "put takes KEY VALUE [LEVEL], but 1 argument was given"],
    [["del"], "delete takes KEY [LEVEL], but 0 arguments were given"],
    [
      ["put", "7", "x".repeat(1000), "tow"],
      'unknown level "tow"; allowed: ONE, TWO, THREE, QUORUM, ALL, LINEARIZABLE; put a value with spaces in quotes, ' +
      `as in put 7 '${"x".repeat(39)}… tow'`,
    ],
    [
      ["get", "7", "\x1b[31m"],
      'unknown level "\\u001b[31m"; allowed: ONE, TWO, THREE, QUORUM, ALL, LINEARIZABLE',
    ],
    [
      ["get", "7", "--require-fresh"],
      "--require-fresh needs a session: add --session with the session of an earlier answer",
    ],
    [
      ["get", "7", "--session", "bad"],
      "--session bad: not a session; allowed: the session of an answer, or new",
    ],
    [["put", "7", "x", "--require-fresh"], "put takes no --require-fresh; it belongs to get"],
    [["get", "7", "--differs"], "get takes no --differs; it belongs to inspect"],
    [
      ["get", "7", "--timeout", "2"],
      "--timeout 2: not a duration; allowed: 100ms to 24h, such as 500ms, 2s, 1m",
    ],
    [
      ["put", "7", "x", "--timeout", "1ms"],
      "--timeout 1ms: too short; allowed: 100ms to 24h, such as 500ms, 2s, 1m",
    ],
    [
      ["--coordinator", "get", "7"],
      "--coordinator get: get is a verb; is the ID missing? --coordinator ID get …",
    ],
    [
      ["put", "7", "x", "--level", "two"],
      "--level: the level is an argument, not a flag; write get KEY LEVEL, put KEY VALUE LEVEL, delete KEY LEVEL",
    ],
    [
      ["get", "keys", "--level", "two"],
      "get takes no --level; it belongs to keys, scan, count, export, import, restore",
    ],
    [
      ["keys", "--level", "most"],
      "--level most: unknown level; allowed: ONE, TWO, THREE, QUORUM, ALL, LINEARIZABLE",
    ],
    [["keys", "--limit", "0"], "--limit 0: not a positive integer"],
    [["scan", "a", "b"], "scan takes [PREFIX], but 2 arguments were given"],
    [
      ["cas", "a", "b"],
      "cas takes KEY EXPECTED NEW, or KEY NEW with --absent or --version STAMP, but 2 arguments were given",
    ],
    [
      ["cas", "a", "b", "c", "--absent"],
      "cas takes KEY NEW with --absent or --version, but 3 arguments were given",
    ],
    [
      ["cas", "a", "b", "--absent", "--version", "1"],
      "--version and --absent cannot be used together",
    ],
    [
      ["delete", "a", "--if-version", "x"],
      '--if-version x: not a version; allowed: the number after "version" in a receipt',
    ],
    [["watch-leader", "a", "b"], "watch-leader takes [KEYSPACE], but 2 arguments were given"],
    [["locate"], "locate takes KEY, but 0 arguments were given"],
    [["inspect", "--trace"], "inspect takes no --trace; it belongs to get, put, cas, delete, increment, txn"],
    [["resolve"], "resolve takes KEY [VALUE] [LEVEL], but no argument was given"],
    [["resolve", "k"], "resolve takes a VALUE or --pick N: the value to keep"],
    [["resolve", "k", "v", "ONE", "x"], "resolve takes KEY [VALUE] [LEVEL], but 4 arguments were given"],
    [
      ["resolve", "k", "v", "--pick", "1"],
      'unknown level "v"; allowed: ONE, TWO, THREE, QUORUM, ALL, LINEARIZABLE',
    ],
    [
      ["resolve", "k", "--pick", "0"],
      "--pick 0: not a positive integer; get --siblings lists the numbers",
    ],
    [["get", "7", "--context", "x"], "get takes no --context; it belongs to put, delete, resolve"],
    [
      ["put", "k", "v", "EX", "10"],
      "put takes KEY VALUE [LEVEL], but 4 arguments were given: put a value with spaces in quotes, as in put k 'v EX 10'",
    ],
    [["use", "main"], "use works only in the console and in scripts; run quartet client without a verb"],
    [["wait", "sideways"], 'wait takes up, converged or safe-to-stop ID, but "sideways" was given'],
    [["status", "r1"], 'status takes no arguments, but "r1" was given'],
    [["get", "7", "--config", "/nope.toml"], "/nope.toml: no such file"],
    [
      ["get", "7", "--connect", "127.0.0.1:1", "--coordinator", "r1"],
      "--coordinator r1 and --connect 127.0.0.1:1 both name the coordinator; use one of them",
    ],
  ];
  for (const [args, message] of cases) {
    const plain = await runQuartet(["client", ...args]);
    assertEquals([plain.code, plain.stdout, plain.stderr], [2, "", `error: ${message}\n`]);
  }
  // The cluster file is fine, so the error does not suggest another one.
  const secret = await runQuartet(["client", "get", "7"], "", { QUARTET_SECRET: "short" });
  const short = "error: QUARTET_SECRET has 5 characters; a secret has 16 to 1024\n";
  assertEquals([secret.code, secret.stdout, secret.stderr], [2, "", short]);
  const json = await runQuartet(["client", "--json", "put", "7"]);
  assertEquals([json.code, json.stderr], [2, ""]);
  assertEquals(JSON.parse(json.stdout), {
    ok: false,
    error: "malformed_request",
    message: "put takes KEY VALUE [LEVEL], but 1 argument was given",
    definite: true,
  });
  const bare = await runQuartet(["client", "--json"]);
  assertEquals([bare.code, bare.stderr], [2, ""]);
  assertEquals(
    (JSON.parse(bare.stdout) as Record<string, unknown>)["message"],
    "no verb was given, and stdin is empty; known: get put cas delete increment txn resolve expire keys scan count watch lock export import backup restore status top inspect locate show repair compact wait watch-leader transfer-leader config setting keyspace member apply upgrade token secret certificate fault workload init check sim completion (see --help)",
  );
});

Deno.test("a refused connection fails a put as unavailable, and the message says that nothing was sent", async () => {
  // Windows takes two seconds to refuse a connection, which is longer than the client waits by default.
  const flags = ["--connect", "127.0.0.1:1", "--timeout", "10s"];
  const { code, stdout, stderr } = await runQuartet(["client", ...flags, "put", "7", "x"]);
  assertEquals([code, stdout], [5, ""]);
  assertEquals(
    stderr,
    "unavailable: connection refused by 127.0.0.1:1; is a replica running there? Nothing was sent.\n",
  );
});

Deno.test("if all replicas of a local cluster are down, the message shows how to start it", async () => {
  await using cluster = await LocalCluster.create({ replicas: 2 });
  const way = binaryUnderTest() === undefined
    ? `${typedDeno()} task cluster -d --config ${cluster.config} starts it`
    : "";
  const put = await cluster.client("put", "7", "x");
  assertEquals(put.code, 5);
  assertMatch(put.stderr, /^unavailable: no replica can be reached \(r1: .*\); is the cluster running\?/);
  assertStringIncludes(put.stderr, way);
  // That command would begin with empty directories.
  assertStringIncludes(put.stderr, "unless its replicas have run with --data");
  for (const verb of ["status", "inspect"]) {
    const { code, stderr } = await cluster.client(verb);
    assertEquals(code, 5);
    assertStringIncludes(stderr, way);
  }
});

clusterTest(
  "values go to stdout, everything else to stderr",
  { inProcess: true, replicas: 3, settings: PATIENT },
  async (cluster) => {
    const put = await cluster.clientWithInput("two\nlines\n", "put", "7", "-", "all");
    assertEquals([put.code, put.stdout], [0, ""]);
    assertMatch(
      put.stderr,
      /^ok {2}acked r1 r2 r3 \(ALL of 3\) {2}written .*\d\.\d{3} by r1 {2}version \d{16} {2}coordinator r1 {2}\d+\.\d ms\n$/,
    );
    const get = await cluster.client("get", "7", "--coordinator", "r3");
    assertEquals([get.code, get.stdout], [0, "two\nlines\n\n"]);
    // The same write, by its time, its author and its version.
    const written = (line: string): string =>
      line.match(/written \S+/)![0] + line.match(/by r1 {2}version \d+/)![0];
    assertEquals(written(get.stderr), written(put.stderr));
    assertMatch(
      get.stderr,
      /^ok {2}answered r\d r\d \(QUORUM of 3\) .* \((now|\d+ \w+ ago)\) .* coordinator r3 /,
    );

    const named = await cluster.client("put", "8", "one");
    assertMatch(named.stderr, /^warning: this stores the text "one"; .*\nok {2}/);
    assertEquals((await cluster.client("get", "8")).stdout, "one\n");
    await cluster.client("put", "--", "9", "--json");
    assertEquals((await cluster.client("get", "9")).stdout, "--json\n");
    await cluster.client("put", "9", "-1");
    assertEquals((await cluster.client("get", "9")).stdout, "-1\n");

    const missing = await cluster.client("get", "10");
    assertEquals([missing.code, missing.stdout], [4, ""]);
    assertMatch(missing.stderr, /^not_found: /);
    const outside = await cluster.client("get", "256");
    assertEquals(outside.code, 2);
    assertMatch(outside.stderr, /^key_out_of_range: .*256.*0 to 255/);

    const json = await cluster.client("--json", "get", "8", "one");
    assertEquals([json.code, json.stderr], [0, ""]);
    const object = JSON.parse(json.stdout) as Record<string, unknown>;
    assertEquals([object["ok"], object["value"], object["level"]], [true, "one", "ONE"]);
    const failed = await cluster.client("--json", "get", "10");
    assertEquals([failed.code, failed.stderr], [4, ""]);
    assertEquals((JSON.parse(failed.stdout) as Record<string, unknown>)["error"], "not_found");
  },
);

clusterTest(
  "status, inspect and wait show which replicas are up and their copies",
  { inProcess: true, replicas: 3, settings: PATIENT },
  async (cluster) => {
    await cluster.client("put", "7", "old", "all");
    await cluster.stop("r3");
    await cluster.client("put", "7", "new", "two");
    const { host, port } = cluster.places[0]!;

    // From one address the client finds the others.
    const status = await runQuartet(["client", "--connect", `${host}:${port}`, "status"]);
    assertEquals(status.code, 0);
    const rows = status.stdout.split("\n");
    assertMatch(rows[0]!, /^replica +address +state +epoch +up for +sees +hints waiting$/);
    // Windows refuses a connection later than status waits.
    assertMatch(
      rows[3]!,
      new RegExp(`^r3 +${host}:${cluster.places[2]!.port} +down: (connection refused by|no answer from) `),
    );

    const inspect = await cluster.client("inspect", "7", "--replica", "r1,r2");
    assertEquals(inspect.code, 0);
    assertMatch(inspect.stdout, /^key +r1 +r2\n7 +"new" \d{16} r1 +"new" \d{16} r1\n$/);
    assertEquals(inspect.stderr, "1 key, all equal\n");

    const up = await cluster.answeredWait("up", "--timeout", "200ms");
    assertEquals(up.code, 6);
    assertMatch(up.stderr, /^timeout: not up after 200 ms: .*r3 is down/);
    assertEquals((await cluster.client("wait", "converged", "--replica", "r1,r2")).code, 0);

    await cluster.start("r3");
    await cluster.waitUp();
    assertEquals((await cluster.client("wait", "converged", "--timeout", "10s")).code, 0);
    const all = await cluster.client("--json", "inspect", "--differs");
    const object = JSON.parse(all.stdout) as { keys: unknown[]; key_count: number; differing_count: number };
    assertEquals([object.keys, object.key_count, object.differing_count], [[], 1, 0]);
  },
);

clusterTest(
  "only the replicas of a keyspace are compared",
  { inProcess: true, replicas: 3, keyspace: { replication: 2 }, settings: PATIENT },
  async (cluster) => {
    assertEquals((await cluster.client("put", "7", "x", "all")).code, 0);
    const { host, port } = cluster.places[2]!;
    const ways = [["--config", cluster.config], ["--connect", `${host}:${port}`]];
    for (const way of ways) {
      const inspect = await runQuartet(["client", ...way, "inspect"]);
      assertMatch(inspect.stdout, /^key +r1 +r2 +r3\n7 +"x" \d{16} r1 +"x" \d{16} r1 +no copy\n$/);
      assertEquals(inspect.stderr, "1 key, all equal\n");
      const converged = await runQuartet(["client", ...way, "wait", "converged", "--timeout", "20s"]);
      assertEquals(converged.code, 0, converged.stderr);
      const script = await runQuartet(
        ["client", ...way],
        "wait converged --timeout 20s\ninspect --differs\n",
      );
      assertEquals([script.code, script.stdout], [0, ""], script.stderr);
    }
    // The third replica holds no copies, so converged ignores it, but up does not.
    await cluster.stop("r3");
    assertEquals((await cluster.client("wait", "converged", "--timeout", "20s")).code, 0);
    assertEquals((await cluster.client("wait", "up", "--timeout", "300ms")).code, 6);
    await cluster.stop("r2");
    const away = await cluster.answeredWait("converged", "--timeout", "300ms");
    assertMatch(away.stderr, /^timeout: not converged after 300 ms: r2 is down/);
  },
);

clusterTest(
  "wait converged names a stopped replica once, not once for each keyspace",
  { inProcess: true, replicas: 2, keyspaces: { main: {}, other: {} }, settings: PATIENT },
  async (cluster) => {
    await cluster.stop("r2");
    const { stderr } = await cluster.answeredWait("converged", "--timeout", "300ms");
    assertEquals(stderr.match(/r2 is down/g)?.length, 1, stderr);
  },
);

clusterTest(
  "the error names what differs: secret, cluster or replica id",
  { inProcess: true, replicas: 2, top: { secret: "a secret of many characters" }, settings: PATIENT },
  async (cluster) => {
    assertEquals((await cluster.client("put", "1", "x", "all")).code, 0);
    const { host, port } = cluster.places[0]!;
    const bare = await runQuartet(["client", "--connect", `${host}:${port}`, "get", "1"]);
    assertEquals(bare.code, 8);
    assertMatch(bare.stderr, /^unauthorized: .*; this cluster has a secret: add --config FILE/);
    const withSecret = await runQuartet([
      "client",
      "--connect",
      `${host}:${port}`,
      "--config",
      cluster.config,
      "get",
      "1",
    ]);
    assertEquals(withSecret.stdout, "x\n");

    const text = await Deno.readTextFile(cluster.config);
    const variants: [string, string, RegExp][] = [
      [text.replace("a secret of", "another secret of"), "secret", /^unauthorized: /],
      [text.replace('cluster = "test"', 'cluster = "barn"'), "cluster", /"barn"|barn/],
      [swapIds(text), "ids", /^wrong_cluster: .* is r[12], but the configuration says r[12]/],
    ];
    for (const [variant, name, expected] of variants) {
      const path = join(cluster.directory, `${name}.toml`);
      await Deno.writeTextFile(path, variant);
      const { code, stderr } = await runQuartet(["client", "--config", path, "get", "1"]);
      assertEquals(code, 8, `${name}: ${stderr}`);
      assertMatch(stderr, expected);
      assert(!stderr.includes("many characters"), stderr);
    }
  },
);

function swapIds(text: string): string {
  return text.replace('id = "r1"', 'id = "x"').replace('id = "r2"', 'id = "r1"').replace(
    'id = "x"',
    'id = "r2"',
  );
}

clusterTest(
  unless(
    await whyNoProgram("bash"),
    "top and status --watch end without an error when their reader closes the pipe",
  ),
  { inProcess: true, replicas: 1 },
  async (cluster) => {
    for (const verb of [["top"], ["status", "--watch"]]) {
      const words = ["client", "--config", cluster.config, ...verb, "--every", "20ms", "--for", "10m"];
      const [command, args] = quartetCommand(binaryUnderTest(), words);
      const line = [command, ...args].map((word) => `'${word}'`).join(" ");
      const ended = await runCommand("bash", ["-c", `${line} | head -n 1; echo \${PIPESTATUS[0]}`]);
      assertMatch(ended.stdout, /^.+\n0\n$/);
      assertEquals(ended.stderr, "");
    }
  },
);
