/**
 * Pins the hashes of a configuration that replicas store and send. Another release must compute the same
 * hashes, so never update an expected value. The values are those of 0.12.0.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { type ClusterTable, configOf } from "../../src/config/agreed.ts";
import type { ClusterConfig } from "../../src/config/cluster.ts";
import { digestOf } from "../../src/config/digest.ts";
import { Keyspace } from "../../src/placement/keyspace.ts";
import type { Agreed } from "../../src/protocol/agreed.ts";
import { layoutNameOf } from "../../src/replica/tombstones/collected_space.ts";

/** A cluster file with these replicas, and the keyspace `main` in this mode. */
function table(mode: string, ids: readonly string[], replication: number): ClusterTable {
  return {
    cluster: "pinned",
    replica: ids.map((id, index) => ({ id, address: `127.0.0.1:${7411 + index}` })),
    keyspace: { main: { mode, keys: "text", replication } },
  };
}

/** The configurations of a move that adds r4 and raises the replication factor. */
function moveOf(mode: string): Record<string, Agreed> {
  const former = table(mode, ["r1", "r2", "r3"], 1);
  const content = table(mode, ["r1", "r2", "r3", "r4"], 3);
  return {
    before: { content: former },
    copy: { content, former, step: "copy" },
    joint: { content, former, step: "copy", joint: true },
    handOver: { content, former, step: "hand over" },
    after: { content },
  };
}

function hashesOf(config: ClusterConfig): Record<string, string> {
  const { placementHash } = new Keyspace(config.keyspaces.get("main")!, config.members);
  return { layout: layoutNameOf(config), placementHash, ...digestOf(config) };
}

const PINNED: Record<string, Record<string, Record<string, string>>> = {
  eventual: {
    before: {
      layout: "b56dcebf9cc555b7",
      placementHash: "4a345c8293d31213",
      members: "r1,r2,r3",
      "keyspace.main": "keys=text partitioner=all replication=1",
    },
    copy: {
      layout: "0998d2ec77c1bfb3",
      placementHash: "775f642bae030cda",
      members: "r1,r2,r3,r4",
      "keyspace.main": "keys=text partitioner=all replication=1 on=r1,r2,r3 also=1305b068d868f703",
    },
    joint: {
      layout: "0998d2ec77c1bfb3",
      placementHash: "be5b88eb4371d0af",
      members: "r1,r2,r3,r4",
      "keyspace.main": "keys=text partitioner=all replication=1 on=r1,r2,r3 also=1305b068d868f703",
    },
    handOver: {
      layout: "1458b9b12c6ba198",
      placementHash: "b5b6f81730d453f6",
      members: "r1,r2,r3,r4",
      "keyspace.main": "keys=text partitioner=all replication=3 also=2cb1781d48ef3355",
    },
    after: {
      layout: "f5b1e3bfa6115f51",
      placementHash: "ed338ab5c41084e9",
      members: "r1,r2,r3,r4",
      "keyspace.main": "keys=text partitioner=all replication=3",
    },
  },
  strong: {
    before: {
      layout: "a9bfe8c4548b9b1a",
      placementHash: "4a345c8293d31213",
      members: "r1,r2,r3",
      "keyspace.main": "keys=text partitioner=all replication=1 mode=strong",
    },
    copy: {
      layout: "0b98830714d98263",
      placementHash: "4a345c8293d31213",
      members: "r1,r2,r3,r4",
      "keyspace.main": "keys=text partitioner=all replication=1 mode=strong on=r1,r2,r3",
    },
    joint: {
      layout: "0b98830714d98263",
      placementHash: "4a345c8293d31213",
      members: "r1,r2,r3,r4",
      "keyspace.main": "keys=text partitioner=all replication=1 mode=strong on=r1,r2,r3",
    },
    handOver: {
      layout: "6e3e0bb23d929d5d",
      placementHash: "ed338ab5c41084e9",
      members: "r1,r2,r3,r4",
      "keyspace.main": "keys=text partitioner=all replication=3 mode=strong also=2cb1781d48ef3355",
    },
    after: {
      layout: "97c6610b637ca9ac",
      placementHash: "ed338ab5c41084e9",
      members: "r1,r2,r3,r4",
      "keyspace.main": "keys=text partitioner=all replication=3 mode=strong",
    },
  },
};

for (const mode of ["eventual", "strong"]) {
  Deno.test(`The layout name, the placement hash and the digest of each step of a move never change: ${mode}`, () => {
    for (const [step, agreed] of Object.entries(moveOf(mode))) {
      const config = configOf(agreed);
      assert(config.ok, JSON.stringify(config));
      assertEquals(hashesOf(config.value), PINNED[mode]![step], step);
    }
  });
}
