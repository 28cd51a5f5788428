/** Tests of `src/transport/codec/shared_json.ts`, and of the memory that shared values count as. @module */
import { assert, assertEquals, assertStrictEquals } from "@std/assert";
import { ok } from "../../../src/base/failure.ts";
import type { Reply } from "../../../src/protocol/reply.ts";
import { encodeReply, encodeSharedReply } from "../../../src/transport/codec/reply.ts";
import { share } from "../../../src/transport/codec/shared_json.ts";
import { SharedMemory } from "../../../src/transport/connection/shared_memory.ts";

const VERSION = { stamp: 1, origin: "r1.a", wall_ms: 0 };

function replyWith(first: string, second: string): Reply {
  const siblings = [{ value: second, ...VERSION }, { value: first, ...VERSION }];
  const changes = [{ key: '"\\ud800"', value: first, siblings }, { key: "b" }, { key: "c", value: second }];
  return { kind: "changes", changes: { replica: "r1", keyspace: "main", changes, next: "1" } };
}

Deno.test("Replies with the same long value share its JSON, and read like any other reply", () => {
  const reply = replyWith('é"\n'.repeat(1000), "x".repeat(2000));
  const parts = encodeSharedReply("\ud800", reply)!;
  const text = parts.map((part) => typeof part === "string" ? part : part.json).join("");
  assertEquals(text, encodeReply("\ud800", ok(reply)));
  const other = encodeSharedReply(2, replyWith('é"\n'.repeat(1000), "small"))!;
  assert(typeof parts[2] !== "string");
  assertStrictEquals(other[2], parts[2]);
  assertEquals(encodeSharedReply(3, replyWith("small", "small")), undefined);
});

Deno.test("A shared value counts once, until its last holder has released it", () => {
  let bytes = 0;
  const memory = new SharedMemory((change) => bytes += change);
  const values = [share("x".repeat(1998))];
  memory.hold(values);
  memory.hold(values);
  memory.release(values);
  assertEquals(bytes, 2000);
  memory.release(values);
  assertEquals(bytes, 0);
});
