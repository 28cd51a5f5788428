/** Tests of `src/replica/directory/`: when a directory counts, and what it makes of its past. @module */
import { assert, assertEquals } from "@std/assert";
import { WAIT_MS_MAX } from "../../../src/replica/core/clock.ts";
import { decodeText, encodeText } from "../../../src/base/bytes.ts";
import { decodeLayout, highestRun } from "../../../src/placement/layout.ts";
import { FILLED_KEY, LINEAGE_KEY } from "../../../src/placement/store_keys.ts";
import { hasBeenAt, type LineageRecord } from "../../../src/replica/directory/lineage.ts";
import { stampOf } from "../../../src/versions/stamp.ts";
import {
  known,
  LOST,
  MemberStage,
  STRONG,
  SUPERSEDED,
  table,
  WENT_BACK,
} from "../../harness/member_stage.ts";
import { configOf, ReplicaStage, STAGE_WALL_MS } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const { founder } = MemberStage;
const WITH_CARTS = table("r1 r2 r3", {}, { carts: {} });

const layoutOn = ({ disk }: ReplicaStage) => decodeLayout(disk.entries.get(FILLED_KEY)!);
const lineageOn = ({ disk }: ReplicaStage): LineageRecord =>
  JSON.parse(decodeText(disk.entries.get(LINEAGE_KEY)!));

Deno.test("H7: one peer makes a new directory fetch its keys, and only most peers spare it that", () => {
  const states = [{}, LOST, { settled: true } as const].map((said) =>
    new MemberStage().hear("r2", said).state
  );
  assertEquals(new MemberStage().hear("r2 r3", LOST).state, "filling");
  assertEquals(states, ["new", "filling", "filling"]);
});

Deno.test("H7: during a move, new members alone cannot confirm that a directory is new", () => {
  const joined = known(1, table("r1 r2 r3 r4"), { former: table("r1 r2"), step: "copy" });
  const r1 = new MemberStage(table(), { joined });
  assertEquals([r1.hear("r3 r4").state, r1.hear("r2").state], ["new", "complete"]);
});

Deno.test("H7: a directory tells its peers when the cluster has changed since its founding", () => {
  const r1 = founder();
  assertEquals(
    [r1.heartbeat().settled, r1.learn(known(1, WITH_CARTS)).heartbeat().settled],
    [undefined, true],
  );
});

Deno.test("H7: a lost directory does not count while a peer has a newer configuration, and fetches its keyspaces too", () => {
  const r1 = new MemberStage().hear("r2 r3", LOST, { number: 1 }).fill();
  assert(r1.status().recovering);
  assertEquals([r1.learn(known(1, WITH_CARTS)).state, r1.fill().state], ["filling", "complete"]);
});

Deno.test("H7: a filled directory does not count before the floors and the layout are on disk", () => {
  const unheard = new MemberStage().hear("r2 r3", { known_epochs: ["e0"] }).fill();
  assertEquals([unheard.state, unheard.hear("r2 r3", LOST).state], ["filling", "complete"]);
  const full = new MemberStage().hear("r2 r3", LOST);
  full.disk.roomBytes = 0;
  assertEquals([full.fill().state, full.mended().after(0).state], ["filling", "complete"]);
  assert(full.restarted().heartbeat().settled, "it is no founder");
});

Deno.test("H32: a write that was under way does not complete a directory that has gone back meanwhile", () => {
  const [filled, founding] = [new MemberStage().hear("r2 r3", LOST), new MemberStage(table("r1 r2 r3 r4"))];
  filled.disk.isHeld = founding.disk.isHeld = true;
  assertEquals([filled.fill().state, founding.hear("r2 r3").state], ["filled", "founding"]);
  for (const r1 of [filled, founding]) {
    assertEquals([r1.hear("r2", WENT_BACK).mended().state, r1.restarted().state], ["filling", "filling"]);
  }
});

for (const [name, said] of Object.entries({ "went back": WENT_BACK, "was superseded": SUPERSEDED })) {
  Deno.test(`H32: a directory that ${name} neither counts nor votes, even if the power fails after one write`, () => {
    for (const syncCount of [1, 2, Infinity]) {
      const r1 = founder();
      const before = JSON.stringify(lineageOn(r1));
      r1.disk.isHeld = true;
      assert(r1.hear("r2", said).status().recovering);
      r1.disk.sync(syncCount);
      if (syncCount < Infinity && JSON.stringify(lineageOn(r1)) === before) continue;
      assertEquals(
        [r1.restarted().hear("r2").state, r1.votes(), r1.shown.abstains],
        ["filling", false, true],
      );
    }
  });
}

Deno.test("H32: a restored directory fetches its keys, and tells no peer that it is whole", () => {
  const r1 = founder();
  r1.restart({ isRestored: true });
  r1.after(0).hear("r2").deliver("r2", { type: "fill", round: 1, keyspace: "main", after: undefined });
  const { whole } = r1.takeSent("filled")[0]!.message;
  assertEquals([r1.state, whole], ["filling", undefined]);
});

Deno.test("H32: the dropped keyspaces of an old copy stay outdated", () => {
  const r1 = founder(WITH_CARTS).learn(known(1)).hear("r2", WENT_BACK).fill();
  assertEquals([r1.state, layoutOn(r1).keyspaces.carts?.replication], ["complete", 0]);
});

Deno.test("H32: an old copy confirms the check only when the alarm is on disk", () => {
  const r1 = founder();
  const { token } = r1.heartbeat().start!;
  r1.disk.roomBytes = 0;
  const { checked, start } = r1.hear("r2", WENT_BACK).heartbeat();
  assertEquals([checked, start!.token], [undefined, token]);
  assertEquals(r1.mended().after(500).heartbeat().checked, WENT_BACK.known_start.token);
});

Deno.test("H32: an old copy gives greater stamps than each peer has seen", () => {
  const r1 = founder();
  for (const [peer, aheadMs] of [["r2", 5000], ["r3", 9000]] as const) {
    const ceiling = stampOf(STAGE_WALL_MS + aheadMs);
    r1.hear(peer, { known_start: { ...WENT_BACK.known_start, ceiling } }).after(WAIT_MS_MAX).put(7, peer);
    assert(r1.held(7)[0]!.stamp > ceiling);
  }
});

Deno.test("H32: an old copy loses its vote in a Raft group", () => {
  const r1 = founder(table("r1", STRONG)).after(5000);
  r1.learn(known(1, table("r1 r2", { ...STRONG, replication: 1 })), "r1");
  const isLeading = (): boolean => r1.status().groups![0]!.role === "leader";
  assert(isLeading());
  r1.hear("r2", WENT_BACK);
  assert(!isLeading());
  r1.restarted().after(3000);
  assert(!isLeading());
});

Deno.test("H32: a lost or old directory doubts its strong keyspaces, including those that it has yet to learn of", () => {
  for (const said of [LOST, WENT_BACK]) {
    const r1 = new MemberStage().hear("r2", said, { number: 1 });
    r1.learn(known(1, table("r1 r2 r3", {}, { locks: STRONG }))).after(500).restarted();
    assertEquals(lineageOn(r1).doubted?.keyspaces, ["locks"]);
  }
});

Deno.test("H32: a directory has been only at its own starts, up to the ceiling with which each ended", () => {
  const starts = [{ number: 1, token: 11, ceiling: 0 }, { number: 2, token: 22, ceiling: 50 }];
  const points = [[1, 11, 50], [1, 11, 51], [2, 22, 90], [2, 22, 91], [2, 33, 0]] as const;
  const found = points.map(([number, token, ceiling]) => hasBeenAt(starts, 90, { number, token, ceiling }));
  assertEquals(found, [true, false, true, false, false]);
});

Deno.test("H32: the furthest point of a peer is remembered until the peer has checked it", () => {
  const start = { epoch: "e2", number: 1, token: 11, ceiling: 50 };
  const r1 = founder().hear("r2", { start: { ...start, ceiling: 0 } }).hear("r2", { start }).after(500)
    .restarted();
  for (const other of [{ ceiling: 40 }, { token: 22 }]) {
    assertEquals([r1.heartbeat({ start: { ...start, ...other } }).known_start, r1.votes()], [start, false]);
  }
});

Deno.test("H32: after a restart, siblings have another origin until the keys are compared", () => {
  const r1 = founder(table("r1 r2 r3", { siblings: true }));
  r1.put(1, "a");
  r1.restarted().after(WAIT_MS_MAX).hear("r2 r3").put(2, "b");
  assertEquals([1, 2].map((key) => r1.held(key)[0]!.origin === "r1.e1"), [true, false]);
  const only = founder(table("r1 r2", { siblings: true, partitioner: "byte-ordered", replication: 1 }));
  only.restarted().after(WAIT_MS_MAX).put(1, "a");
  only.hear("r2").put(2, "b");
  assertEquals([1, 2].map((key) => only.held(key)[0]!.origin === "r1.e1"), [false, true]);
});

Deno.test("A new directory creates no group before it has listened to its peers and knows their configuration", () => {
  const single = (ids: string) => new MemberStage(table(ids, { ...STRONG, replication: 1 }));
  const stages = [
    single("r1"),
    single("r1 r2 r3 r4").hear("r2 r3"),
    single("r1 r2").after(6000),
    single("r1 r2").hear("r2", {}, { number: 1 }),
    single("r1 r2").hear("r2"),
  ];
  assertEquals(stages.map((r1) => r1.after(100).status().groups![0]!.voter), [
    true,
    false,
    false,
    false,
    true,
  ]);
});

Deno.test("H7: a directory that has missed a move fetches its keys, even if the placement is the same again", () => {
  assertEquals(founder().learn(known(9, table(), { settled: 7 })).state, "filling");
  const r1 = ReplicaStage.whole({ memberCount: 3 });
  for (const memberCount of [4, 3]) {
    r1.config = configOf({ memberCount });
    r1.restart();
    r1.tick();
    assert(r1.status().recovering);
  }
});

Deno.test("H7: a directory of format 1 with other key ranges fetches its keys", () => {
  const r1 = founder();
  r1.disk.plant(FILLED_KEY, encodeText("[]"));
  assertEquals(r1.restarted().state, "filling");
});

Deno.test("A directory remembers the highest configuration that it has run, even without the file", () => {
  const r1 = founder().learn(known(5));
  r1.disk.configuration = undefined;
  assert(!r1.restarted().hear("r2").votes());
  assertEquals(highestRun(layoutOn(r1.learn(known(2)))), 5);
});

Deno.test("H32: a comparison without the keyspace does not restore the origin", () => {
  for (const anti_entropy of [true, false]) {
    const cluster = new StagedCluster({
      memberCount: 2,
      main: { siblings: true, anti_entropy },
      others: { carts: {} },
    });
    const r1 = cluster.stage("r1");
    cluster.restart("r1");
    cluster.tick(2000);
    r1.put(1, "a");
    cluster.carry();
    assertEquals(r1.held(1)[0]!.origin === "r1.e1", anti_entropy);
  }
});

Deno.test("H12: a directory that is not complete again yet vouches for no write of a peer", () => {
  const r1 = founder(table("r1 r2", { partitioner: "byte-ordered", replication: 1 }));
  const covered = [{}, SUPERSEDED].map((said) => {
    r1.hear("r2", said, { number: 1 }).fill();
    r1.deliver("r2", { type: "read", round: 1, keyspace: "main", key: 7, vector: { "r2.e2": 5 } });
    return r1.takeSent("answer")[0]!.message.covered ?? [];
  });
  assertEquals(covered, [[0], []]);
});

Deno.test("H32: a directory with only a lineage, or only a layout, is not taken for a first start", () => {
  for (const key of [FILLED_KEY, LINEAGE_KEY]) {
    const r1 = founder();
    r1.disk.entries.delete(key);
    assert(!r1.restarted().votes());
  }
});

Deno.test("H7: a directory that is founding when the members change asks the new ones too", () => {
  const r1 = new MemberStage(table("r1 r2 r3 r4"));
  r1.disk.isHeld = true;
  r1.learn(known(1, table("r1 r2 r3 r4 r5 r6"))).disk.sync();
  assertEquals([r1.hear("r2 r3").state, r1.mended().after(0).state], ["founding", "new"]);
  assertEquals(r1.restarted().state, "new");
});

Deno.test("H7: a directory that lacks one keyspace does not take a further one for empty", () => {
  const r1 = founder();
  r1.disk.plant(FILLED_KEY, encodeText("[]"));
  r1.restarted().hear("r2").learn(
    known(1, { ...table(), default_keyspace: "carts", keyspace: { carts: {} } }),
  );
  assertEquals(r1.state, "filling");
});

Deno.test("H14: the floors of a cluster that may be another one do not leave a founder out", () => {
  const collection = { layout: "", promise: 9, floors: { main: 9 } };
  assertEquals(
    [{ identity: "other" }, {}].map((report) => founder().hear("r2", { collection }, report).state),
    ["complete", "left out"],
  );
});

Deno.test("H14: a replica that is left out confirms no copy by its Merkle leaf", () => {
  const r1 = founder().hear("r2 r3");
  r1.put(7, "a");
  r1.request({ op: "get_many", keys: [7], level: "ALL" });
  const { message } = r1.takeSent("read_many")[0]!;
  const copy = (): unknown => {
    r1.deliver("r2", message);
    return r1.takeSent("answer_many")[0]!.message.copies[0];
  };
  assert(copy() === true);
  r1.hear("r2", { collection: { layout: "", promise: 9, floors: { main: 9 } } });
  assertEquals([r1.state, copy() === true], ["left out", false]);
});

Deno.test("H32: an old copy without eventual keys fetches a keyspace from the time that it has forgotten", () => {
  const r1 = founder(table("r1 r2 r3", STRONG)).restarted().hear("r2 r3", WENT_BACK, { number: 1 });
  const later = known(1, table("r1 r2 r3", STRONG, { carts: {} }));
  assert(r1.learn(later).status().recovering);
});

Deno.test("H32: a proposer that turns out to be an old copy does not count its own promise", () => {
  const r1 = founder().restarted();
  r1.request({ op: "configure", number: 0, content: { ...table(), settings: { hints_per_second: 7 } } });
  const { round } = r1.takeSent("vote").at(-1)!.message;
  r1.hear("r3", WENT_BACK).deliver("r3", {
    type: "voted",
    round,
    answer: { chosen: r1.chosen, isGranted: true },
  });
  assertEquals(r1.takeSent("vote").filter(({ message }) => message.question?.kind === "accept"), []);
});

Deno.test("H7: a layout that a full disk has refused completes no directory later", () => {
  const r1 = new MemberStage(table("r1 r2 r3 r4"));
  r1.disk.isHeld = true;
  r1.hear("r2 r3").disk.sync();
  Object.assign(r1.disk, { roomBytes: 0, isHeld: false }).sync();
  r1.hear("r4", LOST).mended().after(600);
  assertEquals(r1.learn(known(1, table("r1 r2 r3 r4"))).state, "filling");
});

Deno.test("H7: an empty directory joins another cluster only when it has stored that it lacks its keys", () => {
  const r1 = founder().learn(known(1)).hear("r2", LOST, { identity: "other" });
  r1.disk.isHeld = true;
  assertEquals(r1.learn(known(1, table(), { identity: "other" })).shown.identity, "ours");
  assertEquals([r1.mended().after(0).shown.identity, r1.state], ["other", "filling"]);
});

Deno.test("A removed replica does not leave on the word of another cluster", () => {
  const r1 = founder().learn(known(2, table("r2 r3")));
  const chosen = known(5, table("r2"), { identity: "other" });
  r1.deliver("r2", { type: "voted", round: 1, answer: { chosen, isGranted: false } });
  assertEquals(r1.ending, undefined);
});

Deno.test("A restored directory that has never joined a cluster still takes its file for a guess", () => {
  const r1 = new MemberStage();
  r1.restart({ isRestored: true });
  assert(r1.after(100).shown.unjoined);
});
