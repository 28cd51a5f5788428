/** What an old copy brings back of a group that was purged, or has moved away. @module */
import { assert, assertEquals, assertFalse, assertMatch } from "@std/assert";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import { memberRecordKey } from "../../../src/placement/store_keys.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";

/** The cluster file, with this many copies of the strong keyspace `ledger`. A single copy is on r1. */
function table(replication: number): ClusterTable {
  const ledger = { keys: "text", mode: "strong", replication };
  return {
    cluster: "stage",
    default_keyspace: "main",
    replica: ["r1", "r2", "r3"].map((id) => ({ id, address: `stage:${id.slice(1)}` })),
    keyspace: { main: { keys: "text" }, ...(replication > 0 && { ledger }) },
    settings: {},
  };
}

/** Copies a directory, and returns a function that starts the replica from the copy. */
function copy({ cluster }: ChangingCluster, id: string): () => void {
  const stage = cluster.stage(id);
  const [entries, configuration] = [new Map(stage.disk.entries), stage.disk.configuration];
  const start = (): void => {
    stage.restart();
    cluster.start(id);
    cluster.tick(3000);
  };
  // The peers hear of a start that the copy lacks.
  cluster.crash(id);
  start();
  return () => {
    cluster.crash(id);
    stage.disk.entries.clear();
    for (const [key, value] of entries) stage.disk.entries.set(key, value);
    stage.disk.configuration = configuration;
    start();
  };
}

const PUT = { op: "put", keyspace: "ledger", key: "a", value: "1" } as const;
const GET = { op: "get", keyspace: "ledger", key: "a" } as const;

Deno.test("A founder that has forgotten a purge founds a group that the others vote for", () => {
  const changing = new ChangingCluster(table(3));
  assertMatch(changing.ask("r1", PUT), /^written/);
  const putBack = copy(changing, "r1");
  assertEquals(changing.propose({ content: table(0), purge: ["ledger"] }), undefined);
  changing.end();
  putBack();
  changing.change(table(3));
  assertMatch(changing.ask("r1", PUT), /^written/);
});

/** A cluster in which r3 has an old member of `ledger`, which has since moved to r1 and was dropped. */
function withLeftover(): ChangingCluster {
  const changing = new ChangingCluster(table(3));
  assertMatch(changing.ask("r1", PUT), /^written/);
  const putBack = copy(changing, "r3");
  changing.change(table(1));
  changing.change(table(0));
  putBack();
  return changing;
}

function hasMember({ cluster }: ChangingCluster, id: string): boolean {
  return cluster.stage(id).disk.entries.has(memberRecordKey("ledger"));
}

Deno.test("A member of a keyspace that moved away and was dropped is deleted when the keyspace returns", () => {
  const changing = withLeftover();
  changing.change(table(1));
  changing.cluster.tick(3000);
  assertEquals(changing.cluster.stage("r3").status().groups, undefined);
  assertFalse(hasMember(changing, "r3"));
  assertMatch(changing.ask("r3", GET), /^value 1/);
});

Deno.test("Such a member stays as long as no replica of the keyspace reports its group", () => {
  const changing = withLeftover();
  // After a witnessed change, keys that move away need no further evidence. This member has not witnessed its move.
  changing.change({ ...table(0), settings: { hint_age_max_ms: 3_600_000 } });
  changing.cluster.crash("r1");
  assertEquals(changing.propose({ content: table(1) }), undefined);
  changing.cluster.tick(3000);
  assert(hasMember(changing, "r3"));
});

Deno.test("A member that has moved away ends, and asks for no restore, while its directory still lacks keys", () => {
  const changing = new ChangingCluster(table(3));
  assertMatch(changing.ask("r1", PUT), /^written/);
  const putBack = copy(changing, "r3");
  changing.change(table(1));
  changing.cluster.crash("r2");
  putBack();
  const { directory, groups } = changing.cluster.stage("r3").status();
  assertEquals({ directory, groups }, { directory: "filling", groups: undefined });
  assertMatch(changing.ask("r3", GET), /^value 1/);
});
