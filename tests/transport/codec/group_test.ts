/** Tests of `src/transport/codec/group.ts`. @module */
import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import type { Membership } from "../../../src/consensus/messages.ts";
import type { Command, CommandResult } from "../../../src/messages/command.ts";
import type { GroupBody, GroupMessage } from "../../../src/messages/group.ts";
import { parseGroupMessage } from "../../../src/transport/codec/group.ts";
import { STAMP_MAX } from "../../../src/versions/stamp.ts";
import { roundTripMessages } from "../../harness/round_trip.ts";

const count = fc.maxSafeNat();
const flag = fc.constant(true as const);
const origin = fc.stringMatching(/^r[0-9]\.[0-9a-f]{8}$/);
const stamp = fc.integer({ min: 1, max: STAMP_MAX - 1 });
const text = fc.string({ unit: "grapheme" });
const name = fc.string({ unit: "grapheme", minLength: 1, maxLength: 5 });
const key = fc.oneof(fc.integer({ min: 0, max: 255 }), text);
const members = fc.array(origin, { maxLength: 3 });
const membership: fc.Arbitrary<Membership> = fc.record({ voters: members, learners: members });

const condition = fc.oneof(
  fc.record({ key, value: text }),
  fc.record({ key, version: count }),
  fc.record({ key, absent: flag }),
  fc.record({ key, exists: flag }),
);
const operation = fc.oneof(
  fc.record({ op: fc.constant("put" as const), key, value: text }),
  fc.record({ op: fc.constantFrom("get" as const, "delete" as const), key }),
  fc.record({ op: fc.constant("increment" as const), key, by: fc.integer() }),
);
const operations = fc.array(operation, { maxLength: 3 });

const command: fc.Arbitrary<Command> = fc.oneof(
  fc.record(
    {
      op: fc.constant("txn" as const),
      if: fc.array(condition, { maxLength: 3 }),
      then: operations,
      else: operations,
      room: count,
      stamp,
      once: fc.record({ client: name, sequence: count, acked_below: count }),
    },
    { requiredKeys: ["op", "if", "then", "else", "room", "stamp"] },
  ),
  fc.record({ op: fc.constant("register" as const), client: name }),
  fc.record(
    {
      op: fc.constant("write" as const),
      key,
      stamp,
      value: text,
      expect: fc.oneof(
        fc.record({ value: text }),
        fc.record({ version: count }),
        fc.record({ absent: flag }),
      ),
      once: fc.record({ client: name, sequence: count, acked_below: count }),
    },
    { requiredKeys: ["op", "key", "stamp"] },
  ),
);
const outcome: fc.Arbitrary<CommandResult> = fc.oneof(
  fc.record({ kind: fc.constant("written" as const), stamp, origin, isNew: fc.boolean() }),
  fc.record({ kind: fc.constant("conflict" as const), stamp, origin }, { requiredKeys: ["kind"] }),
  fc.record({
    kind: fc.constant("transacted" as const),
    succeeded: fc.boolean(),
    results: fc.array(fc.record({ value: text, stamp, origin, isNew: flag }, { requiredKeys: [] })),
  }),
);
const client = fc.oneof(
  fc.record({ client: name, heardAt: count, since: count, ackedBelow: count }),
  fc.record({ client: name, sequence: count, since: count, outcome }),
);

const body: fc.Arbitrary<GroupBody> = fc.oneof(
  fc.record(
    {
      kind: fc.constant("append" as const),
      term: count,
      previous_index: count,
      previous_term: count,
      entries: fc.array(
        fc.oneof(
          fc.record({ term: count, command }),
          fc.record({ term: count, leader: origin }),
          fc.record({ term: count, membership }),
        ),
        { maxLength: 3 },
      ),
      commit: count,
      round: count,
      known: flag,
      notice: flag,
    },
    { requiredKeys: ["kind", "term", "previous_index", "previous_term", "entries", "commit", "round"] },
  ),
  fc.record(
    {
      kind: fc.constant("appended" as const),
      term: count,
      match: count,
      round: count,
      rejected: fc.record({ index: count, next: count }),
      watched: flag,
    },
    { requiredKeys: ["kind", "term", "match", "round"] },
  ),
  fc.record(
    {
      kind: fc.constant("request_vote" as const),
      term: count,
      last_index: count,
      last_term: count,
      pre: flag,
      transfer: flag,
    },
    { requiredKeys: ["kind", "term", "last_index", "last_term"] },
  ),
  fc.record(
    { kind: fc.constant("vote" as const), term: count, granted: fc.boolean(), pre: flag },
    { requiredKeys: ["kind", "term", "granted"] },
  ),
  fc.record({ kind: fc.constant("timeout_now" as const), term: count }),
  fc.record({ kind: fc.constantFrom("found" as const, "free" as const, "snapshot_wanted" as const) }),
  fc.record(
    {
      kind: fc.constant("snapshot" as const),
      term: count,
      id: count,
      part: count,
      values: fc.array(fc.tuple(key, text, stamp, origin), { maxLength: 3 }),
      clients: fc.array(client, { maxLength: 3 }),
      applied: fc.record({
        index: count,
        term: count,
        membership,
        leader: fc.oneof(fc.constant(""), origin),
        stamp: fc.oneof(fc.constant(0), stamp),
      }),
      kept_from: count,
      last: flag,
    },
    { requiredKeys: ["kind", "term", "id", "part", "values", "clients", "applied"] },
  ),
  fc.record(
    { kind: fc.constant("snapshot_taken" as const), id: count, part: count, index: count, needless: flag },
    { requiredKeys: ["kind", "id", "part"] },
  ),
);

const message: fc.Arbitrary<GroupMessage> = fc.record(
  {
    type: fc.constant("group" as const),
    keyspace: name,
    group: fc.oneof(fc.constant(""), origin),
    generation: fc.integer({ min: 1 }),
    from: origin,
    to: members,
    body,
    copy: fc.record({ index: count, hash: count }),
    damaged: flag,
    room: fc.nat(),
    needed_after: count,
  },
  { requiredKeys: ["type", "keyspace", "group", "from", "to", "body"], noNullPrototype: true },
);

/** A copy with the prototypes of parsed JSON. */
function plain<T>(value: T): T {
  return JSON.parse(JSON.stringify(value));
}

Deno.test("Messages of a group are parsed as they were encoded", () => {
  fc.assert(fc.property(message, (said) => {
    assertEquals(plain(roundTripMessages([said], 1024 * 1024)), plain([said]));
  }));
});

/** Replaces one value, at any depth. */
function spoil(value: unknown, at: { left: number }, junk: unknown): unknown {
  if (at.left-- === 0) return junk;
  if (Array.isArray(value)) return value.map((each) => spoil(each, at, junk));
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([field, each]) => [field, spoil(each, at, junk)]));
}

Deno.test("A message with one replaced value is accepted unchanged or refused, and never throws", () => {
  fc.assert(
    fc.property(message, fc.nat(40), fc.jsonValue(), (said, left, junk) => {
      const spoilt = spoil(plain(said), { left }, junk);
      if (typeof spoilt !== "object" || spoilt === null || Array.isArray(spoilt)) return;
      const parsed = parseGroupMessage(spoilt as Record<string, unknown>);
      if (parsed !== undefined) assertEquals(plain({ ...spoilt, type: "group" }), plain(parsed));
    }),
    { numRuns: 2000 },
  );
});
