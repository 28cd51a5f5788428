/** Tests of `src/placement/lost_keys.ts`. @module */
import { assertEquals } from "@std/assert";
import { type ByteString, decodeText, encodeText } from "../../src/base/bytes.ts";
import { encodeLayout, layoutOf } from "../../src/placement/layout.ts";
import { keyspacesOf } from "../../src/placement/keyspace.ts";
import { writesForLost } from "../../src/placement/lost_keys.ts";
import { FILLED_KEY, FLOORS_KEY } from "../../src/placement/store_keys.ts";
import type { KeyRange, StoreReader, StoreWrite } from "../../src/ports.ts";
import { configOf } from "../harness/replica_stage.ts";

const config = configOf({
  memberCount: 3,
  main: { keys: "text", replication: 3 },
  others: {
    alone: { keys: "text", replication: 1, partitioner: "all" },
    ledger: { keys: "text", mode: "strong", replication: 3 },
  },
});

const FLOOR = { floor: 8, most: 8, holding: "all" };

/** What r1 does without these ranges. */
function writesAfter(...lost: [string, string][]): Record<string, unknown> | undefined {
  const members = config.members.map(({ id }) => id);
  const held = new Map<string, Uint8Array>([
    [FILLED_KEY, encodeLayout(layoutOf(members, [...keyspacesOf(config).values()]))],
    ["rledger\0m", encodeText('{"term":7}')],
    [FLOORS_KEY, encodeText(JSON.stringify({ promise: 9, keyspaces: { main: FLOOR, carts: FLOOR } }))],
  ]);
  const store: StoreReader = {
    get: (key) => held.get(key),
    scan: () => ({ entries: [], more: false }),
  };
  const ranges = lost.map(([begin, end]): KeyRange => ({
    begin: begin as ByteString,
    end: end as ByteString,
  }));
  const writes = writesForLost(ranges, store, { config, selfId: "r1" });
  return writes &&
    Object.fromEntries(writes.map(({ key, value }: StoreWrite) => [key, JSON.parse(decodeText(value))]));
}

Deno.test("Lost keys of an eventual keyspace are fetched again, and only of this one", () => {
  const { keyspaces } = writesAfter(["dmain\0a", "dmain\0b"], ["imain\0", "imain\0x"])![FILLED_KEY] as {
    keyspaces: Record<string, { replication: number }>;
  };
  assertEquals(Object.entries(keyspaces).map(([name, { replication }]) => [name, replication]), [
    ["main", 0],
    ["alone", 1],
    ["ledger", 3],
  ]);
});

Deno.test("Lost keys are accepted again, although old deletes of the keyspace were forgotten", () => {
  const writes = writesAfter(["dmain\0a", "dmain\0b"])!;
  assertEquals(writes[FLOORS_KEY], {
    promise: 9,
    keyspaces: { main: { ...FLOOR, floor: 0, own: 0 }, carts: FLOOR },
  });
});

Deno.test("A member of a strong keyspace with lost keys is replaced, and does not vote until then", () => {
  assertEquals(writesAfter(["dledger\0a", "dledger\0b"]), { "rledger\0m": { term: 7, isDamaged: true } });
});

Deno.test("A replica does not continue without keys that no other replica can have", () => {
  const lost: [string, string][] = [
    ["dalone\0a", "dalone\0b"],
    ["dgone\0a", "dgone\0b"],
    ["cceiling", "cfilled"],
    ["rledger\0l", "rledger\0m"],
    ["hr2\0main\0a", "hr2\0main\0b"],
    ["o1", "o2"],
    ["dmain\0a", "i"],
  ];
  for (const range of lost) assertEquals(writesAfter(range), undefined, range.join());
});

Deno.test("Lost leaves and indexes are derived again", () => {
  assertEquals(writesAfter(["tmain\0", "tmain\0x"], ["gmain\0", "gmain\0x"], ["imain\0", "imain\0x"]), {});
});
