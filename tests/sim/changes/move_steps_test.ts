/**
 * Tests of keys that move to other replicas in the steps of `src/config/agreed.ts`, while clients use them.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import { keyspacesOf } from "../../../src/placement/keyspace.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";
import { configOf, type ReplicaStage, type StageOptions } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const KEYS = Array.from({ length: 60 }, (_, index) => `key ${index}`);
const RING = { keys: "text", partitioner: "consistent-hash" };

type Asked = Parameters<ReplicaStage["request"]>[0];

function ask(cluster: StagedCluster, through: string, request: Asked): string {
  const stage = cluster.stage(through);
  const id = stage.request(request);
  cluster.carry();
  return stage.outcome(id);
}

function put(cluster: StagedCluster, value: string, keys = KEYS): void {
  for (const key of keys) {
    const outcome = ask(cluster, "r2", { op: "put", key, value, level: "QUORUM" });
    assert(outcome.startsWith("written"), `${key}: ${outcome}`);
  }
}

/** The answers of gets at QUORUM that differ from `value`. */
function wrong(cluster: StagedCluster, value: string): string[] {
  return KEYS.map((key) => ask(cluster, "r1", { op: "get", key, level: "QUORUM" }))
    .filter((outcome) => !outcome.startsWith(`value ${value} `));
}

/** The keys that a replica stores. */
function stored(cluster: StagedCluster, id: string): string[] {
  return KEYS.filter((key) => cluster.stage(id).values(key).length > 0);
}

const CHANGES: readonly [string, StageOptions, StageOptions][] = [
  [
    "a ring of four gets a fifth replica",
    { memberCount: 4, main: { ...RING, replication: 3 } },
    { memberCount: 5, main: { ...RING, replication: 3 } },
  ],
  ["a ring gets a third copy", { main: { ...RING, replication: 2 } }, { main: { ...RING, replication: 3 } }],
  [
    "a ring becomes a list",
    { main: { ...RING, replication: 2 } },
    { main: { keys: "text", partitioner: "all", replication: 3 } },
  ],
];

for (const [name, from, to] of CHANGES) {
  Deno.test(`H26: ${name}: requests never wait, and only the right replicas keep keys`, () => {
    const changing = new ChangingCluster(configOf(from).content);
    const { cluster } = changing;
    put(cluster, "a");
    assertEquals(changing.begin(configOf(to).content), undefined);
    let value = "a";
    for (const phase of ["copy", "joint", "hand over", undefined] as const) {
      changing.advance(phase);
      assertEquals(wrong(cluster, value), [], phase);
      put(cluster, value += "b");
    }
    cluster.tick(8000);
    assertEquals(wrong(cluster, value), []);
    const { config } = cluster.stage("r1");
    const copies = [...cluster.stages.keys()].reduce((sum, id) => sum + stored(cluster, id).length, 0);
    assertEquals(copies, KEYS.length * config.keyspaces.get("main")!.replication);
  });
}

Deno.test("H7: during a move, a replica that lost its directory does not count because new members never knew it", () => {
  const from = { memberCount: 2, main: { ...RING, replication: 2 } };
  const before = new StagedCluster(from);
  before.tick(100);
  put(before, "a");
  before.stages.delete("r2");
  const options = { memberCount: 4, main: from.main, moving: { from, step: "copy" } } as const;
  const cluster = new StagedCluster(options, { before, up: ["r2", "r3", "r4"] });
  cluster.tick(3000);
  assert(cluster.stage("r2").status().recovering);
  cluster.start("r1");
  cluster.tick(8000);
  assert(!cluster.stage("r2").status().recovering);
  assertEquals(stored(cluster, "r2"), KEYS);
});

Deno.test("H26: while keys are copied, no request needs a new replica that was never started", () => {
  const from = { memberCount: 4, main: { ...RING, replication: 2 } };
  const to = { memberCount: 5, main: { ...RING, replication: 3 } };
  const before = new StagedCluster(from);
  before.tick(100);
  const up = [...before.stages.keys()];
  const copying = new StagedCluster({ ...to, moving: { from, step: "copy" } }, { before, up });
  copying.tick(2000);
  const outcomes = KEYS.map((key) => ask(copying, "r2", { op: "put", key, value: "a", level: "ALL" }));
  assertEquals(outcomes.filter((outcome) => !outcome.startsWith("written")), []);
});

const BYTES = Array.from({ length: 256 }, (_, key) => key);

for (const [from, to] of [["all", "consistent-hash"], ["consistent-hash", "all"]] as const) {
  Deno.test(`H26: byte keys move from ${from} to ${to}: they are copied before the new replicas count`, () => {
    const main = (partitioner: string): StageOptions => ({
      memberCount: 5,
      main: { partitioner, replication: 2, read_repair: "off", hinted_handoff: false },
    });
    const before = new StagedCluster(main(from));
    before.tick(100);
    const putAll = (cluster: StagedCluster, value: string): void => {
      for (const key of BYTES) {
        assert(ask(cluster, "r2", { op: "put", key, value, level: "ALL" }).startsWith("written"));
      }
    };
    putAll(before, "a");
    const copying = new StagedCluster(
      { ...main(to), moving: { from: main(from), step: "copy" } },
      { before },
    );
    copying.tick(10_000);
    const target = keyspacesOf(configOf(main(to))).get("main")!;
    const lacking = BYTES.filter((key) =>
      target.replicasOfPlace(key).some((id) => copying.stage(id).values(key).join() !== "a")
    );
    assertEquals(lacking, []);
    const handingOver = new StagedCluster(
      { ...main(to), moving: { from: main(from), step: "hand over" } },
      { before: copying },
    );
    handingOver.tick(500);
    putAll(handingOver, "b");
    handingOver.tick(8000);
    const after = new StagedCluster({ ...main(to), moved: ["main"] }, { before: handingOver });
    after.tick(8000);
    const held = [...after.stages.values()].flatMap((stage) => BYTES.flatMap((key) => stage.values(key)));
    assertEquals(held, Array(2 * BYTES.length).fill("b"));
  });
}

for (const partitioner of ["all", "consistent-hash"]) {
  Deno.test(`H26: without anti-entropy and hints a removed member hands over writes that only it has: ${partitioner}`, () => {
    const about = (memberCount: number): ClusterTable =>
      configOf({
        memberCount,
        main: {
          partitioner,
          replication: memberCount - 1 + Number(partitioner === "all"),
          ...{ read_repair: "off", hinted_handoff: false, anti_entropy: false },
        },
      }).content;
    const changing = new ChangingCluster(about(4));
    const { cluster } = changing;
    changing.isCarried = ({ message }) => message.type !== "write";
    const leaving = cluster.stage("r4");
    const main = keyspacesOf(leaving.config).get("main")!;
    const own = BYTES.filter((key) => main.replicasOfPlace(key).includes("r4"));
    for (const key of own) {
      assertEquals(leaving.outcome(leaving.put(key, "x")).slice(0, 17), "written acked=r4 ");
    }
    assertEquals(changing.begin(about(3), ["r4"]), undefined);
    changing.release();
    cluster.tick(3000);
    assertEquals(changing.phase, "copy", "r4 is away");
    // At first r4 sends no keys.
    const brought = ["filled", "given", "compared", "listed"];
    changing.isCarried = ({ from, message }) => from !== "r4" || !brought.includes(message.type);
    cluster.start("r4");
    cluster.tick(3000);
    assertEquals(changing.phase, "copy", "only r4 has the writes");
    changing.isCarried = () => true;
    changing.end();
    assert(!cluster.isUp("r4"));
    const lost = own.filter((key) =>
      ask(cluster, "r1", { op: "get", key, level: "ALL" }).slice(0, 8) !== "value x "
    );
    assertEquals(lost, []);
  });
}

Deno.test("H26: a keyspace that was dropped while members changed has all its keys when it is created again", () => {
  const carts = { ...RING, replication: 1 };
  const about = (keyspaces: Readonly<Record<string, unknown>>, memberCount: number): StageOptions => ({
    memberCount,
    main: carts,
    others: keyspaces,
    moved: ["main"],
  });
  let cluster = new StagedCluster(about({ carts }, 4));
  cluster.tick(1000);
  for (const key of KEYS) ask(cluster, "r1", { op: "put", keyspace: "carts", key, value: "a" });
  cluster.tick(1000);
  cluster = new StagedCluster(about({}, 5), { before: cluster });
  cluster.tick(8000);
  cluster = new StagedCluster(about({ carts }, 5), { before: cluster, up: ["r1", "r2", "r3", "r4"] });
  cluster.tick(8000);
  // r5 joins, but copies no keys for a while.
  const brought = ["filled", "given", "compared", "listed"];
  cluster.isCarried = ({ to, message }) => to !== "r5" || !brought.includes(message.type);
  cluster.start("r5");
  cluster.tick(20_000);
  cluster.isCarried = () => true;
  cluster.tick(8000);
  const lost = KEYS.filter((key) =>
    !ask(cluster, "r1", { op: "get", keyspace: "carts", key }).startsWith("value a ")
  );
  assertEquals(lost, []);
});
