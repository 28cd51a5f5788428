/** Members that lag catch up from the log: `src/replica/strong/needed_entries.ts`, on whole replicas. @module */
import { assert, assertEquals } from "@std/assert";
import type { GroupStatus } from "../../../src/protocol/status.ts";
import { healthOf } from "../../../src/view/health.ts";
import { type Carried, StagedCluster } from "../../harness/staged_cluster.ts";

const ALL = ["r1", "r2", "r3"];
const SEGMENT_BYTES = 65_536;
const VALUE = "x".repeat(4000);

/** A log of the usual size has at most this many entries with `VALUE`. */
const USUAL_COUNT = 6;

function start(): StagedCluster {
  const cluster = new StagedCluster({
    memberCount: 3,
    main: { mode: "strong", keys: "text" },
    settings: { value_bytes_max: 4096, segment_bytes: SEGMENT_BYTES },
  });
  cluster.tick(2000);
  write(cluster, { count: 10, forMs: 2000 });
  assertEquals(groupOf(cluster, "r1").role, "leader");
  return cluster;
}

function groupOf(cluster: StagedCluster, id: string): GroupStatus {
  return cluster.stage(id).status().groups![0]!;
}

/** Puts values through r1 at a steady rate. Each put must succeed before the next one begins. */
function write(cluster: StagedCluster, { count, forMs }: { count: number; forMs: number }): void {
  for (let i = 0; i < count; i++) {
    const put = cluster.stage("r1").put(`k${i % 10}`, VALUE, "LINEARIZABLE");
    cluster.tick(forMs / count);
    assert(cluster.stage("r1").reply(put)?.ok, `put ${i} did not succeed`);
  }
}

function isAwayFromR3({ from, to }: Carried): boolean {
  return from !== "r3" && to !== "r3";
}

/** Delivers all messages again, and returns how r3 has reached the state of r2. */
function catchUp(cluster: StagedCluster): "log" | "snapshot" {
  const partCount = cluster.stage("r3").counter("received_group_snapshot");
  cluster.isCarried = () => true;
  cluster.tick(4000);
  assertEquals(groupOf(cluster, "r3").applied, groupOf(cluster, "r2").last);
  return cluster.stage("r3").counter("received_group_snapshot") === partCount ? "log" : "snapshot";
}

function assertUsualLogs(cluster: StagedCluster): void {
  for (const id of ["r1", "r2"]) {
    const { log } = groupOf(cluster, id);
    assert(log <= USUAL_COUNT, `${id} keeps ${log} entries`);
  }
}

for (const forMs of [600, 10_000]) {
  Deno.test(`A follower that is silent for ${forMs} ms catches up from the log, which then shrinks`, () => {
    const cluster = start();
    cluster.isCarried = isAwayFromR3;
    write(cluster, { count: 30, forMs });
    assertEquals(catchUp(cluster), "log");
    assertUsualLogs(cluster);
  });

  Deno.test(`A follower that is silent for ${forMs} ms catches up from the log of a new leader`, () => {
    const cluster = start();
    cluster.isCarried = isAwayFromR3;
    write(cluster, { count: 30, forMs });
    cluster.crash("r1");
    cluster.tick(2000);
    assertEquals(catchUp(cluster), "log");
  });
}

Deno.test("A new leader keeps the entries for a follower that has not answered it yet", () => {
  const cluster = start();
  cluster.isCarried = isAwayFromR3;
  write(cluster, { count: 20, forMs: 2000 });
  cluster.stage("r1").request({ op: "transfer", to: "r2" });
  write(cluster, { count: 20, forMs: 8000 });
  assertEquals(groupOf(cluster, "r2").role, "leader");
  assertEquals(catchUp(cluster), "log");
});

Deno.test("A follower that lags after a long time without writes catches up from the log", () => {
  const cluster = start();
  cluster.tick(30_000);
  cluster.isCarried = isAwayFromR3;
  write(cluster, { count: 30, forMs: 600 });
  assertEquals(catchUp(cluster), "log");
});

Deno.test("The log is kept for a slow follower as long as it advances", () => {
  const cluster = start();
  for (let round = 0; round < 4; round++) {
    cluster.isCarried = isAwayFromR3;
    write(cluster, { count: 15, forMs: 9000 });
    const { last } = groupOf(cluster, "r3");
    cluster.isCarried = (carried) => isAwayFromR3(carried) || carried.from === "r3" || !hasAdvanced(last);
    cluster.tick(1000);
  }
  assert(groupOf(cluster, "r3").last < groupOf(cluster, "r1").last - 40, "r3 is not slow");
  assertEquals(catchUp(cluster), "log");

  function hasAdvanced(last: number): boolean {
    return groupOf(cluster, "r3").last > last;
  }
});

const STUCK: Record<string, (cluster: StagedCluster) => void> = {
  "is dead": (cluster) => cluster.crash("r3"),
  "answers, but stores nothing": (cluster) => {
    cluster.isCarried = ({ to, message }) =>
      to !== "r3" || message.type !== "group" || message.body.kind === "append" && !message.body.entries[0];
  },
};

for (const [name, getStuck] of Object.entries(STUCK)) {
  Deno.test(`Without further writes, the logs shrink again beside a follower that ${name}`, () => {
    const cluster = start();
    getStuck(cluster);
    write(cluster, { count: 30, forMs: 3000 });
    cluster.tick(45_000);
    assertUsualLogs(cluster);
  });
}

Deno.test("The entries for a follower take at most half of the free memory, and go once they cannot help it", () => {
  const cluster = start();
  const memory = { kind: "memory", limitBytes: 1e9, usedBytes: 0.7e9 - 16 * SEGMENT_BYTES } as const;
  for (const id of ALL) cluster.stage(id).memory = memory;
  cluster.isCarried = isAwayFromR3;
  for (let i = 0; i < 12; i++) {
    write(cluster, { count: 5, forMs: 500 });
    for (const id of ALL) assert(groupOf(cluster, id).log <= 8 * USUAL_COUNT, `the log of ${id} is too long`);
  }
  cluster.tick(2000);
  assertUsualLogs(cluster);
  assertEquals(catchUp(cluster), "snapshot");
});

const COPY_LOSSES: Record<string, (cluster: StagedCluster) => void> = {
  "has lagged too far": (cluster) => {
    write(cluster, { count: 20, forMs: 25_000 });
    cluster.start("r3");
  },
  "has a new data directory": (cluster) => cluster.start("r3", { epoch: "e9" }),
};

for (const [name, comeBack] of Object.entries(COPY_LOSSES)) {
  Deno.test(`A cluster is not healthy while a voter that ${name} gets a snapshot`, () => {
    const cluster = start();
    const health = () => healthOf(ALL, ALL.map((id) => cluster.stage(id).status()));
    cluster.crash("r3");
    cluster.isCarried = ({ message }) =>
      message.type !== "group" || message.body.kind !== "snapshot" || !message.body.last;
    comeBack(cluster);
    cluster.tick(4000);
    assertEquals(health().state, "degraded");
    assertEquals(health().causes.map(({ kind, replicas }) => [kind, replicas]), [["no_copy", ["r3"]]]);
    cluster.isCarried = () => true;
    cluster.tick(4000);
    assertEquals(health().problems, []);
  });
}
