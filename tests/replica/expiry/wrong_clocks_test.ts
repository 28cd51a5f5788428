/** Tests of expiry while clocks are wrong or unknown, in both kinds of keyspace. @module */
import { assertEquals, assertMatch } from "@std/assert";
import type { Request } from "../../../src/protocol/request.ts";
import { encodeSession } from "../../../src/protocol/tokens.ts";
import { ttlField } from "../../../src/versions/record.ts";
import { stampOf } from "../../../src/versions/stamp.ts";
import { STAGE_WALL_MS, type StageOptions } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const HOUR = 3_600_000;
const TTL_MS = 8000;
const MODES = ["eventual", "strong"] as const;
const PUT = { op: "put", key: 7, value: "x", ttl_ms: TTL_MS } as const;

/** A cluster in which r1 leads the keyspace if it is strong. */
function started(memberCount: number, main: StageOptions["main"] = {}): StagedCluster {
  const cluster = new StagedCluster({ memberCount, main, settings: { clock_skew_max_ms: 1000 } });
  cluster.tick(2000);
  if (main["mode"] === "strong") ask(cluster, { op: "transfer", to: "r1" });
  return cluster;
}

/** Sends a request to r1. Time passes until the answer arrives. */
function ask(cluster: StagedCluster, request: Request): string {
  const stage = cluster.stage("r1");
  const asked = stage.request(request);
  cluster.carry();
  for (let i = 0; i < 100 && stage.reply(asked) === undefined; i++) cluster.tick(50);
  return stage.reply(asked)?.ok && request.op === "transfer" ? "led" : stage.outcome(asked);
}

/** Whether a get through r1 finds the value. */
function isThere(cluster: StagedCluster): boolean {
  const isStrong = cluster.stage("r1").status().groups?.length;
  const outcome = ask(cluster, { op: "get", key: 7, level: isStrong ? "LINEARIZABLE" : "ONE" });
  assertMatch(outcome, /^value|^not_found/);
  return outcome.startsWith("value");
}

/** Checks that the value is there shortly before `leftMs` have passed, and gone shortly afterwards. */
function assertLivesFor(cluster: StagedCluster, leftMs: number, what?: string): void {
  cluster.tick(leftMs - 500);
  const before = isThere(cluster);
  cluster.tick(1000);
  assertEquals([before, isThere(cluster)], [true, false], what);
}

function skew(cluster: StagedCluster, ids: readonly string[], skewMs: number): void {
  for (const id of ids) cluster.stage(id).skewMs = skewMs;
}

/** Restarts r1 while the others are down. */
function restartAlone(cluster: StagedCluster, skewMs: number): void {
  for (const id of cluster.stages.keys()) cluster.crash(id);
  skew(cluster, ["r1"], skewMs);
  cluster.start("r1");
}

Deno.test("H34: a lock lasts for its TTL although the only live peer of the leader is an hour behind", () => {
  const cluster = started(3, { mode: "strong" });
  skew(cluster, ["r2"], -HOUR);
  cluster.crash("r3");
  cluster.tick(3500);
  assertMatch(ask(cluster, PUT), /^written/);
  cluster.start("r3");
  assertLivesFor(cluster, TTL_MS);
});

Deno.test("H34: half of the clocks that are ahead for a few seconds expire nothing", () => {
  for (const mode of MODES) {
    for (const ahead of [["r1", "r2"], ["r3", "r4"]]) {
      const cluster = started(4, { mode });
      assertMatch(ask(cluster, PUT), /^written/);
      skew(cluster, ahead, HOUR);
      cluster.tick(3000);
      skew(cluster, ahead, 0);
      assertLivesFor(cluster, TTL_MS - 3000, `${mode}, ${ahead}`);
    }
  }
});

Deno.test("H34: a minority that is ahead expires nothing, even if it is most of the live members", () => {
  for (const mode of MODES) {
    const cluster = started(5, { mode });
    assertMatch(ask(cluster, PUT), /^written/);
    for (const id of ["r4", "r5"]) cluster.crash(id);
    skew(cluster, ["r2", "r3"], HOUR);
    assertLivesFor(cluster, TTL_MS, mode);
  }
});

Deno.test("H34: a TTL does not start by half of the clocks that are behind", () => {
  for (const mode of MODES) {
    const cluster = started(4, { mode });
    skew(cluster, ["r1", "r2"], -HOUR);
    cluster.crash("r4");
    cluster.tick(3500);
    assertMatch(ask(cluster, { ...PUT, level: mode === "strong" ? "LINEARIZABLE" : "ONE" }), /^written/);
    skew(cluster, ["r1", "r2"], 0);
    assertLivesFor(cluster, TTL_MS, mode);
  }
});

Deno.test("H34: a leader whose clock is ahead grants a lock for its TTL and no longer", () => {
  const cluster = started(3, { mode: "strong" });
  skew(cluster, ["r1"], HOUR);
  cluster.tick(100);
  assertMatch(ask(cluster, PUT), /^written/);
  assertLivesFor(cluster, TTL_MS);
});

Deno.test("H34: a replica that starts alone with a clock that is ahead expires nothing, however long it runs", () => {
  const cluster = started(3);
  assertMatch(ask(cluster, { ...PUT, ttl_ms: HOUR, level: "ALL" }), /^written/);
  restartAlone(cluster, 2 * HOUR);
  cluster.stage("r1").nowMs += HOUR / 2;
  cluster.tick(500);
  assertEquals([isThere(cluster), cluster.values(7)[0]], [true, "r1=x"]);
});

Deno.test("H34: a stored value with a provisional expiry time lives for its TTL, and then expires", () => {
  for (const main of [{}, { siblings: true }]) {
    const cluster = started(3, main);
    // The cluster has been down for an hour, and the clock of r1, which has guessed the expiry time, has not noticed.
    const wallMs = STAGE_WALL_MS + cluster.stage("r1").nowMs;
    const guess = { expires: wallMs + TTL_MS, extra: ttlField(TTL_MS) };
    cluster.stage("r1").plant(7, [{ stamp: stampOf(wallMs), origin: "r1.e1", value: "x", ...guess }]);
    restartAlone(cluster, 0);
    skew(cluster, ["r2", "r3"], HOUR);
    for (const id of ["r2", "r3"]) cluster.start(id);
    cluster.tick(TTL_MS - 500);
    assertEquals(cluster.values(7), ["r1=x", "r2=x", "r3=x"]);
    cluster.tick(3000);
    assertEquals(cluster.values(7), ["r1=deleted", "r2=deleted", "r3=deleted"]);
    for (const stage of cluster.stages.values()) assertEquals(stage.counter("dot_conflicts"), 0);
  }
});

Deno.test("H34: a leader that has not heard most clocks refuses a TTL, and accepts other writes", () => {
  const cluster = started(3, { mode: "strong", replication: 1 });
  restartAlone(cluster, -HOUR);
  cluster.tick(2000);
  const stage = cluster.stage("r1");
  for (const request of [PUT, { op: "txn", if: [], then: [], else: [PUT] }] as const) {
    const { code, message } = stage.failure(stage.request(request));
    assertEquals(code, "clock_skew");
    assertMatch(message, /has not heard r2 r3 since it started/);
  }
  assertMatch(ask(cluster, { op: "put", key: 7, value: "x" }), /^written/);
  cluster.start("r2");
  assertMatch(ask(cluster, PUT), /^written/);
});

Deno.test("H34: heartbeats that waited during a pause do not shorten a TTL", () => {
  const cluster = started(3, { mode: "strong", replication: 1 });
  const stage = cluster.stage("r1");
  for (const each of cluster.stages.values()) each.nowMs += 60_000;
  for (const id of ["r2", "r3"]) stage.meet(id, { aheadMs: -60_000 });
  const asked = stage.request(PUT);
  cluster.carry();
  const reply = stage.reply(asked);
  const expiresMs = reply?.ok && reply.value.kind === "written" && reply.value.receipt.version!.expires_ms;
  assertEquals(expiresMs, STAGE_WALL_MS + stage.nowMs + TTL_MS);
});

Deno.test("A replica whose clock is behind accepts a session that a right clock has stamped", () => {
  const cluster = started(3);
  cluster.crash("r1");
  skew(cluster, ["r1"], -HOUR);
  cluster.start("r1");
  cluster.tick(1000);
  const session = encodeSession({ stamp: stampOf(STAGE_WALL_MS + cluster.stage("r2").nowMs), vector: {} });
  assertMatch(ask(cluster, { op: "get", key: 7, level: "ONE", session }), /^not_found/);
});

Deno.test("Values expire on time in a cluster of one, and on the last live replica of three", () => {
  for (const [memberCount, mode] of [[1, "eventual"], [1, "strong"], [3, "eventual"]] as const) {
    const cluster = started(memberCount, { mode });
    for (const id of [...cluster.stages.keys()].slice(1)) cluster.crash(id);
    assertMatch(ask(cluster, { ...PUT, ...(mode === "eventual" && { level: "ONE" }) }), /^written/);
    assertLivesFor(cluster, TTL_MS, `${mode}, ${memberCount}`);
  }
});

Deno.test("H28: an added member that never starts does not stop locks", () => {
  const main = { mode: "strong", replication: 1 };
  const cluster = new StagedCluster({ memberCount: 2, main }, { before: started(1, main), up: ["r1"] });
  cluster.tick(2000);
  assertMatch(ask(cluster, PUT), /^written/);
  assertLivesFor(cluster, TTL_MS);
});
