/**
 * Generates valid and invalid fault injection requests, and checks the responses.
 *
 * Valid requests must not disturb the well-behaved clients, so the requested faults are mild or short, or
 * affect only the member that is never started. Each invalid request has one invalid field.
 * @module
 */
import { FAULT_DELAY_MS_MAX, FAULT_MS_MAX, FAULT_SKEW_MS_MAX } from "../../src/protocol/limits.ts";
import { isFields, parseJson } from "../../src/protocol/fields.ts";
import { between, draw, type Fields, oneOf, type Pattern, text } from "./pattern.ts";

/**
 * A member that is never started, so that an attacker can pose as this peer. The member stores no keys,
 * because its id sorts last.
 */
export const ABSENT_ID = "r5";
/** The maximum duration of a fault in a valid request. */
const SHORT_MS = 200;

const set = (fault: Pattern, msMax = SHORT_MS): Fields => (
  { op: "fault", action: "set", fault, for_ms: between(1, msMax) }
);
const CUT = { kind: "cut", peers: [ABSENT_ID], way: oneOf("both", "to", "from") };
/** A pause lasts only 10 ms. Why: clients notice a paused replica at once. */
const PAUSE = set({ kind: "pause" }, 10);

const CORRECT = oneOf(
  { op: "fault", action: oneOf("list", "list", "heal") },
  set(CUT),
  set({ kind: "delay", delay_ms: between(1, 3) }),
  // The probability is so small that practically no message is dropped.
  set({ kind: "drop", percent: 1e-9 }),
  PAUSE,
  set({ kind: "skew", skew_ms: oneOf(between(1, 50), between(-50, -1)) }),
);

/** Requests with one invalid field. */
const WRONG = oneOf(
  { ...PAUSE, action: oneOf("break", "", "SET", "__proto__", null, 7, ["set"]) },
  { ...PAUSE, for_ms: oneOf(0, -1, 1.5, FAULT_MS_MAX + 1, 1e21, "10", null, [10]) },
  set(oneOf(...[null, [], "pause", 7, true, {}, [{ kind: "pause" }]])),
  set({ kind: oneOf("", "Pause", "__proto__", "constructor", null, 7, ["pause"]) }),
  set({ ...CUT, peers: oneOf([], ABSENT_ID, null, 7, {}, [7], [null]) }),
  set({ ...CUT, peers: oneOf(["r1", "r2", "r3", "r4"], ["r9"], ["toString"]) }),
  set({ ...CUT, way: oneOf("", "in", "Both", null, 7, ["both"]) }),
  set({ kind: "delay", delay_ms: oneOf(0, -1, 0.5, FAULT_DELAY_MS_MAX + 1, "1", null) }),
  set({ kind: "drop", percent: oneOf(0, -1, 100.1, 1e308, "1", null, [1]) }),
  set({ kind: "skew", skew_ms: oneOf(0, 1.5, FAULT_SKEW_MS_MAX + 1, -FAULT_SKEW_MS_MAX - 1, "1", null) }),
  set({ kind: oneOf("cut", "delay", "drop", "skew") }),
);

/**
 * A fault injection request whose id begins with `word`: `correct` for a valid request, `wrong` for an
 * invalid request, or `changed` for a valid request that will be mutated.
 */
export const faultThatIs = (word: "correct" | "wrong" | "changed"): Pattern => (random) => ({
  id: text(word, " ", between(0, 999)),
  ...draw(random, word === "wrong" ? WRONG : CORRECT) as Fields,
});

/**
 * Checks the response to a fault injection request, whose id tells which response is expected. Returns a
 * description of the problem, or undefined if the response is acceptable.
 */
export function faultObjection(line: string, config: { readonly faults: boolean }): string | undefined {
  const answer = parseJson(line);
  if (!isFields(answer)) return "an answer is not a JSON object";
  const { id, ok, error, definite, faults } = answer;
  if (!config.faults && faults !== undefined) return "a replica injects faults although faults are disabled";
  const expected = typeof id === "string" ? id.split(" ")[0] : "";
  if (expected === "wrong" || expected === "correct" && !config.faults) {
    if (ok !== false) return "a fault request that must fail was accepted";
    if (error === "malformed_request" && definite === true) return undefined;
    return "a fault request failed, but not with malformed_request";
  }
  // A replica that already has too many faults may reject another fault.
  if (expected !== "correct" || error === "overloaded") return undefined;
  if (ok !== true || !Array.isArray(faults)) return "a valid fault request was rejected";
  if (faults.some(({ left_ms }) => left_ms > SHORT_MS)) return "a fault lasts longer than requested";
  return undefined;
}
