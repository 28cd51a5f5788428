/** Tests of `src/replica/strong/state/log_record.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import type { LogEntry } from "../../../../src/consensus/messages.ts";
import type { Command } from "../../../../src/messages/command.ts";
import {
  decodeLogRecord,
  encodeLogRecord,
  entryBytes,
} from "../../../../src/replica/strong/state/log_record.ts";

const HEAD_BYTES = 8;

/** Characters that take several bytes in UTF-8 or JSON, and half of a surrogate pair. */
const pieces = ["\u0001", "\0", '"', "\\", "\u2028", "～", "😀", "\ufeff"];
const text = fc.oneof(
  fc.array(fc.oneof(fc.string({ unit: "grapheme" }), fc.constantFrom(...pieces)), { maxLength: 20 })
    .map((parts) => parts.join("")),
  fc.tuple(fc.constantFrom(...pieces), fc.nat(1000)).map(([piece, count]) => piece.repeat(count)),
);
/** Clients have names of at most 64 characters. */
const client = text.map((long) => long.slice(0, 64).toWellFormed());
const name = fc.stringMatching(/^r[0-9]\.[0-9a-f]{8}$/);
const index = fc.maxSafeNat();
const command: fc.Arbitrary<Command> = fc.oneof(
  fc.record(
    {
      op: fc.constant("write" as const),
      key: fc.oneof(fc.integer({ min: 0, max: 255 }), text),
      value: text,
      stamp: index,
      expect: fc.oneof(
        fc.record({ value: text }),
        fc.record({ version: index }),
        fc.record({ absent: fc.constant(true as const) }),
      ),
      once: fc.record({ client, sequence: index, acked_below: index }),
    },
    { requiredKeys: ["op", "key", "stamp"], noNullPrototype: true },
  ),
  fc.record({ op: fc.constant("register" as const), client }),
  fc.record(
    {
      op: fc.constant("txn" as const),
      if: fc.array(fc.record({ key: text, value: text }), { maxLength: 3 }),
      then: fc.array(fc.record({ op: fc.constant("put" as const), key: text, value: text }), {
        maxLength: 3,
      }),
      else: fc.array(fc.record({ op: fc.constant("get" as const), key: text }), { maxLength: 3 }),
      room: index,
      stamp: index,
      once: fc.record({ client, sequence: index, acked_below: index }),
    },
    { requiredKeys: ["op", "if", "then", "else", "room", "stamp"], noNullPrototype: true },
  ),
);
const members = fc.array(name, { maxLength: 3 });
const entry: fc.Arbitrary<LogEntry<Command>> = fc.oneof(
  fc.record({ term: index, command }),
  fc.record({ term: index, leader: name }),
  fc.record({ term: index, membership: fc.record({ voters: members, learners: members }) }),
);

Deno.test("Entries are decoded as they were stored: with every character, and an empty value is not a delete", () => {
  fc.assert(
    fc.property(index, fc.array(entry, { maxLength: 5 }), (previousTerm, entries) => {
      const record = { previousTerm, entries };
      assertEquals(decodeLogRecord(encodeLogRecord(record)), record);
    }),
  );
});

Deno.test("No entry takes more bytes than estimated", () => {
  const write = { op: "write", stamp: 1 } as const;
  const worst: [LogEntry<Command>][] = [
    [{ term: 1, command: { ...write, key: "\u0001".repeat(1024) } }],
    [{ term: 1, command: { ...write, key: 1, expect: { value: "～".repeat(1024) } } }],
  ];
  fc.assert(
    fc.property(entry, (each) => {
      const { length } = encodeLogRecord({ previousTerm: 0, entries: [each] });
      assert(
        length - HEAD_BYTES <= entryBytes(each),
        `${length - HEAD_BYTES} bytes, not ${entryBytes(each)}`,
      );
    }),
    { examples: worst },
  );
});
