/** Tests of values that expire in strong keyspaces: `src/replica/strong/expirations.ts`. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Result } from "../../../src/base/failure.ts";
import type { Failure } from "../../../src/protocol/failure.ts";
import type { Reply } from "../../../src/protocol/reply.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { STAGE_WALL_MS } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const MAIN = { mode: "strong", keys: "text", replication: 3 };

function three(): StagedCluster {
  const cluster = new StagedCluster({ memberCount: 3, main: MAIN });
  cluster.tick(2000);
  return cluster;
}

function leaderOf(cluster: StagedCluster): string {
  return cluster.stage("r1").status().groups![0]!.leader!;
}

/** Sends a request to a replica. Time passes until the answer arrives. */
function ask(cluster: StagedCluster, id: string, request: Request): Result<Reply, Failure> {
  const stage = cluster.stage(id);
  const asked = stage.request(request);
  cluster.carry();
  for (let i = 0; i < 100 && stage.reply(asked) === undefined; i++) cluster.tick(50);
  return stage.reply(asked)!;
}

function put(
  cluster: StagedCluster,
  key: string,
  more: Partial<Extract<Request, { op: "put" }>> = {},
): Result<Reply, Failure> {
  return ask(cluster, leaderOf(cluster), { op: "put", key, value: "x", ttl_ms: 1000, ...more });
}

function values(cluster: StagedCluster, key: string): (string | undefined)[] {
  return ["r1", "r2", "r3"].map((id) => {
    const found = ask(cluster, id, { op: "get", key, level: "ONE" });
    return found.ok && found.value.kind === "value" ? found.value.value : undefined;
  });
}

Deno.test("A linearizable get and scan do not show a value from its expiry time on", () => {
  const cluster = three();
  const written = put(cluster, "a");
  put(cluster, "b", { ttl_ms: undefined! });
  assert(written.ok && written.value.kind === "written");
  const leader = leaderOf(cluster);
  const { expires_ms } = written.value.receipt.version!;
  assert(expires_ms! >= STAGE_WALL_MS + cluster.stage(leader).nowMs + 900);
  const found = ask(cluster, "r2", { op: "get", key: "a", level: "LINEARIZABLE" });
  assert(found.ok && found.value.kind === "value");
  assertEquals(found.value.receipt.version!.expires_ms, expires_ms);
  // Only the leader's clock advances: no background work has run yet.
  cluster.stage(leader).nowMs += 1000;
  const page = ask(cluster, leader, { op: "scan", level: "LINEARIZABLE" });
  assert(page.ok && page.value.kind === "page");
  assertEquals(page.value.page.entries.map(({ key }) => key), ["b"]);
  const gone = ask(cluster, leader, { op: "get", key: "a", level: "LINEARIZABLE" });
  assertEquals(!gone.ok && gone.failure.code, "not_found");
});

Deno.test("A scan does not show an expired value, and does not wait for a slow disk of the leader", () => {
  const cluster = three();
  put(cluster, "a");
  put(cluster, "b", { ttl_ms: undefined! });
  const leader = leaderOf(cluster);
  const stage = cluster.stage(leader);
  stage.nowMs += 1000;
  stage.disk.isHeld = true;
  const scan = stage.request({ op: "scan", level: "LINEARIZABLE" });
  const get = stage.request({ op: "get", key: "a", level: "LINEARIZABLE" });
  cluster.carry();
  assertMatch(stage.outcome(get), /^not_found/);
  const page = stage.reply(scan);
  assert(page?.ok && page.value.kind === "page");
  assertEquals(page.value.page.entries.map(({ key }) => key), ["b"]);
});

Deno.test("A transaction that only reads shows no expired value, although its leader loses the removal", () => {
  const cluster = three();
  put(cluster, "a");
  const leader = leaderOf(cluster);
  const stage = cluster.stage(leader);
  cluster.tick(900);
  for (const each of cluster.stages.values()) each.nowMs += 100;
  cluster.isCarried = ({ message }) =>
    message.type !== "group" || message.body.kind !== "append" || message.body.entries.length === 0;
  const read = stage.request({ op: "txn", if: [], then: [{ op: "get", key: "a" }], else: [] });
  cluster.carry();
  cluster.isCarried = ({ from, to }) => from !== leader && to !== leader;
  cluster.tick(1100);
  cluster.isCarried = () => true;
  cluster.tick(2000);
  const reply = stage.reply(read);
  assert(reply?.ok && reply.value.kind === "transacted", stage.outcome(read));
  assertEquals(reply.value.results[0]!.value, undefined);
});

Deno.test("A get that finds a key expired makes all later gets find it expired, through a leader with a late clock", () => {
  const cluster = three();
  put(cluster, "a", { ttl_ms: 5000 });
  const leader = leaderOf(cluster);
  cluster.tick(4900);
  cluster.stage(leader).nowMs += 100;
  const gone = ask(cluster, leader, { op: "get", key: "a", level: "LINEARIZABLE" });
  assertEquals(!gone.ok && gone.failure.code, "not_found");
  for (const stage of cluster.stages.values()) stage.skewMs = -8000;
  cluster.crash(leader);
  cluster.tick(3000);
  const other = leader === "r1" ? "r2" : "r1";
  const again = ask(cluster, other, { op: "get", key: "a", level: "LINEARIZABLE" });
  assertEquals(!again.ok && again.failure.code, "not_found");
});

Deno.test("A leader without followers that starts with a clock that is ahead removes nothing before it knows another clock", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { ...MAIN, replication: 1 } });
  cluster.tick(2000);
  assert(ask(cluster, "r1", { op: "put", key: "a", value: "x", ttl_ms: 60_000 }).ok);
  cluster.tick(1500);
  cluster.crash("r1");
  cluster.stage("r1").skewMs = 3_600_000;
  cluster.stage("r1").tick(1000);
  cluster.start("r1");
  cluster.tick(3000);
  assertEquals(values(cluster, "a"), ["x", "x", "x"]);
  cluster.tick(60_000);
  assertEquals(values(cluster, "a"), [undefined, undefined, undefined]);
});

Deno.test("Without gets, expired values are removed from each replica, and all have the same state", () => {
  const cluster = three();
  for (let i = 0; i < 2000; i++) {
    cluster.stage(leaderOf(cluster)).request({ op: "put", key: `key ${i}`, value: "x", ttl_ms: 1 + i });
    if (i % 200 === 0) cluster.carry();
  }
  put(cluster, "kept", { ttl_ms: undefined! });
  cluster.tick(9000);
  assertEquals(values(cluster, "kept"), ["x", "x", "x"]);
  for (const stage of cluster.stages.values()) {
    const data = [...stage.disk.entries.keys()].filter((key) => key.startsWith("dmain"));
    assertEquals(data.length, 1);
    assertEquals(stage.said.filter((line) => line.startsWith("error")), []);
  }
});

Deno.test("An expired value whose removal failed is counted once, when a later leader removes it", () => {
  const cluster = three();
  put(cluster, "a", { ttl_ms: 3000 });
  const leader = leaderOf(cluster);
  cluster.tick(2900);
  cluster.isCarried = ({ from, to }) => from !== leader && to !== leader;
  cluster.tick(5000);
  cluster.isCarried = () => true;
  cluster.tick(3000);
  const counts = [...cluster.stages].map(([id, stage]) => [id === leader, stage.counter("values_expired")]);
  assertEquals(counts.filter(([, count]) => count !== 0), [[false, 1]]);
});

Deno.test("The removal of thousands of keys at once fits into the smallest segment of the log", () => {
  const segmentBytes = 64 * 1024;
  const keyspace = "k".repeat(32);
  const cluster = new StagedCluster({
    memberCount: 3,
    others: { [keyspace]: MAIN },
    settings: { segment_bytes: segmentBytes, value_bytes_max: segmentBytes - 16 * 1024 },
  });
  cluster.tick(2000);
  const stage = cluster.stage(cluster.stage("r1").status().groups![0]!.leader!);
  for (let i = 0; i < 3000; i++) {
    stage.request({ op: "put", keyspace, key: `${i}`, value: "x", ttl_ms: 10_000 });
    if (i % 200 === 0) cluster.tick(50);
  }
  cluster.tick(14_000);
  for (const { disk } of cluster.stages.values()) assertEquals(disk.keys(`d${keyspace}`), []);
});

Deno.test("For a compare-and-set an expired value is absent, and a put creates the key", () => {
  const cluster = three();
  put(cluster, "a", { ttl_ms: 100 });
  put(cluster, "b", { ttl_ms: 100 });
  const early = put(cluster, "a", { expect: { absent: true } });
  assertEquals(!early.ok && early.failure.code, "conflict");
  cluster.stage(leaderOf(cluster)).nowMs += 100;
  const other = put(cluster, "a", { expect: { value: "x" } });
  assertMatch(!other.ok ? other.failure.message : "", /does not exist/);
  assert(put(cluster, "a", { expect: { absent: true } }).ok);
  const created = put(cluster, "b");
  assert(created.ok && created.value.kind === "written");
  assert(created.value.receipt.created);
});

Deno.test("The answers to transactions and increments have the expiry time of each key", () => {
  const cluster = three();
  const written = put(cluster, "n", { value: "1", ttl_ms: 5000 });
  assert(written.ok && written.value.kind === "written");
  const { expires_ms } = written.value.receipt.version!;
  const added = ask(cluster, "r2", { op: "increment", key: "n" });
  assert(added.ok && added.value.kind === "value");
  assertEquals([added.value.value, added.value.receipt.version!.expires_ms], ["2", expires_ms]);
  const then = [
    { op: "get", key: "n" },
    { op: "increment", key: "n", by: 1 },
    { op: "put", key: "a", value: "x", ttl_ms: 5000 },
    { op: "put", key: "b", value: "x" },
  ] as const;
  const done = ask(cluster, "r2", { op: "txn", if: [], then, else: [] });
  assert(done.ok && done.value.kind === "transacted");
  const times = done.value.results.map(({ version }) => version!.expires_ms);
  assertEquals(times.toSpliced(2, 1), [expires_ms, expires_ms, undefined]);
  assert(times[2]! >= expires_ms!);
});

Deno.test("A wiped member gets expiry times with the snapshot, and a restarted one from its disk", () => {
  const cluster = three();
  for (const key of ["a", "b"]) put(cluster, key, { ttl_ms: 20_000 });
  put(cluster, "kept", { ttl_ms: undefined! });
  const [first, second] = ["r1", "r2", "r3"].filter((id) => id !== leaderOf(cluster));
  cluster.tick(1500);
  cluster.crash(first!);
  cluster.crash(second!);
  cluster.start(second!);
  cluster.tick(2000);
  cluster.start(first!, { epoch: "f1" });
  cluster.tick(8000);
  assertEquals(values(cluster, "a"), ["x", "x", "x"]);
  cluster.tick(12_000);
  assertEquals(values(cluster, "a"), [undefined, undefined, undefined]);
  assertEquals(values(cluster, "kept"), ["x", "x", "x"]);
  for (const { said } of cluster.stages.values()) {
    assertEquals(said.filter((line) => line.startsWith("error")), []);
  }
});
