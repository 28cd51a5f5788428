/** Tests of many strong keyspaces that fill the disks of their replicas together. @module */
import { assert, assertEquals } from "@std/assert";
import type { Request } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const SEGMENT_BYTES = 131_072;

interface Case {
  readonly name: string;
  readonly replicas: number;
  /** The replicas with a small disk. */
  readonly small: readonly string[];
  readonly keyspaceCount: number;
  readonly value: string;
}

const SMALL = "x".repeat(16_000);
const LARGE = "x".repeat(111_000);

const CASES: readonly Case[] = [
  { name: "one replica", replicas: 1, small: ["r1"], keyspaceCount: 16, value: SMALL },
  { name: "values near a segment", replicas: 1, small: ["r1"], keyspaceCount: 4, value: LARGE },
  {
    name: "three bytes a character",
    replicas: 1,
    small: ["r1"],
    keyspaceCount: 4,
    value: "漢".repeat(37_000),
  },
  { name: "both followers", replicas: 3, small: ["r2", "r3"], keyspaceCount: 6, value: LARGE },
  { name: "one follower", replicas: 3, small: ["r3"], keyspaceCount: 6, value: LARGE },
];

async function outcome(cluster: SimCluster, request: Request, through = "r1"): Promise<string> {
  const result = await cluster.request(request, { through });
  return result.ok ? "ok" : result.failure.code;
}

/** Puts values into all keyspaces at once, and returns the deletes of those that may have been stored. */
async function fill(
  cluster: SimCluster,
  names: readonly string[],
  { value, small }: Case,
): Promise<Request[]> {
  const deletes: Request[] = [];
  // One full follower stops no put.
  const countMax = small.includes("r3") && small.length === 1 ? 1 : Infinity;
  await Promise.all(names.flatMap((keyspace) =>
    ["a", "b", "c"].map(async (writer) => {
      let code = "ok";
      for (let i = 0; code === "ok" && i < countMax; i++) {
        const key = `${writer}${i}`;
        code = await outcome(cluster, { op: "put", keyspace, key, value });
        if (code !== "disk_full") deletes.push({ op: "delete", keyspace, key });
      }
    })
  ));
  return deletes;
}

for (const each of CASES) {
  Deno.test(`Keyspaces that fill a disk together leave room to start and to delete (${each.name})`, async () => {
    const { replicas, small, keyspaceCount, value } = each;
    const names = Array.from({ length: keyspaceCount }, (_, i) => i === 0 ? "main" : `k${i}`);
    await using cluster = await SimCluster.start({
      replicas,
      keyspace: Object.fromEntries(names.map((name) => [name, { keys: "text", mode: "strong" }])),
      settings: {
        segment_bytes: SEGMENT_BYTES,
        value_bytes_max: 114_688,
        store_memory_bytes: 12 * SEGMENT_BYTES,
      },
    });
    const growthBytes = 12 * SEGMENT_BYTES;
    cluster.fault({ kind: "full_disk", replicas: small, growthBytes, bytes: 1e12, forMs: 1e7 });
    await cluster.advance(1000);
    const deletes = await fill(cluster, names, each);
    assert(deletes.length > 0, "no put was accepted");
    await cluster.advance(1500);
    cluster.fault({ kind: "kill", replicas: small, forMs: 200 });
    await cluster.advance(3000);
    for (const id of small) assertEquals(await outcome(cluster, { op: "status" }, id), "ok", `${id} starts`);
    for (const request of deletes) assertEquals(await outcome(cluster, request), "ok");
    await cluster.advance(3000);
    assertEquals(await outcome(cluster, { op: "put", key: "again", value }), "ok");
    await cluster.assertConverged({ withinMs: 30_000 });
  });
}
