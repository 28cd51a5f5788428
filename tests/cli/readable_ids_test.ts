/** People read and type addresses where a cluster without a file has padded ids. @module */
import { assertEquals, assertThrows } from "@std/assert";
import { withReadableIds } from "../../src/base/readable_ids.ts";
import { quoteKey } from "../../src/cli/console/words.ts";
import { formatTable } from "../../src/cli/text/table.ts";
import { idsIn } from "../../src/cli/view/cluster.ts";

const [ONE, TWO] = ["127-000-000-001_08081", "localhost_03000"];

Deno.test("A sentence names members by address, and keeps quoted text, paths and other ids", () => {
  assertEquals(
    withReadableIds(`${ONE} is down, by ${TWO}.9f3a`),
    "127.0.0.1:8081 is down, by localhost:3000.9f3a",
  );
  const kept = `key "${ONE}" in data/${ONE} on node_00001, saved as ${TWO}.backup`;
  assertEquals(withReadableIds(kept), kept);
});

Deno.test("A key that looks like an id stays as it is in a printed command", () => {
  const lines = [TWO, `$${ONE}`].map((key) => `${ONE}'s keys: continue with --after ${quoteKey(key)}`);
  assertEquals(lines.map(withReadableIds), [
    `127.0.0.1:8081's keys: continue with --after '${TWO}'`,
    `127.0.0.1:8081's keys: continue with --after '$${ONE}'`,
  ]);
});

Deno.test("A table is aligned for the names that it shows, and keeps its keys", () => {
  assertEquals(formatTable([["key", ONE, "on"], [TWO, "-", "r1"]], { hasKeys: true }), [
    "key              127.0.0.1:8081  on",
    "localhost_03000  -               r1",
  ]);
});

Deno.test("A member is named by its address or by its id", () => {
  assertEquals(idsIn("127.0.0.1:8081,LocalHost:3000", [ONE, TWO, "r1"]), [ONE, TWO]);
  assertEquals(idsIn(`${ONE},r1`, [ONE, TWO, "r1"]), [ONE, "r1"]);
  assertThrows(() => idsIn("127.0.0.1:18081", [ONE]), Error, '"127.0.0.1:18081" is not a replica');
});
