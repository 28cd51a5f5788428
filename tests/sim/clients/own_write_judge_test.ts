/** Tests of `src/sim/clients/own_writes.ts`. @module */
import { assertEquals } from "@std/assert";
import type { Operation } from "../../../src/checker/history/history.ts";
import { judgeOwnWrites } from "../../../src/sim/clients/own_writes.ts";

function get(atMs: number): Operation {
  const request = { client: 1, op: "get", key: "k", coordinator: "r1", required: 1 } as const;
  return { ...request, invokedMs: atMs, endedMs: atMs + 10, outcome: "ok", acked: ["r1"] };
}

function put(atMs: number): Operation {
  return { ...get(atMs), op: "put", value: `at ${atMs}`, version: { stamp: atMs, origin: "r1.00000000" } };
}

Deno.test("A client may miss its own write only once the time to live of that write is over", () => {
  const count = (operations: Operation[], key = "k"): number =>
    judgeOwnWrites({ operations }, new Map([[key, 1000]])).length;
  assertEquals(count([put(100), get(1095)]), 0, "expired during the get");
  assertEquals(count([put(100), get(1000)]), 1, "too early");
  assertEquals(count([put(100), put(900), get(1200)]), 1, "only an older value has expired");
  assertEquals(count([put(100), get(5000)], "other"), 1, "a key that never expires");
});
