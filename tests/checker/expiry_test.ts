/** Tests of `src/checker/expiry.ts`. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { judgeExpiry } from "../../src/checker/expiry.ts";
import type { DiskLoss, Operation } from "../../src/checker/history/history.ts";

const VERSION = { stamp: 1, origin: "r1.a" };
const COMMON = { client: 1, key: "k", required: 2, coordinator: "r1", outcome: "ok", acked: ["r1"] } as const;
const PUT: Operation = { ...COMMON, op: "put", value: "x", version: VERSION, invokedMs: 100, endedMs: 110 };

/** A get that finds no value. */
function gone(endedMs: number, more: Partial<Operation> = {}): Operation {
  return { ...COMMON, op: "get", invokedMs: endedMs - 5, endedMs, ...more };
}

/** The violations, if the value has a TTL of a second and may expire 200 ms early. */
function sentences(operations: Operation[], diskLosses: DiskLoss[] = []): string[] {
  const history = { operations, copies: 3, diskLosses, clockSpreadMs: Infinity };
  return judgeExpiry(history, { ttls: new Map([["k", 1000]]), earlyMsMax: 200 }).map((each) => each.sentence);
}

Deno.test("H34: a value that is gone earlier than allowed is a violation", () => {
  assertMatch(sentences([PUT, gone(899)])[0]!, /^a value with a TTL of 1000 ms expired 201 ms early/);
  assertEquals(sentences([PUT, gone(900), gone(500, { value: "x", version: VERSION })]), []);
});

Deno.test("A tombstone shows expiry at any level, even after a put with an unknown outcome", () => {
  const unknown = { ...PUT, outcome: "info", endedMs: Infinity } as const;
  assertEquals(sentences([unknown, gone(500, { required: 1, version: VERSION })]).length, 1);
});

Deno.test("A get that may have missed the value for another reason shows no expiry", () => {
  assertEquals(sentences([PUT, gone(112), gone(500, { required: 1 }), gone(500, { outcome: "fail" })]), []);
  assertEquals(sentences([PUT, gone(500)], [{ replica: "r1", atMs: 200 }]), []);
  assertEquals(sentences([PUT, gone(200, { op: "delete" }), gone(500)]), []);
});

Deno.test("A renewed value may expire only by its latest TTL, unless the get may have missed the renewal", () => {
  const renewal = { ...PUT, value: "y", version: { ...VERSION, stamp: 2 }, invokedMs: 900, endedMs: 910 };
  assertMatch(sentences([PUT, renewal, gone(1200)])[0]!, /expired 700 ms early/);
  assertEquals(sentences([PUT, renewal, gone(1700)]), []);
  assertEquals(sentences([PUT, renewal, gone(1200, { required: 1, version: VERSION })]), []);
  assertEquals(sentences([PUT, { ...renewal, outcome: "info", endedMs: Infinity }, gone(1200)]), []);
});
