/** Tests of `src/config/edits.ts`. @module */
import { assertEquals } from "@std/assert";
import { Random } from "../../src/base/random.ts";
import { type ClusterTable, memberTables } from "../../src/config/agreed.ts";
import {
  differencesBetween,
  editsBetween,
  editsText,
  placingEdits,
  withEdits,
} from "../../src/config/edits.ts";

const SEEDS = Array.from({ length: 200 }, (_, seed) => seed);

function drawFile(random: Random): ClusterTable {
  const some = (...names: string[]): string[] => names.filter(() => random.chance(600));
  const fields = (...names: string[]): ClusterTable =>
    Object.fromEntries(some(...names).map((name) => [name, random.pick([0, 1, false, "a"])]));
  const settings = fields("hints_per_second", "request_timeout_ms");
  return {
    ...fields("cluster", "faults"),
    replica: some("r1", "r2", "r3").map((id) => ({ id, ...fields("address", "http") })),
    keyspace: Object.fromEntries(some("main", "carts").map((name) => [name, fields("replication", "keys")])),
    ...(Object.keys(settings).length > 0 && { settings }),
  };
}

function ordered(file: ClusterTable): ClusterTable {
  return { ...file, replica: memberTables(file).toSorted((a, b) => a.id < b.id ? -1 : 1) };
}

Deno.test("The edits between two files turn the first into the second", () => {
  for (const seed of SEEDS) {
    const random = new Random(seed);
    const [before, after] = [drawFile(random), drawFile(random)];
    assertEquals(ordered(withEdits(before, editsBetween(before, after))), after, `seed ${seed}`);
    assertEquals(editsBetween(after, { ...after, replica: memberTables(after).toReversed() }), []);
  }
});

Deno.test("Edits change nothing in a third file that they do not mention", () => {
  for (const seed of SEEDS) {
    const random = new Random(seed);
    const [edits, third] = [editsBetween(drawFile(random), drawFile(random)), drawFile(random)];
    const mentioned = edits.map(({ path }) => path.join());
    const removed = edits.filter(({ value }) => value === undefined).map(({ path }) => path.join());
    const others = editsBetween(third, withEdits(third, edits))
      .filter(({ path }) => !mentioned.includes(path.join()) && !removed.includes(path.slice(0, 2).join()));
    assertEquals(others, [], `seed ${seed}`);
  }
});

Deno.test("Members, keyspaces and replication place keys; addresses, levels and settings do not", () => {
  const before = { replica: [{ id: "r1", address: "a:1" }], keyspace: { main: {}, carts: {} } };
  const edits = editsBetween(before, {
    replica: [{ id: "r1", address: "b:1" }, { id: "r2", address: "a:2" }],
    keyspace: { main: { replication: 2, default_level: "ONE" } },
    settings: { hints_per_second: 7 },
  });
  const placing = placingEdits(edits);
  assertEquals(editsText(placing), "no keyspace carts, replica r2, keyspace.main.replication");
  assertEquals(
    editsText(edits.filter((edit) => !placing.includes(edit))),
    "replica.r1.address, keyspace.main.default_level, settings.hints_per_second",
  );
});

Deno.test("A default that is written out is no difference, and any other value is", () => {
  const plain = { cluster: "lab", replica: [{ id: "r1", address: "127.0.0.1:1" }], keyspace: { main: {} } };
  const main = { replication: 1, mode: "eventual", default_level: "quorum", hinted_handoff: true };
  const settings = { tls: "off", request_timeout_ms: 2000 };
  const full = { ...plain, faults: false, default_keyspace: "main", keyspace: { main }, settings };
  assertEquals(differencesBetween(plain, full), []);
  assertEquals(differencesBetween(full, plain), []);
  const other = {
    ...full,
    faults: true,
    replica: [{ id: "r1", address: "127.0.0.1:2" }],
    keyspace: { main: { keys: "text" }, carts: { keys: "byte" } },
    settings: { tls: "required" },
  };
  assertEquals(
    editsText(differencesBetween(plain, other)),
    "replica.r1.address, faults, keyspace.main.keys, keyspace carts, settings.tls",
  );
});
