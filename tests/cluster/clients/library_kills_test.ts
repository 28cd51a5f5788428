/** The client library while replicas are killed and restarted. @module */
import { assert, assertEquals } from "@std/assert";
import { print } from "../../../scripts/print.ts";
import { connect } from "../../../src/client/library/connect.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { runFaults } from "../../harness/fault_run.ts";
import { RealCluster } from "../../../src/testing/real_cluster.ts";

const CLIENTS = 6;
const STRONG = { keys: "text", mode: "strong", replication: 3 } as const;
const EVENTUAL = { keys: "text", replication: 3, default_level: "QUORUM" } as const;

/** How the writes of one client have ended. */
interface Tally {
  readonly written: Set<string>;
  readonly unknown: Set<string>;
  readonly refused: Set<string>;
}

/** Appends one name after the other to a list, each with a compare-and-set, until `isOver`. */
async function append(kv: KvClient, key: string, isOver: () => boolean): Promise<Tally> {
  const tally: Tally = { written: new Set(), unknown: new Set(), refused: new Set() };
  for (let count = 0; !isOver(); count++) {
    const name = `${count}`;
    try {
      const list = await kv.get(key);
      const written = await kv.cas(key, list, list === undefined ? name : `${list} ${name}`);
      // No other client writes this key, so a conflict means that an earlier write happened twice or late.
      (written === undefined ? tally.refused : tally.written).add(name);
    } catch (error) {
      if (!(error instanceof QuartetError)) throw error;
      (error.definite ? tally.refused : tally.unknown).add(name);
    }
  }
  return tally;
}

/** Increments a counter until `isOver`. */
async function count(kv: KvClient, isOver: () => boolean): Promise<Tally> {
  const tally: Tally = { written: new Set(), unknown: new Set(), refused: new Set() };
  for (let count = 0; !isOver(); count++) {
    try {
      await kv.increment("counter");
      tally.written.add(`${count}`);
    } catch (error) {
      if (!(error instanceof QuartetError)) throw error;
      (error.definite ? tally.refused : tally.unknown).add(`${count}`);
    }
  }
  return tally;
}

/** Writes new keys until `isOver`. */
async function fill(kv: KvClient, prefix: string, isOver: () => boolean): Promise<Tally> {
  const tally: Tally = { written: new Set(), unknown: new Set(), refused: new Set() };
  for (let count = 0; !isOver(); count++) {
    const key = `${prefix}${count}`;
    try {
      await kv.put(key, key);
      tally.written.add(key);
    } catch (error) {
      if (!(error instanceof QuartetError)) throw error;
      (error.definite ? tally.refused : tally.unknown).add(key);
    }
  }
  return tally;
}

function sizeOf(tallies: readonly Tally[], part: keyof Tally): number {
  return tallies.reduce((sum, tally) => sum + tally[part].size, 0);
}

Deno.test("H19 while replicas are killed, no write happens twice, and only unknown ones may or may not have happened", async () => {
  await using cluster = await RealCluster.start({
    replicas: 3,
    keyspace: { ledger: STRONG, items: EVENTUAL },
  });
  await using kv = await connect({ config: cluster.config, keyspace: "ledger" });
  const items = kv.keyspace("items");
  let hasEnded = false;
  const isOver = (): boolean => hasEnded;
  const lists = Array.from({ length: CLIENTS }, (_, client) => append(kv, `list${client}`, isOver));
  const counts = Array.from({ length: CLIENTS }, () => count(kv, isOver));
  const fills = Array.from({ length: CLIENTS }, (_, client) => fill(items, `${client}/`, isOver));
  const counter = async (): Promise<number> => Number(await kv.get("counter").catch(() => NaN) ?? 0);
  // The log of a killed leader has writes that are committed after its death, and their answers are lost.
  await runFaults(cluster, {
    loops: [["kill", "kill", "kill"]],
    served: async () => {
      let goal = NaN;
      await cluster.until(async () => await counter() >= (goal ||= await counter() + 100), {
        what: "the counter grows",
      });
    },
  }).finally(() => hasEnded = true);
  const appended = await Promise.all(lists);
  const counted = await Promise.all(counts);
  const filled = await Promise.all(fills);
  await cluster.heal();
  for (const [client, { written, unknown, refused }] of appended.entries()) {
    const names = (await kv.get(`list${client}`))?.split(" ") ?? [];
    assertEquals(names.length, new Set(names).size, "a write has happened twice");
    assert(written.isSubsetOf(new Set(names)), "an acknowledged write is missing");
    assert(refused.isDisjointFrom(new Set(names)), "a refused write has happened");
    assert(new Set(names).isSubsetOf(written.union(unknown)), "a write was neither acknowledged nor unknown");
  }
  const [written, unknown] = [sizeOf(counted, "written"), sizeOf(counted, "unknown")];
  const sum = Number(await kv.get("counter"));
  assert(
    written <= sum && sum <= written + unknown,
    `${written} written, ${unknown} unknown, but ${sum} counted`,
  );
  const keys = new Set(await Array.fromAsync(items.keys()));
  for (const { written, refused } of filled) {
    assert(written.isSubsetOf(keys), "an acknowledged key is missing");
    assert(refused.isDisjointFrom(keys), "a refused key exists");
  }
  const all = [...appended, ...counted, ...filled];
  const ends = {
    written: sizeOf(all, "written"),
    unknown: sizeOf(all, "unknown"),
    refused: sizeOf(all, "refused"),
  };
  assert(ends.written > 10 * (ends.unknown + ends.refused), "most writes must succeed");
  print(`${ends.written} written, ${ends.unknown} unknown, ${ends.refused} refused`);
});
