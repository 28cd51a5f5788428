/** What a member keeps across a restart, and what it keeps only on disk. @module */
import { assert, assertEquals } from "@std/assert";
import { majorityProblems } from "../../../src/cli/view/majorities.ts";
import { ENTRIES_KEPT_MAX } from "../../../src/protocol/limits.ts";
import { LAG_WAIT_MS } from "../../../src/replica/strong/needed_entries.ts";
import type { Reply } from "../../../src/protocol/reply.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";
import type { GroupStatus } from "../../../src/protocol/status.ts";
import type { ByteString } from "../../../src/base/bytes.ts";
import { logKey } from "../../../src/replica/strong/state/stored_log.ts";

const ALL = ["r1", "r2", "r3"];

function start(): StagedCluster {
  const cluster = new StagedCluster({ memberCount: 3, main: { mode: "strong", keys: "text" } });
  cluster.tick(2000);
  return cluster;
}

function ask(cluster: StagedCluster, request: Request, id = "r1"): Reply {
  const asked = cluster.stage(id).request(request);
  cluster.tick(100);
  const result = cluster.stage(id).reply(asked);
  assert(result?.ok, JSON.stringify(result));
  return result.value;
}

/** Lets r3 miss more entries than the others keep. */
function leaveR3Behind(cluster: StagedCluster): void {
  cluster.crash("r3");
  cluster.tick(LAG_WAIT_MS);
  for (let i = 1; i <= ENTRIES_KEPT_MAX + 2000; i++) {
    cluster.stage("r1").put(`k${i % 2000}`, "v", "LINEARIZABLE");
    if (i % 1000 === 0) cluster.tick(1100);
  }
}

function problemsWithoutR2(cluster: StagedCluster): string[] {
  return majorityProblems(cluster.stage("r1").config, ALL.map((id) => cluster.stage(id).status()), ["r2"]);
}

/** Takes a job of 100 kB out of a queue. */
function take(client: string): Request {
  const then = [{ op: "get", key: "job" }, { op: "delete", key: "job" }] as const;
  return { op: "txn", if: [], then, else: [], once: { client, sequence: 1, acked_below: 1 } };
}

function jobOf(client: string): string {
  return client.padEnd(100_000, "x");
}

function putAndTake(cluster: StagedCluster, client: string): void {
  ask(cluster, { op: "register", client });
  ask(cluster, { op: "put", key: "job", value: jobOf(client) });
  ask(cluster, take(client));
}

function assertRepeatGetsJob(cluster: StagedCluster, client: string, id = "r1"): void {
  const reply = ask(cluster, take(client), id);
  assert(reply.kind === "transacted" && reply.results[0]!.value === jobOf(client));
}

Deno.test("Rolling restarts of a quiet keyspace send no snapshot", () => {
  const cluster = start();
  ask(cluster, { op: "put", key: "a", value: "1" });
  cluster.tick(2000);
  cluster.isCarried = ({ message }) => {
    assert(message.type !== "group" || message.body.kind !== "snapshot", "a snapshot was sent");
    return true;
  };
  for (const id of ["r3", "r2", "r1", ...ALL]) {
    cluster.crash(id);
    cluster.tick(3000);
    cluster.start(id);
    cluster.tick(2000);
  }
  assertEquals(new Set(ALL.map((id) => cluster.stage(id).status().groups![0]!.applied)).size, 1);
});

Deno.test("It is not safe to stop a replica while another one gets a snapshot, and so has no copy", () => {
  const cluster = start();
  leaveR3Behind(cluster);
  cluster.isCarried = ({ message }) =>
    message.type !== "group" || message.body.kind !== "snapshot" || !message.body.last;
  cluster.start("r3");
  cluster.tick(2000);
  assertEquals(problemsWithoutR2(cluster).length, 1);
  cluster.isCarried = () => true;
  cluster.tick(5000);
  assertEquals(problemsWithoutR2(cluster), []);
});

Deno.test("H19: a repeat gets a large result whole: while the disk refuses it, from the disk, and from a snapshot", () => {
  const cluster = start();
  putAndTake(cluster, "early");
  cluster.stage("r1").disk.roomBytes = 50_000;
  cluster.tick(1500);
  assertRepeatGetsJob(cluster, "early");
  cluster.stage("r1").disk.roomBytes = Infinity;
  cluster.tick(2000);
  assertRepeatGetsJob(cluster, "early");
  leaveR3Behind(cluster);
  cluster.start("r3");
  cluster.tick(3000);
  assert(cluster.stage("r3").counter("received_group_snapshot") > 0);
  ask(cluster, { op: "transfer", to: "r3" });
  assertRepeatGetsJob(cluster, "early", "r3");
  for (const id of ALL) cluster.restart(id);
  cluster.tick(3000);
  assertRepeatGetsJob(cluster, "early");
});

Deno.test("It is not safe to stop a replica while another one waits for the first part of a snapshot", () => {
  const cluster = start();
  leaveR3Behind(cluster);
  cluster.isCarried = ({ message }) => message.type !== "group" || message.body.kind !== "snapshot";
  cluster.start("r3");
  cluster.tick(500);
  assertEquals(problemsWithoutR2(cluster).length, 1);
});

Deno.test("A log that was read back from its first entry loses it, so that no returning member replays it over old values", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { mode: "strong", keys: "text" } });
  const group = (): GroupStatus => cluster.stage("r1").status().groups![0]!;
  while (group().last === 0) cluster.tick(10);
  cluster.restart("r1");
  assertEquals(group().log, group().last);
  cluster.tick(5000);
  assert(group().log < group().last);
});

Deno.test("Entry 1 does not return after a restart, although the disk keeps it in a record with later entries", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { mode: "strong", keys: "text" } });
  const group = (id: string): GroupStatus => cluster.stage(id).status().groups![0]!;
  cluster.isCarried = ({ to, message }) =>
    message.type !== "group" || message.body.kind !== "append" || to !== "r2";
  for (let i = 0; i < 400 && group("r1").commit < 2; i++) cluster.tick(10);
  // r2 gets entries 1 to 3 at once, and stores its state before entry 3 is committed.
  const { disk } = cluster.stage("r1");
  disk.isHeld = true;
  cluster.stage("r1").put("a", "1", "LINEARIZABLE");
  cluster.isCarried = ({ to, message }) => {
    if (message.type !== "group" || message.body.kind !== "append") return true;
    return to === "r2" && message.body.entries.length !== 2;
  };
  cluster.tick(1100);
  disk.isHeld = false;
  disk.sync();
  cluster.isCarried = () => true;
  cluster.tick(3000);
  assert(cluster.stage("r2").disk.entries.has(logKey("main", 1)), "the disk has dropped entry 1");
  cluster.restart("r2");
  assert(group("r2").log < group("r2").last, "entry 1 has returned");
});

Deno.test("A leader whose copy differs from the others hands over, without an election timeout", () => {
  const cluster = start();
  ask(cluster, { op: "put", key: "a", value: "1" });
  cluster.tick(2000);
  const { disk } = cluster.stage("r1");
  disk.entries.delete(disk.keys("dmain")[0] as ByteString);
  // Nobody notices until r1 leads again.
  cluster.isCarried = ({ message }) => Reflect.deleteProperty(message, "copy");
  cluster.restart("r1");
  cluster.tick(3000);
  ask(cluster, { op: "transfer", to: "r1" });
  cluster.tick(3000);
  cluster.isCarried = () => true;
  for (let ms = 0; cluster.stage("r1").status().groups![0]!.voter; ms += 10) {
    assert(ms < 30_000, "r1 keeps its vote");
    cluster.tick(10);
  }
  ask(cluster, { op: "put", key: "b", value: "1" }, "r2");
});
