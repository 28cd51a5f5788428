/** Tests of values that were stored before `value_bytes_max` was lowered. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { ClusterTable } from "../../src/config/agreed.ts";
import { ChangingCluster } from "../harness/changing_cluster.ts";
import { ReplicaStage } from "../harness/replica_stage.ts";
import { StagedCluster } from "../harness/staged_cluster.ts";

const LARGE = "x".repeat(100_000);
const LOWERED = { value_bytes_max: 1024 };

const KEYSPACES = {
  "an eventual keyspace": {},
  "a keyspace with siblings": { siblings: true },
  "a strong keyspace": { mode: "strong" },
};

function table(ids: string, options: object, settings = {}): ClusterTable {
  return {
    cluster: "limits",
    replica: ids.split(" ").map((id) => ({ id, address: `127.0.0.1:740${id.slice(1)}` })),
    keyspace: { main: { keys: "text", ...options } },
    settings,
  };
}

for (const [name, options] of Object.entries(KEYSPACES)) {
  Deno.test(`In ${name}, a value above a lowered limit moves to new members, and can be read and deleted`, () => {
    const changing = new ChangingCluster(table("r1 r2", options));
    assertMatch(changing.ask("r1", { op: "put", key: "k", value: LARGE }), /^written/);
    changing.change(table("r1 r2", options, LOWERED));
    assertMatch(changing.ask("r1", { op: "put", key: "new", value: LARGE }), /^too_large/);
    changing.change(table("r3 r4", options, LOWERED));
    changing.cluster.tick(2000);
    const stage = changing.cluster.stage("r3");
    const get = stage.request({ op: "get", key: "k" });
    changing.cluster.tick(500);
    const reply = stage.reply(get);
    assert(reply?.ok && reply.value.kind === "value" && reply.value.value === LARGE);
    const { context } = reply.value.receipt;
    assertMatch(changing.ask("r4", { op: "delete", key: "k", context }), /^written/);
  });

  Deno.test(`In ${name}, a replica that missed a value gets it after the limit was lowered`, () => {
    const main = { keys: "text", ...options };
    const before = new StagedCluster({ memberCount: 3, main });
    before.tick(2000);
    before.crash("r3");
    before.stage("r1").request({ op: "put", key: "k", value: LARGE });
    before.tick(2000);
    const cluster = new StagedCluster({ memberCount: 3, main, settings: LOWERED }, { before });
    cluster.tick(5000);
    assertEquals(cluster.stage("r3").values("k").map(({ length }) => length), [LARGE.length]);
  });
}

Deno.test("A follower ignores an entry whose UTF-8 form does not fit into its segments", () => {
  const options = { memberCount: 3, main: { keys: "text", mode: "strong" } };
  const cluster = new StagedCluster(options);
  cluster.tick(2000);
  cluster.crash("r3");
  const { disk, epoch, lifeCount, nowMs } = cluster.stage("r3");
  const settings = { ...LOWERED, segment_bytes: 65_536 };
  const small = new ReplicaStage({ ...options, id: "r3", disk, epoch, lifeCount, settings });
  small.nowMs = nowMs;
  cluster.stages.set("r3", small);
  cluster.start("r3");
  for (const [key, count] of [["fits", 15_000], ["too large", 30_000]] as const) {
    cluster.stage("r1").request({ op: "put", key, value: "€".repeat(count) });
    cluster.tick(2000);
  }
  assertEquals([small.values("fits").length, small.values("too large").length], [1, 0]);
});
