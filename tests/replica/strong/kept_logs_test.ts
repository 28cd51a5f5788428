/** Tests of the budget that the logs of all groups of a replica share, on whole replicas. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const SEGMENT_BYTES = 65_536;
const NAMES = ["main", "k1", "k2", "k3", "k4", "k5"];

/** The entries of this many puts nearly fill the log of one group. */
const PUT_COUNT = 8;
const VALUE = "x".repeat(2400);

function start(memberCount: number): StagedCluster {
  const strong = { mode: "strong", keys: "text" };
  const cluster = new StagedCluster({
    memberCount,
    main: strong,
    others: Object.fromEntries(NAMES.slice(1).map((name) => [name, strong])),
    settings: { value_bytes_max: 8192, segment_bytes: SEGMENT_BYTES },
  });
  cluster.tick(2500);
  return cluster;
}

/** Replaces one key of each keyspace, and waits until the changes are stored. */
function write(cluster: StagedCluster, names: readonly string[]): void {
  const stage = cluster.stage("r1");
  for (const keyspace of names) {
    for (let i = 0; i < PUT_COUNT; i++) {
      const put = stage.request({ op: "put", keyspace, key: "k", value: VALUE });
      cluster.tick(20);
      assertMatch(stage.outcome(put), /^written/);
    }
    cluster.tick(1100);
  }
}

/** Reports that a replica will refuse puts after this many further segments. */
function leaveMemory(cluster: StagedCluster, id: string, segments: number): void {
  cluster.stage(id).memory = { kind: "memory", limitBytes: 1e9, usedBytes: 0.7e9 - segments * SEGMENT_BYTES };
  cluster.tick(200);
}

/** The keyspaces of which a replica has all entries that `write` has added. */
function wholeLogs(cluster: StagedCluster, id = "r1"): string[] {
  const groups = cluster.stage(id).status().groups!;
  return NAMES.filter((name) => groups.find(({ keyspace }) => keyspace === name)!.log >= PUT_COUNT);
}

function storedBytes(cluster: StagedCluster): number {
  return [...cluster.stage("r1").disk.entries.values()].reduce((sum, { length }) => sum + length, 0);
}

Deno.test("Logs shrink only when their budget is used up, in memory and on disk, and those of idle groups first", () => {
  const cluster = start(1);
  write(cluster, NAMES);
  leaveMemory(cluster, "r1", 6);
  assertEquals(wholeLogs(cluster), NAMES);
  const bytesBefore = storedBytes(cluster);
  leaveMemory(cluster, "r1", 2.5);
  assertEquals(wholeLogs(cluster), ["k4", "k5"]);
  assert(storedBytes(cluster) < 0.7 * bytesBefore);
});

Deno.test("The entries that every member has go before those that an absent member lacks", () => {
  const cluster = start(3);
  cluster.isCarried = ({ to, message }) =>
    !(to === "r3" && message.type === "group" && message.keyspace === "main");
  write(cluster, ["main"]);
  write(cluster, NAMES.slice(1, 3));
  cluster.crash("r3");
  write(cluster, ["k3"]);
  leaveMemory(cluster, "r1", 2.5);
  assertEquals(wholeLogs(cluster), ["main", "k3"]);
});

Deno.test("The entries for a member that is catching up go last", () => {
  const cluster = start(5);
  cluster.crash("r5");
  cluster.isCarried = ({ to, message }) =>
    !(to === "r4" && message.type === "group" && message.keyspace === "main");
  write(cluster, NAMES.slice(0, 3));
  leaveMemory(cluster, "r1", 1.2);
  assertEquals(wholeLogs(cluster), ["main"]);
});

Deno.test("The logs that a start reads back count, also while their groups have no leader", () => {
  const cluster = start(3);
  write(cluster, NAMES.slice(0, 4));
  cluster.crash("r1");
  cluster.crash("r3");
  cluster.restart("r2");
  cluster.tick(1500);
  assertEquals(wholeLogs(cluster, "r2").length, 4);
  leaveMemory(cluster, "r2", 2.5);
  assertEquals(wholeLogs(cluster, "r2").length, 2);
});
