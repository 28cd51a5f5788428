/** Tests of `src/http/server/response_memory.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { ResponseMemory } from "../../src/http/server/response_memory.ts";

const MIB = 2 ** 20;

Deno.test("Large responses get memory in their order of arrival, and small ones need none", async () => {
  const memory = new ResponseMemory(() => 4 * MIB);
  const [sending, gone, waiting, late] = [{}, {}, {}, {}];
  assert(memory.tryReserve(sending, 3 * MIB));
  const waits = [memory.reserve(gone, 2 * MIB), memory.reserve(waiting, 2 * MIB)];
  assert(!memory.tryReserve(late, MIB), "a response that fits must not overtake those that wait");
  assert(memory.tryReserve(late, 1000));
  memory.release(gone);
  memory.release(sending);
  assertEquals(await Promise.all(waits), ["released", "reserved"]);
});

Deno.test("Responses that have each reserved a part of their memory finish one by one", async () => {
  const memory = new ResponseMemory(() => 2 * MIB);
  const [first, second] = [{}, {}];
  assert(memory.tryReserve(first, MIB) && memory.tryReserve(second, MIB));
  const waits = [memory.reserve(first, 4 * MIB), memory.reserve(second, 4 * MIB)];
  assertEquals(await Promise.race([waits[1], waits[0]!.then(() => "first")]), "first");
  memory.release(first);
  assertEquals(await waits[1], "reserved");
});
