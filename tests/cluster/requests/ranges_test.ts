/** Reverse listings and deletes of ranges on the command line. @module */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { clusterTest } from "../../harness/processes.ts";

const OPTIONS = {
  inProcess: true,
  replicas: 1,
  keyspaces: { main: { keys: "byte", partitioner: "all", replication: 1 } },
} as const;

clusterTest("keys --reverse says how to continue", OPTIONS, async (cluster) => {
  for (const key of [0, 9, 10, 255]) await cluster.expectExit(`put ${key} x`, 0);
  const { stdout, stderr } = await cluster.expectExit("keys --reverse --limit 2", 0);
  assertEquals(stdout, "255\n10\n");
  assertEquals(stderr, "2 keys, maybe more; continue with --before 10\n");
  assertEquals((await cluster.expectExit("scan --reverse --before 10", 0)).stdout, "9\tx\n0\tx\n");
});

clusterTest("A delete of a range names its bounds, and a slip deletes nothing", OPTIONS, async (cluster) => {
  for (const key of [0, 9, 10, 255]) await cluster.expectExit(`put ${key} x`, 0);
  const refusals = {
    "--after 0 --before 255": "2 keys of main after 0 and before 255 without a question",
    "--all --keyspace main": "4 keys of main without a question",
    "--all --yes": "name that keyspace",
    "1 --all --keyspace main --yes": "there is no KEY",
    "one --all --keyspace main --yes": "there is no KEY",
    "1 --before 10 --yes": "there is no KEY",
    "--all --after 9 --keyspace main --yes": "cannot be used together",
    "--after 0 --before= --yes": "needs a value",
    "--after x --yes": "not a byte key",
    "--before x --yes": "a number from 0",
    "--after 0 --limit 1 --yes": "--limit",
    "--after 0 --reverse --yes": "--reverse",
    "--after 0 --if-value x --yes": "is for one key",
    "9 --yes": "--yes needs",
  };
  for (const [words, reason] of Object.entries(refusals)) {
    assertStringIncludes((await cluster.expectExit(`delete ${words}`, 2)).stderr, reason);
  }
  const { stderr } = await cluster.expectExit("delete ALL --after 0 --before 255 --yes", 0);
  assertStringIncludes(stderr, "deleted 2 keys of main after 0 and before 255");
  assertEquals((await cluster.expectExit("keys", 0)).stdout, "0\n255\n");
});

clusterTest("delete refuses a bound outside its prefix", {
  ...OPTIONS,
  keyspaces: { main: { keys: "text", replication: 1 } },
}, async (cluster) => {
  await cluster.expectExit("put log/2026 x", 0);
  const { stderr } = await cluster.expectExit("delete --prefix log/ --after 2027 --yes", 2);
  assertStringIncludes(stderr, 'the bound "2027" does not start with the prefix "log/"');
  const proper = await cluster.expectExit("delete --prefix log/ --after log/2025 --yes", 0);
  assertMatch(proper.stderr, /^ok +deleted 1 key/);
});

clusterTest("delete removes a strong range with one request", {
  ...OPTIONS,
  keyspaces: { main: { keys: "byte", mode: "strong", replication: 1 } },
}, async (cluster) => {
  for (const key of [0, 9, 10, 255]) await cluster.expectExit(`put ${key} x`, 0);
  assertStringIncludes((await cluster.expectExit("delete --after 0", 2)).stderr, "3 keys of main after 0");
  await cluster.expectExit("delete --before x --yes", 2);
  const { stdout } = await cluster.expectExit("delete --after 0 --before 256 --yes --json", 0);
  assertEquals(JSON.parse(stdout).deleted, 3);
  assertStringIncludes(
    (await cluster.expectExit("delete --all --keyspace main --yes", 0)).stderr,
    "deleted 1 key",
  );
  assertMatch((await cluster.expectExit("status --json", 0)).stdout, /"range_deletes":\s*[23]/);
});
