/**
 * Directories without a stored configuration restart with another cluster file, without the loss of an acknowledged write:
 * `src/placement/layout.ts`, `src/replica/directory/directory.ts` (H7).
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { encodeText } from "../../src/base/bytes.ts";
import { FILLED_KEY } from "../../src/placement/store_keys.ts";
import type { ReplicaStage, StageOptions } from "../harness/replica_stage.ts";
import { StagedCluster } from "../harness/staged_cluster.ts";

const KEYS = Array.from({ length: 40 }, (_, index) => `key ${index}`);

type Asked = Parameters<ReplicaStage["request"]>[0];

function ask(cluster: StagedCluster, through: string, request: Asked): string {
  const stage = cluster.stage(through);
  const id = stage.request(request);
  cluster.carry();
  return stage.outcome(id);
}

/** A cluster in which every key was acknowledged at ALL. */
function filled(options: StageOptions): StagedCluster {
  const cluster = new StagedCluster(options);
  cluster.tick(100);
  for (const key of KEYS) {
    const outcome = ask(cluster, "r1", { op: "put", key, value: "x", level: "ALL" });
    assert(outcome.startsWith("written"), outcome);
  }
  return cluster;
}

function missing(cluster: StagedCluster, through: string, level: "ONE" | "QUORUM" | "ALL"): string[] {
  return KEYS.filter((key) => ask(cluster, through, { op: "get", key, level }).startsWith("not_found"));
}

const RING = { keys: "text", partitioner: "consistent-hash" };

for (const [replication, from, to] of [[1, 2, 3], [1, 3, 4], [2, 3, 5], [3, 3, 7]] as const) {
  Deno.test(`H7: a ring of ${from} becomes one of ${to}, ${replication} copies: no key is missing, at once or later`, () => {
    const main = { ...RING, replication };
    const before = filled({ memberCount: from, main });
    const after = new StagedCluster({ memberCount: to, main }, { before });
    assertEquals(missing(after, `r${to}`, "ONE"), []);
    after.tick(20_000);
    assertEquals(missing(after, `r${to}`, "ALL"), []);
    assert([...after.stages.values()].every((stage) => !stage.status().recovering));
  });
}

Deno.test("H7: one replica with data becomes one of three: the new ones do not count before they have it", () => {
  const main = { keys: "text", read_repair: "off", anti_entropy: false };
  const before = filled({ memberCount: 1, main });
  const after = new StagedCluster({ memberCount: 3, main }, { before, up: ["r2", "r3"] });
  after.tick(1000);
  assertEquals(ask(after, "r2", { op: "get", key: KEYS[0]!, level: "QUORUM" }), "unavailable definite");
  after.start("r1");
  after.tick(1000);
  after.crash("r1");
  assertEquals(missing(after, "r2", "QUORUM"), []);
});

Deno.test("H7: keys are fetched from former replicas that have no keys any more", () => {
  const before = filled({ main: { ...RING, replication: 2 } });
  const after = new StagedCluster({ main: { keys: "text", partitioner: "all", replication: 2 } }, { before });
  after.tick(1000);
  assertEquals(missing(after, "r1", "ALL"), []);
});

Deno.test("H7: with fewer copies a write that only former replicas had is fetched from them", () => {
  const main = (replication: number): StageOptions => ({ main: { replication, hinted_handoff: false } });
  const before = new StagedCluster(main(4));
  before.isCarried = ({ from, to }) => from > "r2" === to > "r2";
  assertEquals(
    ask(before, "r4", { op: "put", key: 7, value: "x", level: "TWO" }),
    "written acked=r3,r4 owed=r1,r2",
  );
  const after = new StagedCluster(main(2), { before });
  after.tick(1000);
  assertEquals(ask(after, "r1", { op: "get", key: 7, level: "ALL" }), "value x answered=r1,r2");
});

Deno.test("H7: a replica that gets keys back does not count before it has the writes in between", () => {
  const main = (replication: number): StageOptions => ({
    memberCount: 3,
    main: { replication, read_repair: "off", anti_entropy: false },
  });
  const three = new StagedCluster(main(3));
  ask(three, "r1", { op: "put", key: 7, value: "old", level: "ALL" });
  const one = new StagedCluster(main(1), { before: three });
  one.tick(1000);
  assertEquals(ask(one, "r1", { op: "put", key: 7, value: "new", level: "ALL" }), "written acked=r1 owed=");
  const again = new StagedCluster(main(3), { before: one, up: ["r2", "r3"] });
  again.tick(1000);
  assertEquals(ask(again, "r2", { op: "get", key: 7, level: "QUORUM" }), "unavailable definite");
  again.start("r1");
  again.tick(1000);
  again.crash("r1");
  assertEquals(ask(again, "r2", { op: "get", key: 7, level: "QUORUM" }), "value new answered=r2,r3");
});

Deno.test("H7: the same if it was not complete in between", () => {
  const main = { partitioner: "byte-ordered", replication: 1 };
  const before = new StagedCluster({ main });
  // r2 had 64 to 127. Without r4 it has 86 to 170, and r1 takes the writes of 64 to 85. r3 is away, so r2 is
  // not whole.
  const between = new StagedCluster({ memberCount: 3, main }, { before, up: ["r1", "r2"] });
  between.tick(1000);
  const after = new StagedCluster({ main }, { before: between, up: ["r2", "r3", "r4"] });
  after.tick(1000);
  assert(after.stage("r2").status().recovering);
});

Deno.test("A member with pending hints is removed: the others start and drop its hints", () => {
  const settings = { hint_age_max_ms: 3_600_000 };
  const before = new StagedCluster({ settings });
  before.crash("r4");
  before.tick(2000);
  for (let key = 0; key < 9; key++) ask(before, "r1", { op: "put", key, value: "x", level: "ONE" });
  before.tick(1000);
  assertEquals(before.stage("r1").hints(), [0, 0, 9]);
  // No replica has reported yet that r4 has it.
  before.stage("r1").put(10, "x", "ONE");
  const after = new StagedCluster({ memberCount: 3, settings }, { before });
  after.tick(1000);
  assertEquals(after.stage("r1").disk.keys("o"), []);
  assertEquals(ask(after, "r1", { op: "get", key: 10, level: "ALL" }), "value x answered=r1,r2,r3");
});

/** Settings under which only a change of the layout makes copies equal. */
const APART = { read_repair: "off", anti_entropy: false, hinted_handoff: false };

Deno.test("H7: a disk is lost while the configuration changes: keys are fetched from their former replicas", () => {
  const before = filled({ main: { ...RING, replication: 2 } });
  const main = { keys: "text", partitioner: "all", replication: 1 };
  const after = new StagedCluster({ main }, { before, up: ["r2", "r3", "r4"] });
  after.start("r1", { epoch: "f1" });
  after.tick(1000);
  assertEquals(missing(after, "r1", "ALL"), []);
});

Deno.test("H7: five copies become three, one of them new: what a quorum deleted stays deleted for a quorum", () => {
  // In id order r10 comes second.
  const before = new StagedCluster({ memberCount: 9, main: { replication: 5, ...APART } });
  ask(before, "r1", { op: "put", key: 7, value: "old", level: "ALL" });
  before.isCarried = ({ from, to }) => ["r1", "r2"].includes(from) === ["r1", "r2"].includes(to);
  assertEquals(
    ask(before, "r3", { op: "delete", key: 7, level: "QUORUM" }),
    "written acked=r3,r4,r5 owed=r1,r2",
  );
  const after = new StagedCluster({ memberCount: 10, main: { replication: 3, ...APART } }, { before });
  after.tick(1000);
  after.crash("r10");
  assertEquals(ask(after, "r1", { op: "get", key: 7, level: "QUORUM" }), "not_found definite acked=r1,r2");
});

Deno.test("H7: a new replica that is wiped before it is complete still fetches writes that only a former replica has", () => {
  const main = { replication: 2, ...APART };
  const before = new StagedCluster({ memberCount: 9, main });
  before.isCarried = ({ from, to }) => from !== "r2" && to !== "r2";
  assertEquals(
    ask(before, "r2", { op: "put", key: 7, value: "x", level: "ONE" }),
    "written acked=r2 owed=r1",
  );
  const up = Array.from({ length: 10 }, (_, index) => `r${index + 1}`).filter((id) => id !== "r9");
  const after = new StagedCluster({ memberCount: 10, main }, { before, up });
  after.tick(1000);
  assert(after.stage("r10").status().recovering, "r9 is away");
  after.crash("r10");
  after.start("r10", { epoch: "f10" });
  after.start("r9");
  after.tick(1000);
  assertEquals(ask(after, "r1", { op: "get", key: 7, level: "ALL" }), "value x answered=r1,r10");
});

Deno.test("A wiped replica does not need a dead replica without copies, whichever answers first", () => {
  const main = { replication: 3 };
  const before = new StagedCluster({ main });
  ask(before, "r1", { op: "put", key: 7, value: "x", level: "ALL" });
  const after = new StagedCluster({ memberCount: 5, main }, { before });
  after.tick(1000);
  after.crash("r5");
  after.start("r5");
  after.crash("r4");
  after.crash("r3");
  after.isCarried = ({ from, to }) => to !== "r3" || from === "r5";
  after.start("r3", { epoch: "f3" });
  after.isCarried = () => true;
  after.tick(3000);
  assertEquals(ask(after, "r3", { op: "get", key: 7, level: "ALL" }), "value x answered=r1,r2,r3");
});

Deno.test("At the first start of four any three are enough, also when one of them has restarted since", () => {
  const cluster = new StagedCluster({}, { up: ["r1", "r2", "r3"] });
  cluster.tick(500);
  cluster.crash("r1");
  cluster.start("r1");
  cluster.crash("r3");
  cluster.start("r4");
  cluster.tick(500);
  const put = ask(cluster, "r4", { op: "put", key: 7, value: "x", level: "QUORUM" });
  assertEquals(put, "written acked=r1,r2,r4 owed=r3");
});

Deno.test("Directories that record filled keyspaces instead of a layout count as complete", () => {
  const before = new StagedCluster();
  ask(before, "r1", { op: "put", key: 7, value: "x", level: "ALL" });
  for (const { disk } of before.stages.values()) disk.entries.set(FILLED_KEY, encodeText('["main"]'));
  const after = new StagedCluster({}, { before, up: ["r1", "r2", "r3"] });
  after.tick(100);
  assertEquals(ask(after, "r1", { op: "get", key: 7, level: "QUORUM" }), "value x answered=r1,r2,r3");
});
