/** Tests of full disks under strong keyspaces, on whole replicas. @module */
import { assert, assertEquals, assertMatch, assertNotEquals } from "@std/assert";
import type { GroupStatus } from "../../../src/protocol/status.ts";
import { heapBytes, ownText } from "../../harness/heap.ts";
import type { ReplicaStage, StageOptions } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const BIG = "x".repeat(2000);
const TIMEOUT_MS = 2000;

/** With such a small segment, an answer has room for few values. */
const SMALL_SEGMENT = { value_bytes_max: 8192, segment_bytes: 65_536 };

/** Three replicas with r1 as leader. */
function ledCluster(settings: StageOptions["settings"] = {}): StagedCluster {
  const cluster = new StagedCluster({ memberCount: 3, main: { mode: "strong", keys: "text" }, settings });
  cluster.tick(1000);
  assertEquals(leaderOf(cluster), ["r1"]);
  return cluster;
}

function leaderOf(cluster: StagedCluster): string[] {
  return [...cluster.stages].filter(([, stage]) => stage.status().groups?.[0]?.role === "leader").map((
    [id],
  ) => id);
}

/** Fills a disk so that no memtable can be flushed. The store then takes neither logged nor unlogged writes. */
function stall({ disk }: ReplicaStage): void {
  disk.roomBytes = 0;
  disk.reader.isBackedUp = true;
}

function put(cluster: StagedCluster, id: string, key: string, passMs: number, value = BIG): string {
  const stage = cluster.stage(id);
  const asked = stage.put(key, value, "LINEARIZABLE");
  cluster.tick(passMs);
  return stage.outcome(asked);
}

Deno.test("H20: a leader whose disk is full hands over, and its pending requests succeed", () => {
  const cluster = ledCluster();
  cluster.stage("r1").disk.roomBytes = 1000;
  assertMatch(put(cluster, "r1", "a", TIMEOUT_MS - 100), /^written/);
  const [leader] = leaderOf(cluster);
  assert(leader === "r2" || leader === "r3", `${leader} leads`);
  for (let i = 0; i < 5; i++) assertMatch(put(cluster, "r1", `k${i}`, 200), /^written/);
  assertEquals(leaderOf(cluster), [leader]);
  const inspected = cluster.stage("r1").request({ op: "inspect" });
  cluster.tick(100);
  assert(cluster.stage("r1").reply(inspected)?.ok, "keys on a full disk can be inspected");
  const listed = cluster.stage("r1").request({ op: "scan", level: "ONE" });
  cluster.tick(100);
  const page = cluster.stage("r1").reply(listed);
  assert(page?.ok && page.value.kind === "page", "other replicas can list the new keys");
  assertEquals(page.value.page.entries.length, 6);
});

Deno.test("A member applies entries that its disk refuses, but applies no entry of a term that it has not stored", () => {
  const cluster = ledCluster();
  const full = cluster.stage("r1");
  const groupOf = (id: string): GroupStatus => cluster.stage(id).status().groups![0]!;
  full.disk.roomBytes = 0;
  assertMatch(put(cluster, "r1", "a", TIMEOUT_MS - 100), /^written/);
  assertNotEquals(leaderOf(cluster), ["r1"]);
  assertEquals(groupOf("r1").applied, groupOf("r2").applied - 1, "all but the first entry of the new leader");
  full.disk.roomBytes = 1000;
  cluster.tick(1000);
  assertEquals(groupOf("r1").applied, groupOf("r2").applied);
});

Deno.test("H20: a leader whose disk has the log entries but no room for the state hands over", () => {
  const cluster = ledCluster(SMALL_SEGMENT);
  const stage = cluster.stage("r1");
  const write = (key: string): string => {
    const asked = cluster.stage("r2").request({ op: "put", key, value: "x".repeat(7000) });
    cluster.tick(100);
    return cluster.stage("r2").outcome(asked);
  };
  for (let i = 0; i < 2; i++) write(`k${i}`);
  stage.disk.reader.isBackedUp = true;
  write("k9");
  stall(stage);
  cluster.tick(6000);
  assertNotEquals(leaderOf(cluster), ["r1"]);
  assertMatch(write("later"), /^written/);
  const asked = cluster.stage("r1").get("k9", "LINEARIZABLE");
  cluster.tick(100);
  assertMatch(cluster.stage("r1").outcome(asked), /^value x/);
});

Deno.test("H12, H20: a replica whose disk has no room for the state forwards reads of entries that it lacks", () => {
  const cluster = ledCluster(SMALL_SEGMENT);
  const [leader, full] = [cluster.stage("r1"), cluster.stage("r3")];
  let session = "";
  for (let i = 0; i < 10; i++) {
    if (i === 3) stall(full);
    const asked = leader.request({ op: "put", key: `k${i}`, value: "x".repeat(7000), session });
    cluster.tick(100);
    const reply = leader.reply(asked);
    assert(reply?.ok && reply.value.kind === "written");
    session = reply.value.receipt.session!;
  }
  const { applied, commit } = full.status().groups![0]!;
  assert(applied < commit);
  const get = full.request({ op: "get", key: "k9", level: "ONE", session });
  const watched = leader.request({ op: "watch" });
  cluster.tick(100);
  assertMatch(full.outcome(get), /^value x/);
  const watch = leader.reply(watched);
  assert(watch?.ok && watch.value.kind === "changes");
  const scan = full.request({ op: "scan", level: "ONE", watch: watch.value.changes.next });
  cluster.tick(100);
  assertEquals(full.outcome(scan), "page");
  for (const id of ["r1", "r2"]) cluster.crash(id);
  const late = full.request({ op: "get", key: "k0", level: "ONE", session });
  cluster.tick(2 * TIMEOUT_MS);
  assertMatch(full.outcome(late), /^value x/, "without other replicas, an older state is better than none");
});

Deno.test("H20: a watch through a replica with a full disk says that changes may be missing, and gets them later", () => {
  for (const [roomBytes, length] of [[100, 900], [0, 7000]] as const) {
    const cluster = ledCluster(SMALL_SEGMENT);
    const full = cluster.stage("r3");
    const changes: unknown[] = [];
    let after: string | undefined;
    const watch = (): boolean => {
      const asked = full.request({ op: "watch", ...(after && { after }), wait_ms: 500 });
      cluster.tick(600);
      const reply = full.reply(asked);
      assert(reply?.ok && reply.value.kind === "changes");
      after = reply.value.changes.next;
      changes.push(...reply.value.changes.changes);
      return reply.value.changes.maybe_stale === true;
    };
    assert(!watch());
    full.disk.roomBytes = roomBytes;
    if (roomBytes === 0) stall(full);
    for (let i = 0; i < 10; i++) put(cluster, "r1", `k${i}`, 100, "x".repeat(length));
    cluster.tick(1000);
    // An answer may have room for only one value.
    for (let i = 0; i < 10; i++) watch();
    assert(watch() && changes.length < 10, `${changes.length} changes with room for ${roomBytes} bytes`);
    full.disk.roomBytes = Infinity;
    full.disk.reader.isBackedUp = false;
    cluster.tick(3000);
    for (let i = 0; i < 10; i++) watch();
    assert(!watch());
    assertEquals(changes.length, 10);
  }
});

Deno.test("H20: if no disk has room for the state, the leadership seldom changes", () => {
  const cluster = ledCluster(SMALL_SEGMENT);
  for (const { disk } of cluster.stages.values()) disk.reader.isBackedUp = true;
  // This entry is committed, but no member can apply it.
  put(cluster, "r1", "k", 100, "x");
  for (const { disk } of cluster.stages.values()) {
    Object.assign(disk.space, { spareBytes: 0, marginBytes: 1e6 });
  }
  const termOf = (): number => cluster.stage("r1").status().groups![0]!.term;
  const term = termOf();
  cluster.tick(20_000);
  assert(termOf() - term >= 1 && termOf() - term <= 4, `${termOf() - term} elections in 20 seconds`);
});

Deno.test("H20: while most disks are full no write is acknowledged, and writes continue when there is room", () => {
  const cluster = ledCluster();
  assertMatch(put(cluster, "r2", "before", 100), /^written/);
  cluster.tick(1500);
  for (const id of ["r1", "r2"]) cluster.stage(id).disk.roomBytes = 1000;
  assertMatch(put(cluster, "r3", "a", 2 * TIMEOUT_MS), /^timeout indefinite/);
  for (const id of ["r1", "r2"]) cluster.stage(id).disk.roomBytes = Infinity;
  cluster.tick(TIMEOUT_MS);
  assertMatch(put(cluster, "r3", "b", 500), /^written/);
  cluster.tick(1500);
  for (const key of ["before", "a", "b"]) {
    const copies = new Set(cluster.values(key).map((text) => text.slice("r1=".length)));
    assertEquals(copies.size, 1, `copies of "${key}" differ`);
  }
});

Deno.test("H20: a leader that cannot hand over because all disks are full still answers gets", () => {
  const cluster = ledCluster();
  const stage = cluster.stage("r1");
  assertMatch(put(cluster, "r1", "before", 100), /^written/);
  stage.disk.roomBytes = 1000;
  const written = stage.put("a", BIG, "LINEARIZABLE");
  cluster.carry();
  assertMatch(stage.outcome(written), /^written acked=r2,r3/);
  // The next leader would need this entry, and no disk has room for it.
  for (const id of ["r2", "r3"]) cluster.stage(id).disk.roomBytes = 1000;
  stage.put("b", BIG, "LINEARIZABLE");
  cluster.tick(1000);
  for (let i = 0; i < 10; i++) {
    const asked = cluster.stage("r2").get("a", "LINEARIZABLE");
    cluster.tick(TIMEOUT_MS);
    assertMatch(cluster.stage("r2").outcome(asked), /^value x/, `get ${i}`);
  }
});

Deno.test("H20: keys can be listed and inspected while the disk of the leader has no room for the state", () => {
  const cluster = ledCluster();
  cluster.stage("r1").disk.roomBytes = 1000;
  // Each value fits into the log. Their changes do not fit into one write.
  const value = "x".repeat(600);
  for (const key of ["a", "b", "c"]) cluster.stage("r1").put(key, value, "LINEARIZABLE");
  cluster.tick(50);
  const inspected = cluster.stage("r1").request({ op: "inspect" });
  cluster.tick(50);
  assert(cluster.stage("r1").reply(inspected)?.ok);
  for (const level of ["LINEARIZABLE", "ONE"] as const) {
    const listed = cluster.stage("r1").request({ op: "scan", level });
    cluster.tick(50);
    const page = cluster.stage("r1").reply(listed);
    assert(page?.ok && page.value.kind === "page", `${level}: ${cluster.stage("r1").outcome(listed)}`);
    assertEquals(page.value.page.entries.map((entry) => [entry.key, entry.value]), [
      ["a", value],
      ["b", value],
      ["c", value],
    ]);
  }
  assertEquals(leaderOf(cluster), ["r1"]);
});

for (
  const { op, count, bytesMax } of [
    { op: "get", count: 500, bytesMax: 5000 },
    { op: "scan", count: 2000, bytesMax: 1000 },
  ] as const
) {
  Deno.test(`H20: a ${op} that waits for an entry takes no memory after its deadline, while no disk has room to apply it`, () => {
    const cluster = ledCluster({ ...SMALL_SEGMENT, request_timeout_ms: TIMEOUT_MS });
    const stage = cluster.stage("r1");
    for (const { disk } of cluster.stages.values()) disk.reader.isBackedUp = true;
    for (let i = 0; i < 10; i++) {
      stage.put(`k${i}`, "x".repeat(7000), "LINEARIZABLE");
      cluster.tick(100);
    }
    const request = (): number =>
      op === "get" ? stage.get(ownText(1000), "LINEARIZABLE") : stage.request({ op, prefix: ownText(1000) });
    const ask = (count: number): void => {
      const asked = Array.from({ length: count }, request);
      cluster.tick(2 * TIMEOUT_MS);
      assertMatch(stage.outcome(asked[0]!), /^timeout/);
    };
    ask(1);
    const before = heapBytes();
    ask(count);
    assert(heapBytes() - before < bytesMax * count);
  });
}
