/** Tests of the warnings of a replica. @module */
import { assertEquals } from "@std/assert";
import { Warnings } from "../../src/base/warnings.ts";

Deno.test("a warning is reported when it starts, changes and ends, but not when it is repeated", () => {
  const told: [string, string | undefined][] = [];
  const warnings = new Warnings((name, text) => void told.push([name, text]));
  warnings.set("memory", "90 % used");
  warnings.set("memory", "90 % used");
  warnings.set("clock:r2", "r2 is late");
  warnings.set("memory", "95 % used");
  assertEquals(warnings.list(), [
    { name: "memory", text: "95 % used", kind: "memory" },
    { name: "clock:r2", text: "r2 is late", kind: "clock" },
  ]);
  warnings.clear("memory");
  warnings.clear("memory");
  assertEquals(warnings.list(), [{ name: "clock:r2", text: "r2 is late", kind: "clock" }]);
  assertEquals(told, [
    ["memory", "90 % used"],
    ["clock:r2", "r2 is late"],
    ["memory", "95 % used"],
    ["memory", undefined],
  ]);
});
