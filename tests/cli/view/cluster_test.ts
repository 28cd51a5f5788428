/** Tests of `src/cli/view/cluster.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { fail, ok } from "../../../src/base/failure.ts";
import { askHoldings, visitHoldings } from "../../../src/cli/view/cluster.ts";
import { KeyHolders } from "../../../src/cli/view/holders.ts";
import type { Caller } from "../../../src/client/caller.ts";
import type { Held } from "../../../src/protocol/reply.ts";

const PLACES = ["r1", "r2", "r3", "r4"].map((id) => ({ id, host: "127.0.0.1", port: 7411 }));

function held(value: string): Held {
  return { key: 7, versions: [{ stamp: 2048, origin: "r1.e1", wall_ms: 1, value }] };
}

/** Replicas with these values of key 7. */
function caller(values: Readonly<Record<string, string>>): Pick<Caller, "ask"> {
  return {
    ask: (replica) => {
      const entries = values[replica] === undefined ? [] : [held(values[replica])];
      return Promise.resolve({ replica, result: ok({ kind: "held", replica, entries, more: false }) });
    },
  };
}

Deno.test("A leftover on a replica that no longer holds the key is not compared", async () => {
  const holders = new KeyHolders(
    { name: "main", keys: "byte", partitioner: "byte-ordered", replication: 2 },
    PLACES,
  );
  const view = await askHoldings(
    caller({ r1: "x", r2: "x", r4: "left behind" }),
    PLACES,
    undefined,
    [],
    holders,
  );
  assertEquals(view.keys.map(({ held, isEqual }) => [[...held.keys()], isEqual]), [[["r1", "r2"], true]]);
  const other = await askHoldings(caller({ r1: "x", r4: "left behind" }), PLACES, undefined, [], holders);
  assertEquals(other.keys.map(({ isEqual }) => isEqual), [false]);
});

Deno.test("Copies are compared page by page, also if the replicas have different keys or one fails", async () => {
  // In UTF-16 the last two keys have the opposite order.
  const all = [...Array.from({ length: 40 }, (_, at) => `k${10 + at}`), "\uffff", "😀"];
  const stored: Record<string, string[]> = {
    r1: all,
    r2: all.filter((key) => !/^k2|\uffff/.test(key)),
    r3: all,
  };
  const waiting: string[] = [];
  const ask: Caller["ask"] = (replica, request) => {
    const begin = stored[replica]!.findIndex((key) => "after" in request && key === request.after) + 1;
    if (replica === "r3" && begin >= 6) {
      return Promise.resolve({ replica, result: fail({ code: "timeout", message: "no answer" }) });
    }
    const keys = stored[replica]!.slice(begin, begin + 3);
    if (replica === "r1") waiting.push(...keys);
    const entries = keys.map((key) => ({ ...held("x"), key }));
    const more = begin + 3 < stored[replica]!.length;
    return Promise.resolve({ replica, result: ok({ kind: "held", replica, entries, more }) });
  };
  const query = { replicas: PLACES.slice(0, 3), keyspace: undefined, keys: [] };
  const differing: unknown[] = [];
  const end = await visitHoldings({ ask }, query, ({ key, isEqual }) => {
    assert(waiting.length <= 6, `${waiting.length} keys are in memory`);
    assertEquals(key, waiting.shift());
    if (!isEqual) differing.push(key);
  });
  assertEquals(differing, [...all.slice(10, 20), "\uffff"]);
  assertEquals([waiting, [...end.failures.keys()], end.isCut], [[], ["r3"], false]);
  assert((await visitHoldings({ ask }, { ...query, isFirstPageOnly: true }, () => {})).isCut);
});
