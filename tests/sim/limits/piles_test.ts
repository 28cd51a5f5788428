/** Tests of the warnings while a member is away: `src/replica/core/piles.ts`. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { PILE_COUNT_MIN } from "../../../src/protocol/limits.ts";
import { stampOf } from "../../../src/versions/stamp.ts";
import { STAGE_WALL_MS } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

Deno.test("Status names the absent member while tombstones and dropped hints pile up, until it is back", () => {
  const settings = { hint_count_max: 100 };
  const cluster = new StagedCluster({ memberCount: 2, main: { keys: "text" }, settings });
  const stage = cluster.stage("r1");
  const names = (): string[] => stage.status().warnings?.map(({ name }) => name) ?? [];
  let count = 0;
  const deleteUntil = (end: number): string[] => {
    while (count < end) stage.delete(`key ${count++}`, "ONE");
    cluster.tick(100);
    return names();
  };
  cluster.tick(1000);
  cluster.crash("r2");
  assertEquals(deleteUntil(PILE_COUNT_MIN - 1), []);
  assertEquals(deleteUntil(PILE_COUNT_MIN), ["tombstones"]);
  assertEquals(deleteUntil(PILE_COUNT_MIN + 150), ["tombstones", "hints_dropped:r2"]);
  const [tombstones, hints] = stage.status().warnings!;
  assertMatch(tombstones!.text, /^at least 10000 tombstones .* wait for r2;/);
  assertMatch(hints!.text, /^at least 10000 hints for r2 were dropped/);
  assertEquals([tombstones!.replicas, hints!.replicas], [["r2"], ["r2"]]);
  cluster.start("r2");
  cluster.tick(500);
  assertEquals(names(), []);
});

Deno.test("A live member that cannot store tombstones gets a warning only when that lasts", () => {
  const cluster = new StagedCluster({ memberCount: 2, main: { keys: "text" } });
  const stage = cluster.stage("r1");
  const awaited = (): unknown => stage.status().warnings?.find(({ name }) => name === "tombstones")?.replicas;
  cluster.tick(1000);
  cluster.stage("r2").disk.roomBytes = 0;
  const version = { stamp: stampOf(STAGE_WALL_MS + 1000), origin: "r1.e1" };
  for (let key = 0; key < PILE_COUNT_MIN; key++) stage.plant(`key ${key}`, [version]);
  cluster.tick(20_000);
  assertEquals(awaited(), undefined);
  cluster.tick(60_000);
  assertEquals(awaited(), ["r2"]);
});
