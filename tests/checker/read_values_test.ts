/** Tests of `src/checker/causal/read_values.ts`. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { judgeReadValues } from "../../src/checker/causal/read_values.ts";
import type { Operation } from "../../src/checker/history/history.ts";

function operation(op: "put" | "get", value: string, changes: Partial<Operation> = {}): Operation {
  return {
    client: 1,
    op,
    key: "7",
    value,
    required: 1,
    coordinator: "r1",
    invokedMs: 10,
    endedMs: 20,
    outcome: "ok",
    acked: [],
    ...changes,
  };
}

function judge(...operations: Operation[]): string[] {
  return judgeReadValues({ operations }).map(({ sentence }) => sentence);
}

Deno.test("H15: a get of a value whose put failed is reported", () => {
  const refused = operation("put", "x", { client: 3, outcome: "fail", code: "unavailable" });
  const [sentence, ...others] = judge(operation("get", "x"), refused);
  assertMatch(
    sentence!,
    /^client 1 got 7 = x through r1 .*, but this write had failed: client 3 .* \(unavailable\)$/,
  );
  assertEquals(others, []);
});

Deno.test("A get of a value that was never put, or only to another key, is reported", () => {
  assertMatch(judge(operation("get", "x"))[0]!, /but no client had put x$/);
  assertMatch(
    judge(operation("put", "x", { key: "8" }), operation("get", "x"))[0]!,
    /but no client had put x$/,
  );
});

Deno.test("A get may return a value that was or may have been written, or nothing", () => {
  assertEquals(judge(operation("put", "x"), operation("get", "x")), []);
  assertEquals(
    judge(operation("put", "x", { outcome: "info", endedMs: Infinity }), operation("get", "x")),
    [],
  );
  const { value: _value, ...nothing } = operation("get", "");
  assertEquals(judge(nothing), []);
});

Deno.test("A violation may name more puts than a function may have arguments", () => {
  const refused = new Array(150_000).fill(operation("put", "x", { outcome: "fail" }));
  const [violation] = judgeReadValues({ operations: [...refused, operation("get", "x")] });
  assertEquals(violation!.operations.length, 150_001);
});
