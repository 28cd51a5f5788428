/** What the command `watch` prints after it has missed a delete. @module */
import { assertEquals } from "@std/assert";
import { errorOf, RECEIPT, ScriptedReplica } from "../client/library/scripted_replica.ts";
import { runQuartet } from "../harness/processes.ts";

Deno.test("watch --after 0 prints a delete for a key that has vanished when it starts over", async () => {
  const listings = [["a", "b"], ["a"], ["a"]];
  await using replica = new ScriptedReplica(({ op, after }) => {
    if (op === "scan") {
      const entries = listings.shift()!.map((key) => ({ key, value: "v", version: RECEIPT.version }));
      return { ...RECEIPT, entries, more: false, index: 1 };
    }
    if (after !== undefined) return errorOf("compacted");
    return { ok: true, replica: "r1", keyspace: "items", changes: [], next: "1.0123456789abcdef" };
  });
  const words = ["watch", "--after", "0", "--limit", "4"];
  const { stdout } = await runQuartet(["client", "--connect", replica.address, ...words]);
  assertEquals(stdout.match(/(put|delete)\t\w/g), ["put\ta", "put\tb", "put\ta", "delete\tb"]);
});
