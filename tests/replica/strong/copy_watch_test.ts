/** Tests of copies that a disk has damaged, on whole replicas: `src/replica/strong/copy_watch.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const KEYS = ["a", "b", "c", "d", "e"];
const TICK_MS = 50;
/** Every damage is found and repaired within this time. */
const LONG_MS = 20_000;

/** A strong keyspace on this many replicas, which all have the same values on disk. */
function clusterOf(memberCount: number): StagedCluster {
  const cluster = new StagedCluster({
    memberCount,
    main: { mode: "strong", keys: "text", replication: memberCount },
  });
  until(cluster, "there is a leader", () => leaderOf(cluster) !== undefined);
  write(cluster, "old");
  cluster.tick(2000);
  return cluster;
}

function leaderOf(cluster: StagedCluster): string | undefined {
  return [...cluster.stages.keys()].find((id) => groupOf(cluster, id).role === "leader");
}

function groupOf(
  cluster: StagedCluster,
  id: string,
): NonNullable<ReturnType<typeof statusOf>["groups"]>[number] {
  return statusOf(cluster, id).groups![0]!;
}

function statusOf(
  cluster: StagedCluster,
  id: string,
): ReturnType<ReturnType<StagedCluster["stage"]>["status"]> {
  return cluster.stage(id).status();
}

function until(cluster: StagedCluster, what: string, holds: () => boolean): void {
  for (let ms = 0; !holds(); ms += TICK_MS) {
    assert(ms < LONG_MS, `timed out: ${what}`);
    cluster.tick(TICK_MS);
  }
}

/** Writes all keys through the leader; all are acknowledged. */
function write(cluster: StagedCluster, value: string): void {
  const leader = cluster.stage(leaderOf(cluster)!);
  const ids = KEYS.map((key) => leader.put(key, `${value} ${key}`, "LINEARIZABLE"));
  until(cluster, "everything is written", () => ids.every((id) => leader.outcome(id) !== "waiting"));
  for (const id of ids) assert(leader.outcome(id).startsWith("written"), leader.outcome(id));
}

/** The values of all keys, read from one replica alone. */
function read(cluster: StagedCluster, id: string): string[] {
  const stage = cluster.stage(id);
  const ids = KEYS.map((key) => stage.get(key, "ONE"));
  cluster.tick(200);
  return ids.map((each) => stage.outcome(each).replace(/ answered.*/, ""));
}

/** Changes or removes a value on the disk of a stopped replica. */
function damage(cluster: StagedCluster, id: string, change: "changed" | "gone"): void {
  const stage = cluster.stage(id);
  const [version] = stage.held("b");
  if (change === "changed") stage.plant("b", [{ ...version!, value: "rotten" }]);
  else {
    const [key] = stage.disk.keys("dmain\0b");
    assert(stage.disk.entries.delete(key as never));
  }
}

/** Removes the last log record of a stopped replica. */
function cutLog(cluster: StagedCluster, id: string): void {
  const { disk } = cluster.stage(id);
  const last = disk.keys("rmain\0l").at(-1);
  assert(last !== undefined && disk.entries.delete(last as never));
}

/** Waits until a replica has replaced its copy, and checks that operators were warned. */
function expectRenewed(cluster: StagedCluster, id: string, value: string): void {
  until(
    cluster,
    `the copy of ${id} is replaced`,
    () =>
      [...cluster.stages.keys()].some((each) =>
        statusOf(cluster, each).warnings?.some(({ name, replicas }) =>
          name === "copy_renewed:main" && replicas?.includes(id)
        )
      ),
  );
  until(
    cluster,
    `${id} counts again`,
    () => groupOf(cluster, id).voter && statusOf(cluster, id).warnings === undefined,
  );
  assert(cluster.stage(id).said.some((line) => line.includes("the copy on this disk was excluded")));
  assertEquals(read(cluster, id), KEYS.map((key) => `value ${value} ${key}`));
  cluster.tick(3000);
  for (const each of cluster.stages.keys()) {
    assertEquals(groupOf(cluster, each).members.length, cluster.stages.size);
    assertEquals(statusOf(cluster, each).warnings, undefined);
  }
}

Deno.test("H29: a follower whose disk changed or lost a value is found without a write, and copies the state again", () => {
  for (const change of ["changed", "gone"] as const) {
    const cluster = clusterOf(3);
    const id = ["r1", "r2", "r3"].find((each) => each !== leaderOf(cluster))!;
    cluster.crash(id);
    damage(cluster, id, change);
    cluster.start(id);
    const warnings = () => ["r1", "r2", "r3"].flatMap((each) => statusOf(cluster, each).warnings ?? []);
    until(cluster, "the damage is reported", () => warnings().some(({ kind }) => kind === "damaged_copy"));
    expectRenewed(cluster, id, "old");
  }
});

Deno.test("H29: a leader whose copy differs from the others hands over, and copies the state again", () => {
  const cluster = clusterOf(3);
  for (const id of cluster.stages.keys()) cluster.crash(id);
  damage(cluster, "r1", "changed");
  // The others start only when r1 asks for their votes.
  for (const id of cluster.stages.keys()) cluster.start(id);
  until(cluster, "there is a leader", () => leaderOf(cluster) !== undefined);
  const leader = leaderOf(cluster)!;
  if (leader !== "r1") cluster.stage(leader).request({ op: "transfer", keyspace: "main", to: "r1" });
  until(cluster, "r1 leads", () => leaderOf(cluster) === "r1");
  expectRenewed(cluster, "r1", "old");
});

Deno.test("H29: two copies that differ both serve, and a warning explains what to do", () => {
  const cluster = clusterOf(2);
  const leader = leaderOf(cluster)!;
  const id = leader === "r1" ? "r2" : "r1";
  cluster.crash(id);
  damage(cluster, id, "changed");
  cluster.start(id);
  until(cluster, "the leader warns", () => statusOf(cluster, leaderOf(cluster) ?? id).warnings !== undefined);
  const [warning] = statusOf(cluster, leaderOf(cluster)!).warnings!;
  assertEquals(warning!.name, "copies_differ:main");
  assert(warning!.text.includes("the copies of r1 and r2 differ"), warning!.text);
  assert(warning!.text.includes("--rebuild"), warning!.text);
  write(cluster, "new");
  until(
    cluster,
    "the copies are equal again",
    () => statusOf(cluster, leaderOf(cluster)!).warnings === undefined,
  );
});

Deno.test("H29: a member that lost acknowledged entries copies the state again, in groups of three and two", () => {
  for (const memberCount of [3, 2]) {
    const cluster = clusterOf(memberCount);
    const id = [...cluster.stages.keys()].find((each) => each !== leaderOf(cluster))!;
    write(cluster, "new");
    cluster.crash(id);
    cutLog(cluster, id);
    cluster.start(id);
    until(
      cluster,
      "the loss is noticed",
      () => cluster.stage(id).said.some((line) => line.includes("this disk has lost acknowledged entries")),
    );
    expectRenewed(cluster, id, "new");
  }
});

Deno.test("H29: a replica with committed entries that the others lost warns, and names the options", () => {
  const cluster = clusterOf(3);
  const leader = leaderOf(cluster)!;
  const [away, rolledBack] = [...cluster.stages.keys()].filter((id) => id !== leader);
  cluster.crash(away!);
  const { entries } = cluster.stage(rolledBack!).disk;
  const copy = new Map(entries);
  write(cluster, "new");
  cluster.tick(2000);
  cluster.crash(leader);
  cluster.crash(rolledBack!);
  entries.clear();
  for (const [key, value] of copy) entries.set(key, value);
  cluster.start(rolledBack!);
  cluster.start(away!);
  until(
    cluster,
    "the others have a leader",
    () => leaderOf(cluster) !== undefined && leaderOf(cluster) !== leader,
  );
  write(cluster, "other");
  cluster.start(leader);
  until(cluster, "the loss is shown", () => statusOf(cluster, leader).warnings !== undefined);
  const [warning] = statusOf(cluster, leader).warnings!;
  assertEquals(warning!.name, "log_contradicted:main");
  const says = new RegExp(`the committed entry has term.*Start ${leader} with --rebuild.*--accept-loss main`);
  assert(says.test(warning!.text), warning!.text);
});

Deno.test("H29: a member that crashes while it copies the state continues, and does not vote before it is done", () => {
  const cluster = clusterOf(3);
  const id = ["r1", "r2", "r3"].find((each) => each !== leaderOf(cluster))!;
  cluster.crash(id);
  damage(cluster, id, "gone");
  cluster.isCarried = ({ message }) => message.type !== "group" || message.body.kind !== "snapshot";
  cluster.start(id);
  until(
    cluster,
    "the wrong copy is gone",
    () => cluster.stage(id).said.some((line) => line.includes("the copy on this disk was excluded")),
  );
  for (let life = 0; life < 3; life++) {
    cluster.tick(1000);
    assert(!groupOf(cluster, id).voter);
    assertEquals(read(cluster, id), KEYS.map((key) => `value old ${key}`), "answers of the leader");
    cluster.crash(id);
    cluster.start(id);
  }
  cluster.isCarried = () => true;
  expectRenewed(cluster, id, "old");
});

Deno.test("H29: a replica that has started does not rest before it has checked all values", () => {
  const cluster = clusterOf(1);
  const stage = cluster.stage("r1");
  // The check reads one page per tick, and a page has 512 values.
  const pageCount = 40;
  const [version] = stage.held("b");
  cluster.crash("r1");
  for (let i = 0; i < 512 * pageCount; i++) stage.plant(`k${i}`, [version!]);
  cluster.start("r1");
  let tickCount = 0;
  until(cluster, "r1 rests", () => {
    tickCount++;
    return stage.restMs() > 0;
  });
  assert(tickCount >= pageCount, `r1 rests after ${tickCount} ticks`);
});
