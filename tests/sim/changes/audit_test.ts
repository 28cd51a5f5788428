/** Tests of `audit.ts` and `offers.ts`: moves in which anti-entropy is blind, because the index of cells is lost. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { utf8ByteString } from "../../../src/base/bytes.ts";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import { keyspacesOf } from "../../../src/placement/keyspace.ts";
import { dataKey } from "../../../src/placement/store_keys.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";
import { known, MemberStage, table } from "../../harness/member_stage.ts";

const KEYS = Array.from({ length: 40 }, (_, index) => `key ${index}`);
const [DELETED, KEPT] = [KEYS.slice(0, 8), KEYS.slice(8)];

function ring(ids: string, replication: number, more = {}): ClusterTable {
  const main = { keys: "text", partitioner: "consistent-hash", replication, read_repair: "off", ...more };
  const settings = { tombstone_grace_ms: 200, anti_entropy_interval_ms: 200 };
  return { ...table(ids, main, { other: { keys: "text", replication: 1 } }), settings };
}

/** A cluster with the keys `KEPT`, which has removed the tombstones of `DELETED`. */
function collected(content: ClusterTable): ChangingCluster {
  const changing = new ChangingCluster(content);
  for (const key of KEYS) changing.ask("r1", { op: "put", key, value: "a", level: "ALL" });
  for (const key of DELETED) changing.ask("r1", { op: "delete", key, level: "ALL" });
  changing.until(() => DELETED.every((key) => holders(changing, key).length === 0));
  return changing;
}

function blind(changing: ChangingCluster): ChangingCluster {
  for (const { disk } of changing.cluster.stages.values()) {
    for (const key of [...disk.entries.keys()]) if (key.startsWith("i")) disk.entries.delete(key);
  }
  return changing;
}

function holders({ cluster }: ChangingCluster, key: string): string[] {
  return [...cluster.stages].filter(([, stage]) => stage.held(key).length > 0).map(([id]) => id);
}

/** The keys that one of their replicas lacks. */
function missing(changing: ChangingCluster): string[] {
  const [stage] = changing.cluster.stages.values();
  const main = keyspacesOf(stage!.config).get("main")!;
  return KEPT.filter((key) => {
    const parsed = main.parseKey(key);
    return !parsed.ok || main.replicasOf(parsed.value).some((id) => !holders(changing, key).includes(id));
  });
}

function resent({ cluster }: ChangingCluster): number {
  return [...cluster.stages.values()].reduce((sum, stage) => sum + stage.counter("moved_keys_resent"), 0);
}

const MOVES = {
  "a member joins": [ring("r1 r2 r3", 1), ring("r1 r2 r3 r4", 1)],
  "a member leaves": [ring("r1 r2 r3", 1), ring("r1 r2", 1)],
  "all members are replaced": [ring("r1 r2", 2), ring("r3 r4", 2)],
  "the keys get more copies": [ring("r1 r2 r3", 1), ring("r1 r2 r3", 2)],
  "the partitioner changes": [ring("r1 r2 r3 r4", 2), ring("r1 r2 r3 r4", 2, { partitioner: "all" })],
} as const;

for (const [name, [from, to]] of Object.entries(MOVES)) {
  Deno.test(`H36: without the index of cells, no key is lost or comes back when ${name}`, () => {
    const changing = blind(collected(from));
    changing.change(to);
    changing.cluster.tick(2000);
    assertEquals(missing(changing), []);
    assertEquals(DELETED.flatMap((key) => holders(changing, key)), []);
  });
}

Deno.test("H36: a member that leaves hands over all its keys, even if their values fill many pages", () => {
  const [from, to] = [ring("r1 r2", 1, { partitioner: "all" }), ring("r2", 1, { partitioner: "all" })];
  const changing = new ChangingCluster(from);
  // Together they also exceed the 2 MiB that the audit reads at a time.
  const value = "a".repeat(75_000);
  for (const key of KEPT) changing.ask("r1", { op: "put", key, value, level: "ALL" });
  let offeredCount = 0;
  changing.isCarried = ({ message }) => {
    if (message.type === "list" && message.offer) offeredCount += message.digests.length;
    assert(offeredCount <= 2 * KEPT.length, "the audit offers the same keys again and again");
    return true;
  };
  blind(changing).change(to);
  assertEquals(KEPT.filter((key) => !holders(changing, key).includes("r2")), []);
});

Deno.test("H36: the audit counts the keys that it had to send, and sends none after a good move", () => {
  const [from, to] = MOVES["the keys get more copies"];
  const [good, bad] = [collected(from), blind(collected(from))];
  for (const changing of [good, bad]) changing.change(to);
  assertEquals([resent(good), resent(bad)], [0, KEPT.length]);
});

Deno.test("H36: with fewer copies, a replica that stays gets a write that only the former one had", () => {
  const changing = new ChangingCluster(ring("r1 r2", 2, { partitioner: "all" }));
  changing.cluster.stage("r2").plant("k", [{ stamp: 1, origin: "r2.e2", value: "a" }]);
  blind(changing).change(ring("r1 r2", 1, { partitioner: "all" }));
  assertEquals(changing.cluster.stage("r1").values("k"), ["a"]);
});

Deno.test("H36: a move waits while a holder cannot store what it lacks, and a new directory is checked again", () => {
  const changing = blind(collected(ring("r1 r2 r3", 1)));
  const { cluster } = changing;
  assertEquals(changing.begin(ring("r1 r2", 1)), undefined);
  changing.isCarried = ({ to, message }) => !(to === "r2" && message.type === "give");
  changing.advance("hand over");
  changing.release();
  cluster.tick(3000);
  assertMatch(changing.status("r3").waits_for!, /^r3 checks that r2 has its keys/);
  const confirmed = KEPT.filter((key) => holders(changing, key).join() === "r1,r3");
  assert(confirmed.length > 0);
  cluster.crash("r1");
  cluster.start("r1", { epoch: "f1" });
  // The new directory also fetches the keys itself, so only the offers show that they are checked again.
  const offered: unknown[] = [];
  changing.isCarried = ({ from, to, message }) => {
    const isOffer = from === "r3" && to === "r1" && message.type === "list" && message.offer;
    if (isOffer) offered.push(...message.digests.map(([key]) => key));
    return true;
  };
  changing.until(() => changing.phase === undefined);
  assertEquals(confirmed.filter((key) => !offered.includes(key)), []);
  assertEquals(confirmed.filter((key) => !holders(changing, key).includes("r1")), []);
});

Deno.test("H36: a former replica that has restarted deletes an old key only when its holder really has it", () => {
  const changing = collected(ring("r1 r2 r3", 1));
  const { cluster } = changing;
  const moving = KEPT.filter((key) => holders(changing, key).join() === "r2");
  assertEquals(changing.begin(ring("r1 r2 r3", 1, { partitioner: "all" })), undefined);
  changing.advance("hand over");
  // r2 learns of the end of the move only after a restart, and the disk of r1 loses the keys meanwhile.
  changing.isCarried = ({ to, message }) => to !== "r2" || !JSON.stringify(message).includes('"moved"');
  changing.end();
  cluster.crash("r2");
  changing.isCarried = () => true;
  for (const key of moving) cluster.stage("r1").disk.entries.delete(dataKey("main", utf8ByteString(key)));
  cluster.start("r2");
  cluster.tick(5000);
  assert(moving.length > 0);
  assertEquals(moving.map((key) => holders(changing, key).join()), moving.map(() => "r1"));
});

/** Puts back a copy of r4's directory from before r4 gave its keys away, and before `DELETED` were deleted. */
function withOldCopy(meanwhile: (changing: ChangingCluster) => void): ChangingCluster {
  const changing = new ChangingCluster(ring("r1 r2 r3 r4", 4, { partitioner: "all" }));
  const { cluster } = changing;
  for (const key of KEYS) changing.ask("r1", { op: "put", key, value: "a", level: "ALL" });
  const { disk } = cluster.stage("r4");
  const [entries, configuration] = [new Map(disk.entries), disk.configuration];
  changing.change(ring("r1 r2 r3 r4", 2, { partitioner: "all" }));
  for (const key of DELETED) changing.ask("r1", { op: "delete", key, level: "ALL" });
  changing.until(() => DELETED.every((key) => holders(changing, key).length === 0));
  meanwhile(changing);
  cluster.tick(3000);
  cluster.crash("r4");
  disk.entries.clear();
  for (const [key, value] of entries) disk.entries.set(key, value);
  disk.configuration = configuration;
  cluster.stage("r4").restart();
  return changing;
}

/** Events after which a holder no longer knows that its missing keys were deleted. */
const FORGETTING: Readonly<Record<string, (changing: ChangingCluster) => void>> = {
  "another move": (changing) => changing.change(ring("r1 r2 r3 r4", 3, { partitioner: "all" })),
  "the loss of a holder's directory": ({ cluster }) => {
    cluster.crash("r2");
    cluster.start("r2", { epoch: "f2" });
  },
};

for (const [name, meanwhile] of Object.entries(FORGETTING)) {
  Deno.test(`H14: an old copy of a former replica brings no deleted key back after ${name}`, () => {
    const changing = withOldCopy(meanwhile);
    changing.cluster.start("r4");
    changing.until(() => KEYS.every((key) => !holders(changing, key).includes("r4")));
    assertEquals(DELETED.flatMap((key) => holders(changing, key)), []);
    assertEquals(missing(changing), []);
  });
}

Deno.test("H14: an old copy of a former replica knows that it has missed deletes until its keys are gone", () => {
  const changing = withOldCopy(FORGETTING["another move"]!);
  const { cluster } = changing;
  changing.isCarried = ({ from, message }) => from !== "r4" || message.type !== "list";
  cluster.start("r4");
  // A new tombstone makes the members raise their lowest positions.
  cluster.tick(1000);
  changing.ask("r1", { op: "delete", keyspace: "other", key: "k", level: "ALL" });
  cluster.tick(3000);
  cluster.restart("r4");
  changing.isCarried = () => true;
  changing.until(() => KEYS.every((key) => !holders(changing, key).includes("r4")));
  assertEquals(DELETED.flatMap((key) => holders(changing, key)), []);
});

Deno.test("H36: each live holder that may lack a key is asked for it, unless another former replica does that", () => {
  const cases: [former: ClusterTable, next: ClusterTable, silent: string[], asked: string][] = [
    [table("r1 r3"), table("r1 r2"), [], "r2"],
    [table("r1 r3"), table("r1 r2"), ["r2"], "r1"],
    [table("r1 r3"), table("r1 r2 r3"), [], "r2"],
    [table("r1 r3"), table("r2 r3"), [], ""],
    [table("r1 r3"), table("r2 r3"), ["r1"], "r2"],
    [table("r1 r2 r3"), table("r1 r2"), [], "r1 r2"],
    // r3 has the key from an earlier move.
    [table("r1 r2 r3", { replication: 1 }), table("r1 r2"), [], "r1 r2"],
  ];
  for (const [at, [former, next, silent, asked]] of cases.entries()) {
    const r3 = MemberStage.founder(former, { id: "r3", isFromEnvironment: true }).withKey();
    r3.learn(known(1, next, { former, step: "copy", joint: true }), "r1");
    r3.learn(known(2, next, { former, step: "hand over", settled: 1 }), "r1").hear(
      "r1 r2",
      {},
      { drained: true },
    );
    for (const id of silent) {
      r3.takeAll();
      r3.lose(id);
    }
    const offers = r3.after(0).takeSent("list").filter(({ message }) => message.offer);
    assertEquals(offers.map(({ to }) => to).join(" "), asked, `case ${at}`);
  }
});
