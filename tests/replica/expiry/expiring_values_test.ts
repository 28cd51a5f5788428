/** Tests of values that expire in eventual keyspaces, on real replicas. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Request } from "../../../src/protocol/request.ts";
import type { Reply } from "../../../src/protocol/reply.ts";
import { STAGE_WALL_MS, type StageOptions } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

/** Long enough for a grace period of 5 s and the passes after it. */
const LONG_MS = 15_000;

const SIBLINGS = { main: { siblings: true } };

function three(options: StageOptions = {}): StagedCluster {
  return new StagedCluster({ memberCount: 3, ...options });
}

/** Sends a request to a replica, and returns its reply. Throws if it failed. */
function ask(cluster: StagedCluster, id: string, request: Request): Reply {
  const stage = cluster.stage(id);
  const asked = stage.request(request);
  cluster.carry();
  const result = stage.reply(asked);
  assert(result?.ok, JSON.stringify(result));
  return result.value;
}

function outcome(cluster: StagedCluster, id: string, request: Request): string {
  const stage = cluster.stage(id);
  const asked = stage.request(request);
  cluster.carry();
  return stage.outcome(asked);
}

function put(cluster: StagedCluster, more: Partial<Extract<Request, { op: "put" }>> = {}): Reply {
  return ask(cluster, "r1", { op: "put", key: 7, value: "x", ttl_ms: 1000, level: "ALL", ...more });
}

Deno.test("A value with an expiry time is gone from that time on, for gets, scans and inspect on each replica", () => {
  const cluster = three();
  const reply = put(cluster);
  assert(reply.kind === "written");
  const { expires_ms } = reply.receipt.version!;
  assertEquals(expires_ms, STAGE_WALL_MS + cluster.stage("r1").nowMs + 1000);
  cluster.tick(950);
  for (const id of ["r1", "r2", "r3"]) {
    const found = ask(cluster, id, { op: "get", key: 7, level: "ONE" });
    assert(found.kind === "value");
    assertEquals([found.value, found.receipt.version!.expires_ms], ["x", expires_ms]);
    const page = ask(cluster, id, { op: "scan", level: "QUORUM" });
    assert(page.kind === "page");
    assertEquals(page.page.entries.map(({ version }) => version.expires_ms), [expires_ms]);
  }
  cluster.tick(50);
  for (const id of ["r1", "r2", "r3"]) {
    for (const level of ["ONE", "ALL"] as const) {
      assertMatch(outcome(cluster, id, { op: "get", key: 7, level }), /^not_found definite/);
      const page = ask(cluster, id, { op: "scan", level });
      assert(page.kind === "page");
      assertEquals(page.page.entries, []);
    }
    const held = ask(cluster, id, { op: "inspect", keys: [7] });
    assert(held.kind === "held");
    const [version] = held.entries[0]!.versions;
    assertEquals([version!.value, version!.expires_ms], [undefined, expires_ms]);
  }
});

Deno.test("An expired value is removed from each disk, and later its tombstone", () => {
  const cluster = three();
  put(cluster);
  cluster.tick(1100);
  assertEquals(cluster.values(7), ["r1=deleted", "r2=deleted", "r3=deleted"]);
  for (const stage of cluster.stages.values()) assertEquals(stage.counter("values_expired"), 1);
  cluster.tick(LONG_MS);
  assertEquals(cluster.values(7), ["r1=", "r2=", "r3="]);
});

Deno.test("A put without an expiry time makes the value permanent again, and a put after the expiry creates the key", () => {
  const cluster = three();
  put(cluster);
  put(cluster, { ttl_ms: undefined! });
  cluster.tick(2000);
  assertEquals(cluster.values(7), ["r1=x", "r2=x", "r3=x"]);
  put(cluster, { key: 8, ttl_ms: 1 });
  cluster.stage("r1").nowMs += 1;
  const again = put(cluster, { key: 8 });
  assert(again.kind === "written");
  assert(again.receipt.created);
});

Deno.test("A session that has found a key expired does not see it on a replica whose clock is late", () => {
  const cluster = three({ settings: { clock_skew_max_ms: 2000 } });
  put(cluster);
  // For a moment, r2 finds that most clocks are late: the last heartbeat of r3 was delayed.
  cluster.stage("r2").skewMs = -1000;
  cluster.tick(500);
  cluster.isCarried = ({ from, to }) => from !== "r3" || to !== "r2";
  cluster.stage("r2").meet("r3", { aheadMs: -1000 });
  cluster.tick(500);
  assertMatch(outcome(cluster, "r2", { op: "get", key: 7, level: "ONE" }), /^found|^value/);
  const stage = cluster.stage("r1");
  const first = stage.request({ op: "get", key: 7, level: "ONE", session: "" });
  cluster.carry();
  const { session, code, message } = stage.failure(first);
  assertEquals([code, message], ["not_found", "key 7 has expired"]);
  assertMatch(
    outcome(cluster, "r2", { op: "get", key: 7, level: "ONE", session: session! }),
    /^not_found definite/,
  );
});

Deno.test("A clock that jumps ahead expires nothing, and a clock that jumps back shows nothing again", () => {
  const cluster = three();
  put(cluster, { ttl_ms: 60_000 });
  cluster.stage("r1").skewMs = 3_600_000;
  cluster.tick(200);
  assertEquals(cluster.values(7), ["r1=x", "r2=x", "r3=x"]);
  cluster.stage("r1").skewMs = -3_600_000;
  cluster.tick(60_000);
  assertMatch(outcome(cluster, "r1", { op: "get", key: 7, level: "ONE" }), /^not_found/);
});

Deno.test("A replica that starts with a clock that is ahead removes nothing before it knows another clock", () => {
  const cluster = three();
  put(cluster, { ttl_ms: 60_000 });
  cluster.crash("r1");
  cluster.stage("r1").skewMs = 3_600_000;
  cluster.start("r1");
  cluster.tick(5000);
  for (const id of ["r2", "r3"]) cluster.crash(id);
  cluster.tick(5000);
  assertEquals(cluster.values(7), ["r1=x", "r2=x", "r3=x"]);
  for (const id of ["r2", "r3"]) cluster.start(id);
  cluster.tick(60_000);
  assertEquals(cluster.values(7).filter((held) => held.endsWith("x")), []);
});

Deno.test("A value that is put while the clock is behind after a start lives as long as any other", () => {
  const cluster = three();
  put(cluster, { key: 1, ttl_ms: undefined! });
  const stage = cluster.stage("r1");
  cluster.crash("r1");
  stage.skewMs = -3_600_000;
  stage.tick();
  const asked = stage.request({ op: "put", key: 7, value: "x", ttl_ms: 60_000, level: "ONE" });
  assertEquals(stage.outcome(asked), "waiting");
  cluster.start("r1");
  cluster.tick(1500);
  assertMatch(stage.outcome(asked), /^written/);
  stage.skewMs = 0;
  cluster.tick(30_000);
  assertEquals(cluster.values(7), ["r1=x", "r2=x", "r3=x"]);
});

Deno.test("With siblings, each version expires by itself, and the context of a get replaces expired ones", () => {
  const cluster = three(SIBLINGS);
  put(cluster, { value: "short", ttl_ms: 1000 });
  put(cluster, { value: "long", ttl_ms: 5000 });
  put(cluster, { value: "kept", ttl_ms: undefined! });
  cluster.tick(1200);
  const found = ask(cluster, "r2", { op: "get", key: 7, level: "QUORUM" });
  assert(found.kind === "value");
  assertEquals(found.siblings!.map(({ value }) => value), ["kept", "long", undefined]);
  put(cluster, { value: "new", ttl_ms: undefined!, context: found.receipt.context! });
  assertEquals(cluster.values(7), ["r1=new", "r2=new", "r3=new"]);
});

Deno.test("A replica that missed the put gets the value with its expiry time, from hints and from anti-entropy", () => {
  for (const main of [{}, { hinted_handoff: false, read_repair: "off" }]) {
    const cluster = three({ main });
    cluster.crash("r3");
    put(cluster, { level: "TWO", ttl_ms: 20_000 });
    cluster.tick(1000);
    cluster.start("r3");
    cluster.tick(10_000);
    assertEquals(cluster.values(7), ["r1=x", "r2=x", "r3=x"]);
    cluster.tick(10_000);
    assertEquals(cluster.values(7), ["r1=deleted", "r2=deleted", "r3=deleted"]);
    const alarms = [...cluster.stages.values()].map((stage) => stage.counter("dot_conflicts"));
    assertEquals(alarms, [0, 0, 0]);
  }
});
