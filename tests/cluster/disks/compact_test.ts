/** Tests of `src/cli/verbs/compact.ts`. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { clusterTest } from "../../harness/processes.ts";

clusterTest("compact prints the sizes of each replica, and names those that fail", {
  replicas: 2,
}, async (cluster) => {
  await cluster.stop("r2");
  const all = await cluster.client("compact");
  assertEquals(all.code, 5, all.stderr);
  assertMatch(all.stdout, /^r1: [\d.]+ \w+ before, [\d.]+ \w+ now\n$/);
  assertMatch(all.stderr, /r2 failed: unavailable/);
  const one = await cluster.client("--json", "compact", "r1");
  assertEquals(one.code, 0, one.stderr);
  assertMatch(one.stdout, /^{"ok":true,"replicas":\[{"id":"r1","before_bytes":\d+,"after_bytes":\d+}\]}/);
  const unknown = await cluster.client("compact", "r9");
  assertEquals(unknown.code, 2);
  assertMatch(unknown.stderr, /there is no replica "r9"; known: r1 r2/);
});
