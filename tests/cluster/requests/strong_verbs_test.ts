/** Tests of the client's verbs for strong keyspaces, on real replicas. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest } from "../../harness/processes.ts";

const OPTIONS = {
  inProcess: true,
  replicas: 3,
  keyspaces: { main: { keys: "byte" }, ledger: { keys: "text", mode: "strong" } },
};

clusterTest(
  "cas writes only if the key holds the expected value or version, or does not exist",
  OPTIONS,
  async (cluster) => {
    const ledger = async (...words: string[]): Promise<{ code: number; text: string }> => {
      const { code, stdout, stderr } = await cluster.client("--keyspace", "ledger", ...words);
      return { code, text: stdout + stderr };
    };
    const first = JSON.parse((await ledger("--json", "cas", "a", "1", "--absent")).text);
    assertEquals([first.ok, first.created], [true, true]);
    const again = await ledger("cas", "a", "1", "--absent");
    assertEquals(again.code, 3, again.text);
    assertStringIncludes(again.text, `current value: "1"  version ${first.version.stamp}\n`);
    assertEquals((await ledger("cas", "a", "2", "--version", String(first.version.stamp))).code, 0);
    assertEquals((await ledger("cas", "a", "1", "3")).code, 3);
    assertEquals((await ledger("cas", "a", "2", "3")).code, 0);
    assertEquals((await ledger("delete", "a", "--if-value", "2")).code, 3);
    assertEquals((await ledger("delete", "a", "--if-value", "3")).code, 0);
    const gone = await ledger("cas", "a", "3", "4");
    assertEquals(gone.code, 3);
    assertStringIncludes(gone.text, "current value: none\n");
    const piped = await cluster.clientWithInput(
      "from stdin",
      "--keyspace",
      "ledger",
      "cas",
      "b",
      "-",
      "--absent",
    );
    assertEquals(piped.code, 0, piped.stderr);
    // A get at ONE reads the coordinator's copy, which may lag behind.
    await eventually(async () => (await ledger("get", "b", "ONE")).text.startsWith("from stdin\n"), {
      withinMs: 10_000,
      what: "the coordinator has the value",
    });
    const repaired = await ledger("repair", "ledger");
    assertEquals(repaired.code, 2);
    assertStringIncludes(repaired.text, "its log keeps all copies equal");
    const { code, stderr } = await cluster.client("cas", "7", "1", "2");
    assertEquals(code, 2);
    assertStringIncludes(stderr, 'use a keyspace with mode = "strong"');
  },
);

clusterTest(
  "transfer-leader moves the leadership; watch-leader and status show it",
  OPTIONS,
  async (cluster) => {
    assertEquals((await cluster.client("--keyspace", "ledger", "put", "a", "1")).code, 0);
    const led = JSON.parse((await cluster.client("--json", "transfer-leader")).stdout);
    const next = cluster.places.map(({ id }) => id).find((id) => id !== led.leader)!;
    const watching = cluster.client("--json", "watch-leader", "--for", "5s");
    const asked = await cluster.client("transfer-leader", "ledger", "--to", next);
    assertMatch(asked.stderr, new RegExp(`^ok {2}${next} leads ledger, term \\d+\\n$`));
    const stranger = await cluster.client("transfer-leader", "ledger", "--to", "r9");
    assertEquals(stranger.code, 2);
    assertStringIncludes(stranger.stderr, "its replicas are r1 r2 r3");
    // A transfer to the current leader succeeds.
    assertEquals((await cluster.client("transfer-leader", "--to", next)).code, 0);
    const changes = (await watching).stdout.trim().split("\n").map((line) => JSON.parse(line));
    assertEquals(changes.at(-1).leader, next);
    assert(changes.length === 1 || changes.at(-1).without_ms < 1000, JSON.stringify(changes));
    assertMatch((await cluster.client("status")).stdout, new RegExp(`^ledger +${next} +\\d+ `, "m"));
    assertMatch(
      (await cluster.client("locate", "a", "--keyspace", "ledger")).stdout,
      new RegExp(`^${next} +leader`, "m"),
    );
    assertStringIncludes(
      (await cluster.client("watch-leader", "main")).stderr,
      'no strong keyspace "main"; keyspaces with mode = "strong": ledger',
    );
  },
);

clusterTest(
  "watch --limit ends after that many changes, with a cursor that skips none",
  OPTIONS,
  async (cluster) => {
    const ledger = (...words: string[]): ReturnType<typeof cluster.client> =>
      cluster.client("--keyspace", "ledger", ...words);
    for (const key of ["a", "b"]) assertEquals((await ledger("put", key, "1")).code, 0);
    const cut = await ledger("watch", "--after", "0", "--limit", "1");
    assertMatch(cut.stdout, /^.*\tput\ta\t1\n$/);
    assertMatch(cut.stderr, /more changes follow.* --after 0 .*higher --limit/);
    const json = await ledger("watch", "--after", "0", "--limit", "1", "--json");
    const objects = json.stdout.trim().split("\n").map((line) => JSON.parse(line));
    assertEquals(objects.map(({ key, next }) => [key, next]), [[undefined, undefined], ["a", undefined]]);
    const whole = await ledger("watch", "--after", "0", "--limit", "2");
    const waiting = ledger(
      "watch",
      "--after",
      /continue with --after (\S+)/.exec(whole.stderr)![1]!,
      "--limit",
      "1",
    );
    await ledger("delete", "b");
    const { code, stdout } = await waiting;
    assertMatch(stdout, /^.*\tdelete\tb\n$/);
    assertEquals([cut.code, json.code, whole.code, code], [0, 0, 0, 0]);
  },
);

clusterTest(
  "increment prints the new value, and refuses a value that is no integer",
  OPTIONS,
  async (cluster) => {
    const ledger = (...words: string[]): ReturnType<typeof cluster.client> =>
      cluster.client("--keyspace", "ledger", ...words);
    const first = await ledger("increment", "n");
    assertEquals([first.code, first.stdout], [0, "1\n"]);
    assertMatch(first.stderr, /^ok {2}acked .*LINEARIZABLE, 2 of 3 needed/);
    assertEquals((await ledger("incr", "n", "-11")).stdout, "-10\n");
    const { ok, value, version } = JSON.parse((await ledger("--json", "increment", "n", "5")).stdout);
    assertEquals([ok, value, typeof version.stamp], [true, "-5", "number"]);
    await ledger("put", "text", "one");
    const refused = await ledger("increment", "text");
    assertEquals([refused.code, refused.stdout], [3, ""]);
    assertMatch(refused.stderr, /^conflict: key "text" holds a value that is not a counter/);
    assertStringIncludes(refused.stderr, 'current value: "one"');
    const eventual = await cluster.client("increment", "7");
    assertEquals(eventual.code, 2);
    assertStringIncludes(eventual.stderr, "concurrent increments cannot be added up");
    assertStringIncludes(eventual.stderr, "for a strong keyspace: --keyspace ledger");
    assertMatch((await ledger("increment", "n", "1.5")).stderr, /increment 1\.5: not an integer/);
  },
);

clusterTest("txn reads a transaction from a file or stdin, as lines or as JSON", OPTIONS, async (cluster) => {
  const txn = (text: string, ...words: string[]): ReturnType<typeof cluster.client> =>
    cluster.clientWithInput(text, "--keyspace", "ledger", "txn", ...words);
  const made = await txn("# two accounts\nput account 100\n\nput 'the owner' 'ann lee'\n");
  assertEquals([made.code, made.stdout], [0, ""]);
  assertMatch(made.stderr, /^ok {2}acked/);
  const transfer = "if account = 100\nif lock absent\nthen\nput account 90\nincrement savings 10\n" +
    "get 'the owner'\nget lock\nelse\nget account\n";
  const done = await txn(transfer);
  assertEquals([done.code, done.stdout], [0, "savings\t10\nthe owner\tann lee\n"]);
  assertMatch(done.stderr, /^lock does not exist\nok /);
  const file = await Deno.makeTempFile();
  await Deno.writeTextFile(file, transfer);
  const again = await cluster.client("--keyspace", "ledger", "txn", file);
  await Deno.remove(file);
  assertEquals([again.code, again.stdout], [3, "account\t90\n"]);
  assertMatch(again.stderr, /^a condition does not hold\nok {2}answered/);
  const json = await txn(
    '{"if":[{"key":"account","value":"90"}],"then":[{"op":"get","key":"savings"}]}',
    "--json",
  );
  const { succeeded, results, version } = JSON.parse(json.stdout);
  assertEquals([json.code, succeeded, results[0].value, version], [0, true, "10", undefined]);
  const wrong = await txn("if account = 90\nthen\nputt account 1\n");
  assertEquals([wrong.code, wrong.stdout], [2, ""]);
  assertStringIncludes(wrong.stderr, 'line 3: "putt account 1" is not valid; allowed: put KEY VALUE');
  const eventual = await cluster.clientWithInput("put 7 x", "txn");
  assertEquals(eventual.code, 2);
  assertStringIncludes(eventual.stderr, '"main" is an eventual keyspace');
});

clusterTest(
  "wait up waits until a wiped replica has its vote in a strong keyspace again",
  // The request timeout is long. Why: the last get may have to wait for an election on a busy machine.
  { ...OPTIONS, inProcess: false, settings: { request_timeout_ms: 10_000 } },
  async (cluster) => {
    assertEquals((await cluster.client("--keyspace", "ledger", "put", "a", "1")).code, 0);
    assertEquals((await cluster.client("transfer-leader", "--to", "r1")).code, 0);
    await cluster.kill9("r3");
    await Deno.remove(cluster.dataDirectory("r3"), { recursive: true });
    // Without r2, there is no majority that can give r3 a vote.
    await cluster.pause("r2");
    await cluster.start("r3");
    const early = await cluster.answeredWait("up", "--replica", "r3", "--timeout", "1s");
    assertEquals(early.code, 6);
    assertStringIncludes(early.stderr, "r3 has no vote in ledger yet");
    cluster.resume("r2");
    assertEquals((await cluster.client("wait", "up")).code, 0);
    await cluster.kill9("r2");
    assertEquals((await cluster.client("--keyspace", "ledger", "get", "a")).stdout, "1\n");
  },
);

clusterTest(
  "watch --limit works through a backlog, and ends within no transaction",
  OPTIONS,
  async (cluster) => {
    const ledger = (line: string): ReturnType<typeof cluster.expectExit> =>
      cluster.expectExit(`--keyspace ledger ${line}`);
    const cursorIn = ({ stderr }: { stderr: string }): string =>
      /continue with --after (\S+)/.exec(stderr)![1]!;
    await ledger("put first 1");
    const begin = cursorIn(await ledger("watch --after 0 --limit 1"));
    for (const key of ["a", "b"]) await ledger(`put ${key} 1`);
    const transaction = JSON.stringify({ then: ["c", "d"].map((key) => ({ op: "put", key, value: "1" })) });
    assertEquals((await cluster.clientWithInput(transaction, "--keyspace", "ledger", "txn", "-")).code, 0);
    await ledger("put e 1");
    const first = await ledger(`watch --after ${begin} --limit 1`);
    assertMatch(first.stdout, /^.*\tput\ta\t1\n$/);
    const { key, next, revision } = JSON.parse(
      (await ledger(`watch --after ${cursorIn(first)} --limit 1 --json`)).stdout,
    );
    assertEquals([key, revision], ["b", undefined]);
    assertStringIncludes((await ledger(`watch --after ${next} --limit 1`)).stderr, `--after ${next} repeats`);
    assertEquals(JSON.parse((await ledger(`watch --after ${next} --limit 1 --json`)).stdout).next, undefined);
    const cut = await ledger(`watch --after ${cursorIn(first)} --limit 2 --json`);
    assertEquals(
      cut.stdout.trimEnd().split("\n").map((line) => JSON.parse(line)).map(({ key, next }) => [key, next]),
      [["b", next], ["c", undefined]],
      "the last whole revision before the limit has its cursor",
    );
    const whole = await ledger(`watch --after ${next} --limit 2`);
    assertMatch((await ledger(`watch --after ${cursorIn(whole)} --limit 1`)).stdout, /^.*\tput\te\t1\n$/);
  },
);
