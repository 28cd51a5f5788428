/** Tests of `src/transport/codec/shared_json.ts`, and of the memory that shared values count as. @module */
import { assert, assertEquals, assertStrictEquals } from "@std/assert";
import { ok } from "../../../src/base/failure.ts";
import type { Change, Reply } from "../../../src/protocol/reply.ts";
import { encodeReply, encodeSharedReply } from "../../../src/transport/codec/reply.ts";
import type { JsonParts } from "../../../src/transport/codec/shared_json.ts";
import { SharedMemory } from "../../../src/transport/connection/shared_memory.ts";

const VERSION = { stamp: 1, origin: "r1.a", wall_ms: 0 };
const LONG = "x".repeat(100_000);

function replyWith(...changes: Change[]): Reply {
  return { kind: "changes", changes: { replica: "r1", keyspace: "main", changes, next: "1" } };
}

function textOf(parts: JsonParts): string {
  return parts.map((part) => typeof part === "string" ? part : part.json).join("");
}

Deno.test("Replies that repeat a change share the JSON of its long values, and read like any other reply", () => {
  const value = 'é"\n'.repeat(1000);
  const siblings = [{ value: LONG, ...VERSION, stamp: 2 }, { value, ...VERSION }];
  const change = { key: '"\\ud800"', value, siblings, version: VERSION };
  const reply = replyWith(change, { key: "b" }, { key: "c", value: LONG, version: VERSION });
  encodeSharedReply(1, reply);
  const parts = encodeSharedReply("\ud800", reply)!;
  assertEquals(textOf(parts), encodeReply("\ud800", ok(reply)));
  assertEquals(parts.filter((part) => typeof part !== "string").length, 4);
  assert(typeof parts[2] !== "string");
  assertStrictEquals(encodeSharedReply(2, replyWith(structuredClone(change)))![2], parts[2]);
});

Deno.test("A change with one watcher and a get share nothing, whatever their values", () => {
  for (const stamp of [1, 2, 3]) {
    const version = { ...VERSION, stamp };
    assert(
      encodeSharedReply(1, replyWith({ key: "single", value: LONG, version })) === undefined,
      "a change",
    );
    const get = { kind: "value", value: LONG, receipt: {} } as Reply;
    assert(encodeSharedReply(1, get) === undefined, "a get");
  }
});

Deno.test("Changes of two keyspaces with the same key and stamp keep their own values", () => {
  for (const letter of "aabab") {
    const reply = replyWith({ key: "twin", value: letter.repeat(2000), version: VERSION });
    const text = encodeReply(1, ok(reply));
    assertEquals(textOf(encodeSharedReply(1, reply) ?? [text]), text);
  }
});

Deno.test("A shared value counts once, until its last holder has released it", () => {
  let bytes = 0;
  const memory = new SharedMemory((change) => bytes += change);
  const value = "x".repeat(1998);
  const values = [{ value, json: JSON.stringify(value) }];
  memory.hold(values);
  memory.hold(values);
  memory.release(values);
  assertEquals(bytes, 2000);
  memory.release(values);
  assertEquals(bytes, 0);
});
