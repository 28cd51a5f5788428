/** Tests of `src/client/known_keys.ts`. @module */
import { assertEquals } from "@std/assert";
import { KnownKeys } from "../../src/client/known_keys.ts";
import type { WireKey } from "../../src/protocol/request.ts";

/** The keys that are added as deletes to a batch with puts of `keys`. */
function vanished(known: KnownKeys, keys: WireKey[], { next = "1", isReset = true } = {}): WireKey[] {
  const changes = keys.map((key) => ({ key, value: "v" }));
  return known.complete({ changes, next, isReset, isStale: false }).changes.slice(keys.length)
    .map(({ key }) => key);
}

Deno.test("A listing that is cut short reports no deletes, and the next one reports them all", () => {
  const known = KnownKeys.of({ after: "0" })!;
  assertEquals(vanished(known, ["a", "c", "d"]), []);
  assertEquals(vanished(known, ["a", "b"], { next: "0" }), []);
  assertEquals(vanished(known, ["a"], { next: "0" }), []);
  assertEquals(vanished(known, ["d"], { isReset: false }).sort(), ["b", "c"]);
});

Deno.test("A byte key that was given as text is the key that the replica reports as a number", () => {
  const known = KnownKeys.of({ key: "07" })!;
  assertEquals(vanished(known, [7]), []);
  assertEquals(vanished(known, []), [7]);
});
