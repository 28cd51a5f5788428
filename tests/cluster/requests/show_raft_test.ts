/** Tests of `show raft`, and of what receipts and traces say about the log. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { clusterTest, runQuartet } from "../../harness/processes.ts";

clusterTest("show raft works without a majority, and shows keys and values only to their readers", {
  inProcess: true,
  replicas: 3,
  top: { secret: "9f8e7d6c correct horse battery" },
  keyspaces: { main: { keys: "text" }, ledger: { keys: "text", mode: "strong" } },
}, async (cluster) => {
  const tokenOf = async (words: string): Promise<string> =>
    (await cluster.expectExit(`token create ${words}`)).stdout.trim();
  const [reader, monitor] = [await tokenOf("reader --read ledger"), await tokenOf("eye --monitor")];
  await cluster.expectExit("transfer-leader ledger --to r1");
  await cluster.stop("r3");
  const put = await cluster.client(
    "--keyspace",
    "ledger",
    "put",
    "a\u202eb",
    "\x1b[2J".repeat(20),
    "--trace",
  );
  assertMatch(
    put.stderr,
    /owed r3 \(down\)[^]*index (\d+), term \d+[^]*committed index \1: r1 r2 acknowledged/,
  );
  await cluster.stop("r2");

  const show = (token: string, keyspace = "ledger"): ReturnType<typeof runQuartet> => {
    const { host, port } = cluster.places[0]!;
    const words = ["client", "--connect", `${host}:${port}`, "--keyspace", keyspace, "show", "raft"];
    return runQuartet(words, "", { QUARTET_TOKEN: token });
  };
  const [read, monitored] = [(await show(reader)).stdout, (await show(monitor)).stdout];
  for (const text of [read, monitored]) {
    assertMatch(text, /^r1 +\w+ +\d+ +r1 +\d+ +\d+$[^]*r3 did not answer/m);
  }
  assertMatch(read, /put "a\\u202eb" "(\\u001b\[2J){6}"… +r1 +committed/);
  assertStringIncludes(monitored, "r1 shows no entries: ");
  assert(!monitored.includes("put"), monitored);
  const { code, stderr } = await show(monitor, "main");
  assertEquals([code, stderr.includes("strong keyspaces: ledger")], [2, true], stderr);
});
