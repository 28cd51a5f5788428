/** Tests of `src/start/lone_file.ts`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { ok } from "../../src/base/failure.ts";
import type { ClusterTable } from "../../src/config/agreed.ts";
import { type ClusterConfig, parseClusterConfig } from "../../src/config/cluster.ts";
import { listingReader, loneFileProblem } from "../../src/start/lone_file.ts";

function tableOf(ids: readonly string[]): ClusterTable {
  const replica = ids.map((id) => ({ id, address: `10.0.0.${id.slice(1)}:7411` }));
  return { cluster: "lab", replica, keyspace: { main: {} } };
}

function launched(
  listed: readonly string[],
  more: Partial<ClusterConfig> = {},
): Parameters<typeof listingReader>[0] {
  const file = parseClusterConfig(tableOf(listed));
  assert(file.ok);
  return { id: "r1", file: { ...file.value, ...more }, dataDirectory: join("data", "r1") };
}

/** The refusal of a start of r1, whose file lists `listed`, in a cluster of `members`. */
function refusal(
  listed: readonly string[],
  members: readonly string[],
  more: Partial<ClusterConfig> = {},
): string | undefined {
  const chosen = { number: 1, value: { content: tableOf(members) } };
  return loneFileProblem(launched(listed, more), { vote: { chosen }, file: tableOf(listed) })?.message;
}

Deno.test("A member of a grown cluster whose file lists only itself is told which tables to add", () => {
  const message = refusal(["r1"], ["r1", "r2", "r3"])!;
  assertStringIncludes(message, '[[replica]] table with the lines id = "r2" and address = "10.0.0.2:7411"');
  assertStringIncludes(message, '[[replica]] table with the lines id = "r3" and address = "10.0.0.3:7411"');
  assert(!message.includes("--local"));
});

Deno.test("A member of a grown local cluster is told where --local expects the data of the others", () => {
  const mark = { user: "ann", account: "1000", file: "/lab/cluster.toml" };
  const message = refusal(["r1"], ["r1", "r2"], { local: { mark, chosen: [], isStranger: () => false } })!;
  assertStringIncludes(message, `of r2 in ${join("data", "r2")}`);
  assertStringIncludes(message, "the end of /lab/cluster.toml");
});

Deno.test("A start is not refused if the replica cannot begin a second cluster", () => {
  assertEquals(refusal(["r1"], ["r1"]), undefined, "a cluster of one");
  assertEquals(refusal(["r1", "r2"], ["r1", "r2", "r3"]), undefined, "the file lists a peer");
  assertEquals(refusal(["r1", "r2"], ["r1", "r3"]), undefined, "the file lists a removed member");
  assertEquals(refusal(["r2"], ["r1", "r2"]), undefined, "the file lists only a peer");
  assertEquals(refusal(["r1"], ["r2"]), undefined, "the replica was removed");
  assertEquals(refusal(["r1"], ["r1", "r2"], { isFromEnvironment: true }), undefined, "no file");
});

Deno.test("A running replica sees the members that its file lists now, and quotes nothing of an invalid file", async () => {
  const path = await Deno.makeTempFile();
  const read = listingReader(launched(["r1", "r2"]), path)!;
  const lone = 'cluster = "lab"\nkeyspace.main = {}\n[[replica]]\nid = "r1"\naddress = "10.0.0.1:7411"\n';
  await Deno.writeTextFile(path, `${lone}# [[replica]]\n`);
  assertEquals(read().ids, ok(["r1"]));
  await Deno.writeTextFile(path, `${lone}[[replica]]\nid = "hush"\n`);
  const invalid = read().ids;
  assert(!invalid.ok && !invalid.failure.includes("hush"));
  await Deno.remove(path);
  assert(!read().ids.ok);
  assertEquals(listingReader(launched(["r1"], { isFromEnvironment: true }), path), undefined);
});
