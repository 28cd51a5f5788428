/** Tests of `src/start/lone_file.ts`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { ClusterTable } from "../../src/config/agreed.ts";
import { type ClusterConfig, parseClusterConfig } from "../../src/config/cluster.ts";
import { loneFileWarning } from "../../src/start/lone_file.ts";

function tableOf(ids: readonly string[]): ClusterTable {
  const replica = ids.map((id) => ({ id, address: `10.0.0.${id.slice(1)}:7411` }));
  return { cluster: "lab", replica, keyspace: { main: {} } };
}

/** The warning at a start of r1, whose file lists `listed`, in a cluster of `members`. */
function warning(
  listed: readonly string[],
  members: readonly string[],
  more: Partial<ClusterConfig> = {},
): string | undefined {
  const file = parseClusterConfig(tableOf(listed));
  assert(file.ok);
  return loneFileWarning("r1", { ...file.value, ...more }, { content: tableOf(members) });
}

Deno.test("A replica whose file lists only itself is told which members to add", () => {
  assertStringIncludes(warning(["r1"], ["r1", "r2", "r3"])!, "[[replica]] tables of r2 r3");
});

Deno.test("A start gives no advice on the file if it is needless, or cannot be followed", () => {
  const mark = { user: "ann", account: "1000", file: "/lab/cluster.toml" };
  const local = { mark, chosen: [], isStranger: () => false };
  assertEquals(warning(["r1"], ["r1"]), undefined, "a cluster of one");
  assertEquals(warning(["r1", "r2"], ["r1", "r2", "r3"]), undefined, "the file lists a peer");
  assertEquals(warning(["r2"], ["r1", "r2"]), undefined, "the file lists only a peer");
  assertEquals(warning(["r1"], ["r2"]), undefined, "the replica is leaving");
  assertEquals(warning(["r1"], ["r1", "r2"], { isFromEnvironment: true }), undefined, "no file");
  assertEquals(warning(["r1"], ["r1", "r2"], { local }), undefined, "a local cluster");
});
