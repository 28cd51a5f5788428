/** Tests of the answers to forwarded requests. @module */
import { assertEquals } from "@std/assert";
import { fail, ok } from "../../../src/base/failure.ts";
import type { Receipt, Reply } from "../../../src/protocol/reply.ts";
import { CLIENT_ANSWER_BYTES_MAX } from "../../../src/protocol/limits.ts";
import { encodeForwarded, shortForwarded } from "../../../src/transport/codec/forward.ts";
import { isTooMuch } from "../../../src/transport/connection/refusals.ts";

const LONG = "a value that is longer than any number";

/** The code of the failure that replaces a reply on the way to a peer, and whether a slow client gets one too. */
function replacing(fields: Partial<Extract<Reply, { kind: "value" }>>, request: { isGet: boolean }): unknown {
  const reply = ok({ kind: "value" as const, value: "7", receipt: {} as Receipt, ...fields });
  const short = shortForwarded({ type: "forwarded", round: 1, reply, ...request }, "no room");
  return {
    peer: short?.reply.ok === false ? short.reply.failure.code : undefined,
    client: isTooMuch(reply, CLIENT_ANSWER_BYTES_MAX + 1, request),
  };
}

const KEPT = { peer: undefined, client: false };
const REPLACED = { peer: "overloaded", client: true };

Deno.test("The reply to a get that cannot be sent is replaced only if it is long or has siblings", () => {
  assertEquals(replacing({ value: LONG }, { isGet: true }), REPLACED);
  assertEquals(replacing({ siblings: [] }, { isGet: true }), REPLACED);
  assertEquals(replacing({ value: "x".repeat(20) }, { isGet: true }), KEPT);
});

Deno.test("A peer is told that the reply to its get_many cannot be sent, and need not wait for it", () => {
  const reply = ok({ kind: "values" as const, values: [LONG] });
  const short = shortForwarded({ type: "forwarded", round: 1, reply }, "no room");
  assertEquals(short?.reply, fail({ code: "overloaded" as const, message: "no room" }));
});

Deno.test("H15: the value that a write returns is never replaced by a failure, however long it is", () => {
  for (const value of [String(-(2n ** 63n) + 1n), LONG]) {
    assertEquals(replacing({ value }, { isGet: false }), KEPT, value);
  }
});

Deno.test("A peer is not sent whether its forwarded request was a get", () => {
  const reply = fail({ code: "overloaded" as const, message: "no room" });
  const message = { type: "forwarded", round: 1, reply } as const;
  assertEquals(encodeForwarded({ ...message, isGet: true }), encodeForwarded(message));
});
