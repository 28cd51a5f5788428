/** Tests of `src/replica/strong/state/transaction.ts`, through the state machine. @module */
import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { Random } from "../../../../src/base/random.ts";
import type { Condition, Operation, Transaction } from "../../../../src/protocol/request.ts";
import type { CommandResult, TransactionCommand } from "../../../../src/messages/command.ts";
import type { StateMachine } from "../../../../src/replica/strong/state/state_machine.ts";
import { StrongState, valuesOf } from "../../../harness/strong_state.ts";

const ORIGIN = "r1.e1";
const ROOM = 4096;

function command(stamp: number, given: Partial<Transaction>, room = ROOM): TransactionCommand {
  return { op: "txn", if: [], then: [], else: [], ...given, stamp, room };
}

function put(key: string, value: string): Operation {
  return { op: "put", key, value };
}

function add(key: string, by: number): Operation {
  return { op: "increment", key, by };
}

/** The value or the reason why an increment of a key with this value fails. */
function incremented(value: string, by: number): string {
  const { state } = new StrongState();
  state.apply(command(1, { then: [put("n", value)] }));
  const outcome = state.apply(command(2, { then: [add("n", by)] }));
  return outcome.kind === "transacted"
    ? outcome.results[0]!.value!
    : (outcome as { obstacle: string }).obstacle;
}

Deno.test("The operations of then happen only if all conditions hold, otherwise those of else", () => {
  const { state } = new StrongState();
  state.apply(command(1, { then: [put("a", "1"), put("b", "2")] }));
  const holds = (condition: Condition): boolean => {
    const outcome = state.apply(command(9, { if: [condition, { key: "a", exists: true }] }));
    return outcome.kind === "transacted" && outcome.succeeded;
  };
  assert(
    holds({ key: "a", value: "1" }) && !holds({ key: "a", value: "2" }) && !holds({ key: "c", value: "" }),
  );
  assert(
    holds({ key: "a", version: 1 }) && !holds({ key: "a", version: 2 }) && !holds({ key: "c", version: 1 }),
  );
  assert(holds({ key: "c", absent: true }) && !holds({ key: "a", absent: true }));
  assert(holds({ key: "b", exists: true }) && !holds({ key: "c", exists: true }));
  const branches = { then: [put("x", "then")], else: [put("x", "else")] };
  state.apply(command(10, { if: [{ key: "a", value: "1" }, { key: "b", value: "3" }], ...branches }));
  assertEquals(state.get("x")?.value, "else");
  state.apply(command(11, { if: [{ key: "a", value: "1" }, { key: "b", value: "2" }], ...branches }));
  const { value, stamp, origin } = state.get("x")!;
  assertEquals([value, stamp, origin], ["then", 11, ORIGIN]);
});

Deno.test("less and greater compare a counter exactly, and a missing key counts as 0", () => {
  const { state } = new StrongState();
  const most = Number.MAX_SAFE_INTEGER;
  state.apply(command(1, { then: [put("n", "-3"), put("large", `${BigInt(most) + 1n}`)] }));
  const holds = (condition: Condition): boolean => {
    const outcome = state.apply(command(9, { if: [condition] }));
    assert(outcome.kind === "transacted");
    return outcome.succeeded;
  };
  for (const [key, value] of [["n", -3], ["none", 0]] as const) {
    const around = [value - 1, value, value + 1];
    assertEquals(around.map((less) => holds({ key, less })), [false, false, true]);
    assertEquals(around.map((greater) => holds({ key, greater })), [true, false, false]);
  }
  assert(holds({ key: "large", greater: most }));
});

Deno.test("A comparison with a value that is no counter fails the transaction, even behind a false condition", () => {
  for (const value of ["", "1.5", "007", " 1", "ten"]) {
    const { state } = new StrongState();
    state.apply(command(1, { then: [put("n", value)] }));
    const conditions: Condition[] = [{ key: "n", absent: true }, { key: "n", less: 100 }];
    const outcome = state.apply(command(2, { if: conditions, else: [put("x", "else")] }));
    assertEquals(outcome, { kind: "obstructed", obstacle: "not_integer", key: "n" });
    assertEquals(state.get("x"), undefined);
  }
});

Deno.test("An operation sees the earlier operations of its transaction, and the conditions do not", () => {
  const { state } = new StrongState();
  state.apply(command(1, { then: [put("a", "1"), put("b", "5")] }));
  const outcome = state.apply(command(2, {
    if: [{ key: "c", absent: true }],
    then: [
      { op: "get", key: "a" },
      put("a", "2"),
      { op: "get", key: "a" },
      { op: "delete", key: "b" },
      { op: "get", key: "b" },
      add("c", 3),
      { op: "get", key: "c" },
    ],
  }));
  const version = { stamp: 2, origin: ORIGIN };
  assertEquals(outcome, {
    kind: "transacted",
    succeeded: true,
    ...version,
    results: [
      { value: "1", stamp: 1, origin: ORIGIN },
      {},
      { value: "2", ...version },
      {},
      {},
      { value: "3", isNew: true },
      { value: "3", ...version },
    ],
  });
  assertEquals(["a", "b", "c"].map((key) => state.get(key)?.value), ["2", undefined, "3"]);
});

Deno.test("A counter is a decimal integer within 64 bits, and anything else refuses the whole transaction", () => {
  assertEquals(incremented("41", 1), "42");
  assertEquals(incremented("-1", 1), "0");
  assertEquals(incremented("0", -5), "-5");
  assertEquals(incremented("9223372036854775806", 1), "9223372036854775807");
  assertEquals(incremented("9223372036854775807", 1), "out_of_range");
  assertEquals(incremented("-9223372036854775807", -1), "out_of_range");
  for (const value of ["", " 1", "1 ", "+1", "01", "-0", "1.0", "1e3", "0x1", "one", "١", "1\n"]) {
    assertEquals(incremented(value, 1), "not_integer", JSON.stringify(value));
  }
  const { state } = new StrongState();
  state.apply(command(1, { then: [put("b", "x")] }));
  const before = state.hash;
  assertEquals(state.apply(command(2, { then: [put("a", "1"), add("b", 1)] })), {
    kind: "obstructed",
    obstacle: "not_integer",
    key: "b",
  });
  assertEquals([state.get("a"), state.hash], [undefined, before]);
});

Deno.test("A transaction whose results exceed its room writes nothing", () => {
  const { state } = new StrongState();
  state.apply(command(1, { then: [put("big", "x".repeat(500))] }));
  const copy = { then: [put("a", "1"), { op: "get", key: "big" }] } as const;
  assertEquals(state.apply(command(2, copy, 500)).kind, "obstructed");
  assertEquals(state.get("a"), undefined);
  assertEquals(state.apply(command(3, copy, 700)).kind, "transacted");
});

Deno.test("H19: a repeated transaction has the same results, also after a restart and in a snapshot", () => {
  const transfer = (stamp: number): TransactionCommand => ({
    ...command(stamp, { if: [{ key: "a", value: "9" }], then: [add("a", -1), { op: "get", key: "b" }] }),
    once: { client: "c", sequence: 0, acked_below: 0 },
  });
  const { state } = new StrongState();
  state.apply({ op: "register", client: "c" });
  state.apply(command(1, { then: [put("a", "9"), put("b", "old")] }));
  const first = state.apply(transfer(2));
  state.apply(command(3, { then: [put("a", "9"), put("b", "new")] }));
  assertEquals(state.apply(transfer(4)), first);
  assertEquals(state.get("a")?.value, "9");
  const { clients } = state.freeze();
  const other = new StrongState().state;
  for (const [key, { value, stamp, origin }] of valuesOf(state)) {
    other.load(key, { value, stamp, origin });
  }
  // As after JSON on the wire or on disk.
  for (const record of JSON.parse(JSON.stringify(clients))) other.loadClient(record);
  assertEquals(other.hash, state.hash);
  assertEquals(other.apply(transfer(5)), first);
});

Deno.test("The state hash includes the results of transactions", () => {
  const hashAfter = (value: string): number | undefined => {
    const { state } = new StrongState();
    state.apply({ op: "register", client: "c" });
    state.apply(command(1, { then: [put("a", value)] }));
    state.apply({
      ...command(2, { then: [{ op: "get", key: "a" }] }),
      once: { client: "c", sequence: 0, acked_below: 0 },
    });
    state.apply(command(3, { then: [put("a", "same")] }));
    return state.hash;
  };
  assertEquals(hashAfter("x"), hashAfter("x"));
  assertNotEquals(hashAfter("x"), hashAfter("y"));
});

/** The same transaction on a map, written as simply as possible. */
function applyToMap(
  values: Map<string, string>,
  { if: conditions, then, else: otherwise }: Transaction,
): string[] {
  const holds = conditions.every((each) =>
    "value" in each ? values.get(each.key as string) === each.value : !values.has(each.key as string)
  );
  return (holds ? then : otherwise).map((operation) => {
    const { key } = operation as { key: string };
    if (operation.op === "put") values.set(key, operation.value);
    if (operation.op === "delete") values.delete(key);
    if (operation.op === "increment") values.set(key, String(Number(values.get(key) ?? 0) + operation.by));
    return operation.op === "get" || operation.op === "increment" ? values.get(key) ?? "" : "";
  });
}

function drawTransaction(random: Random, state: StateMachine): Transaction {
  const keys = ["a", "b", "c", "d"];
  const operations = (): Operation[] =>
    keys.filter(() => random.chance(500)).flatMap((key) => [
      random.pick([put(key, String(random.below(9))), add(key, random.below(9) - 4), { op: "delete", key }]),
      { op: "get", key: random.pick(keys) },
    ]);
  const conditions = keys.filter(() => random.chance(300)).map((key): Condition => {
    const held = state.get(key);
    return held !== undefined && random.chance(700) ? { key, value: held.value } : { key, absent: true };
  });
  return { if: conditions, then: operations(), else: operations() };
}

Deno.test("Transactions equal those on a map", () => {
  const random = new Random(7);
  const { state } = new StrongState();
  const values = new Map<string, string>();
  for (let stamp = 1; stamp <= 500; stamp++) {
    const transaction = drawTransaction(random, state);
    const outcome: CommandResult = state.apply(command(stamp, transaction));
    assert(outcome.kind === "transacted");
    assertEquals(outcome.results.map(({ value = "" }) => value), applyToMap(values, transaction));
    assertEquals(
      ["a", "b", "c", "d"].map((key) => state.get(key)?.value),
      ["a", "b", "c", "d"].map((key) => values.get(key)),
    );
  }
});
