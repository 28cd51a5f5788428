/** Tests of `src/cli/replica/start_line.ts`. @module */
import { assert, assertStringIncludes } from "@std/assert";
import { usualCommand } from "../../../src/cli/replica/start_line.ts";

Deno.test("The printed start of a replica demands the secret of its environment, and does not show it", () => {
  const environment = new Map([["PORT", "7777"], ["QUARTET_SECRET", "correct horse battery"]]);
  const command = usualCommand(new Map(), environment, { path: "PORT", dataDirectory: "/data" });
  assertStringIncludes(command, 'QUARTET_SECRET="${QUARTET_SECRET:?}" quartet replica');
  assert(!command.includes("horse"));
});
