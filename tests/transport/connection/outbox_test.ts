/** Tests of `src/transport/connection/outbox.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import {
  PEER_QUEUE_BYTES_MAX,
  PEER_QUEUE_BYTES_SMALL,
  SMALL_VALUE_BYTES,
} from "../../../src/protocol/limits.ts";
import { Outbox } from "../../../src/transport/connection/outbox.ts";

const LINE_BYTES_MAX = 70_000;

Deno.test("Output counts until it is written or dropped", () => {
  const outbox = new Outbox(LINE_BYTES_MAX);
  outbox.pushMessage('{"type":"written","round":7}');
  outbox.pushLine("a line");
  const waiting = outbox.chars;
  assert(waiting > 0);
  assertEquals(outbox.take().join(""), 'a line\n[{"type":"written","round":7}]\n');
  assertEquals([outbox.chars, outbox.take()], [waiting, []]);
  outbox.onWritten();
  assertEquals(outbox.chars, 0);
  outbox.pushMessage('{"type":"written","round":8}');
  outbox.drop();
  outbox.pushLine("next");
  assertEquals(outbox.take(), ["next\n"], "the dropped acknowledgement is not sent");
});

Deno.test("The last part of a queue is for small messages, and an empty queue accepts any message", () => {
  const outbox = new Outbox(LINE_BYTES_MAX);
  const large = "x".repeat(SMALL_VALUE_BYTES + 1);
  const huge = "x".repeat(PEER_QUEUE_BYTES_MAX + 1);
  assert(!outbox.isTooFull(huge));
  outbox.pushLine("x".repeat(PEER_QUEUE_BYTES_MAX - PEER_QUEUE_BYTES_SMALL - large.length));
  assertEquals(
    [outbox.isTooFull(large), outbox.isTooFull("small"), outbox.isTooFull(huge)],
    [true, false, true],
  );
  outbox.take();
  assert(outbox.isTooFull(large), "output that is being written counts");
  outbox.pushLine("x".repeat(PEER_QUEUE_BYTES_SMALL + large.length));
  assert(outbox.isTooFull("small"));
  outbox.take();
  outbox.onWritten();
  assert(!outbox.isTooFull(large));
});
