/** Tests of the client's verbs for strong keyspaces, on real replicas. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { eventually } from "../../src/testing/eventually.ts";
import { clusterTest } from "../harness/processes.ts";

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
    assertMatch(cut.stderr, /more changes follow; --after 0 prints them/);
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
