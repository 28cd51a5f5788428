/** Tests of `src/transport/codec/reply_line.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { ok } from "../../../src/base/failure.ts";
import type { Receipt, Reply } from "../../../src/protocol/reply.ts";
import { decodeReply, encodeReply } from "../../../src/transport/codec/reply.ts";
import { ReplyReader } from "../../../src/transport/codec/reply_line.ts";

const count = fc.nat({ max: Number.MAX_SAFE_INTEGER });
const versionName = fc.record({ stamp: count, origin: fc.constantFrom("r1.e1", "r2.e7"), wall_ms: count });
/** Texts with quotes and backslashes, and texts that look like parts of an answer. */
const text = fc.oneof(
  fc.string({ unit: "grapheme" }),
  fc.constantFrom("\\", '"', '","coordinator":"r9"', ',"version":{"stamp":1', "\\\\", '{"a":"b\\n"}'),
);
const receipt: fc.Arbitrary<Receipt> = fc.record(
  {
    coordinator: fc.constantFrom("r1", "r2"),
    keyspace: fc.constantFrom("main", "\u00e9t\u00e9"),
    level: fc.constantFrom("ONE" as const, "QUORUM" as const),
    required: fc.constant(1),
    copies: fc.constant(3),
    acked: fc.constantFrom(["r1"], ["r1", "r2"]),
    owed: fc.constantFrom([], ["r3"]),
    repaired: fc.constant([]),
    version: versionName,
    created: fc.constant(true as const),
    superseded_by: versionName,
    session: text,
  },
  { requiredKeys: ["coordinator", "keyspace", "level", "required", "copies", "acked", "owed", "repaired"] },
);
const reply: fc.Arbitrary<Reply> = fc.oneof(
  fc.record({ kind: fc.constant("written" as const), receipt }),
  fc.record({ kind: fc.constant("value" as const), value: text, receipt }),
);

Deno.test("A reader returns each reply as the parser does, whatever came before", () => {
  const name = fc.oneof(count, fc.constantFrom("a", "7"));
  fc.assert(
    fc.property(fc.array(fc.tuple(name, reply), { minLength: 2, maxLength: 30 }), (replies) => {
      const reader = new ReplyReader();
      for (const [id, value] of replies) {
        const line = encodeReply(id, ok(value));
        assertEquals(reader.read(line), decodeReply(JSON.parse(line)));
      }
    }),
    { seed: 1, numRuns: 500 },
  );
});

Deno.test("A line that is not JSON has no reply, even if it looks like the last answer", () => {
  const reader = new ReplyReader();
  const line =
    '{"id":1,"ok":true,"value":"a","coordinator":"r1","keyspace":"main","level":"ONE","required":1,' +
    '"copies":1,"acked":["r1"],"owed":[],"repaired":[],"version":{"stamp":1,"origin":"r1.e1","wall_ms":1}}';
  assert(reader.read(line)?.result.ok);
  assertEquals(reader.read(line.replace('"a"', '"\\q"')), undefined);
});

Deno.test("A change to one answer does not change the next one", () => {
  const reader = new ReplyReader();
  const receipt: Receipt = {
    coordinator: "r1",
    keyspace: "main",
    level: "ONE",
    required: 1,
    copies: 1,
    acked: ["r1"],
    owed: [],
    repaired: [],
    version: { stamp: 1, origin: "r1.e1", wall_ms: 1 },
  };
  const written: Reply = { kind: "written", receipt };
  const line = encodeReply(1, ok(written));
  for (let round = 0; round < 3; round++) {
    const read = reader.read(line);
    assertEquals(read, { id: 1, result: ok(written) });
    if (read?.result.ok && "receipt" in read.result.value) {
      (read.result.value.receipt.acked as string[]).push("r2");
    }
  }
});
