/** The search for an order of calls on several keys: `src/checker/ranges.ts`. @module */
import { assertEquals } from "@std/assert";
import { linearizeRanges, type RangeCall, type RangeStep } from "../../src/checker/ranges.ts";

const covers = (): boolean => true;
const put = (key: string, { mayExpire = false } = {}): RangeStep => ({
  op: "put",
  key,
  value: key,
  mayExpire,
});
const count = (count: number): RangeStep => ({ op: "count", covers, count });
const remove = (count?: number): RangeStep => ({ op: "delete", covers, count });

function call(program: number, invokedMs: number, endedMs: number, ...steps: RangeStep[]): RangeCall {
  return { program, invokedMs, endedMs, isKnown: true, steps };
}

function outcomeOf(...calls: RangeCall[]): string {
  return linearizeRanges([call(0, 0, 1, put("a"), put("b")), ...calls]).outcome;
}

Deno.test("A count beside a range delete finds all of its keys or none", () => {
  const outcomes = [0, 1, 2].map((found) => outcomeOf(call(1, 2, 9, remove(2)), call(2, 3, 4, count(found))));
  assertEquals(outcomes, ["found", "none", "found"]);
});

Deno.test("Two range deletes do not count the same key", () => {
  assertEquals(outcomeOf(call(1, 2, 9, remove(0)), call(2, 3, 4, remove(2))), "found");
  assertEquals(outcomeOf(call(1, 2, 9, remove(2)), call(2, 3, 4, remove(2))), "none");
});

Deno.test("A deleted key does not return", () => {
  const found = new Map([["a", "a"]]);
  assertEquals(outcomeOf(call(1, 2, 3, remove(2)), call(2, 4, 5, { op: "list", covers, found })), "none");
});

Deno.test("A range delete without an answer may erase a later put of another program, but not of its own", () => {
  const unknown = { ...call(1, 2, 3, remove()), isKnown: false };
  const outcomes = [1, 2].map((program) =>
    outcomeOf(unknown, call(program, 4, 5, put("c")), call(3, 6, 7, count(0)))
  );
  assertEquals(outcomes, ["none", "found"]);
});

Deno.test("Only a value with a time to live vanishes, and then for good", () => {
  const expiring = call(1, 2, 3, put("c", { mayExpire: true }));
  assertEquals(outcomeOf(expiring, call(1, 4, 5, count(3)), call(1, 6, 7, count(2))), "found");
  assertEquals(outcomeOf(expiring, call(1, 4, 5, count(2)), call(1, 6, 7, count(3))), "none");
  assertEquals(outcomeOf(expiring, call(1, 4, 5, count(1))), "none");
});
