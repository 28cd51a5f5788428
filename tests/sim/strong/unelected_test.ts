/** Strong keyspaces that lose replicas before a leader has spread the first entries. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { type ClusterTable, membersOf } from "../../../src/config/agreed.ts";
import type { GroupBody, GroupMessage } from "../../../src/messages/group.ts";
import { acceptLoss, beginEmpty, type Remedy } from "../../../src/protocol/remedy.ts";
import { operatorStep, remediesOf } from "../../../src/view/remedies.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";
import { ReplicaStage, STAGE_WALL_MS } from "../../harness/replica_stage.ts";

const LOCKS = { locks: { keys: "text", mode: "strong", replication: 3 } };

function table(ids: string, keyspaces: ClusterTable = {}): ClusterTable {
  return {
    cluster: "stage",
    default_keyspace: "main",
    replica: ids.split(" ").map((id) => ({ id, address: `stage:${id.slice(1)}` })),
    keyspace: { main: { keys: "text", replication: 3 }, ...keyspaces },
    settings: {},
  };
}

/** A cluster that can found groups, but loses all votes for their leaders. */
function withoutVotes(ids: string): ChangingCluster {
  const changing = new ChangingCluster(table(ids));
  changing.isCarried = ({ message }) => message.type !== "group" || message.body.kind !== "vote";
  return changing;
}

function adviceIn(
  { cluster, agreed }: ChangingCluster,
): { remedies: Remedy[]; whileWaiting: string | undefined } {
  cluster.tick(3000);
  const ids = membersOf(agreed);
  const statuses = ids.filter((id) => cluster.isUp(id)).map((id) => cluster.stage(id).status());
  return { remedies: remediesOf(ids, statuses), whileWaiting: operatorStep(ids, statuses)?.advice };
}

function wipe(changing: ChangingCluster, id: string): void {
  changing.cluster.add(id, { file: changing.agreed.content, joined: changing.known });
  changing.cluster.start(id);
}

function expectWayOut(changing: ChangingCluster, remedy = acceptLoss("r1", "locks")): void {
  changing.isCarried = () => true;
  assertEquals(adviceIn(changing), {
    remedies: [remedy],
    whileWaiting: "waiting does not help: restart r1 with --accept-loss locks",
  });
  changing.cluster.crash("r1");
  changing.cluster.stage("r1").restart({ acceptLoss: ["locks"] });
  changing.cluster.start("r1");
  changing.end();
  changing.cluster.tick(5000);
  assertEquals(adviceIn(changing).remedies, []);
  putIn(changing, "b");
}

Deno.test("Before the first election, status advises --accept-loss once most directories are lost", () => {
  const changing = withoutVotes("r1 r2 r3");
  changing.change(table("r1 r2 r3", LOCKS));
  for (const id of ["r2", "r3"]) {
    assertEquals(adviceIn(changing), { remedies: [], whileWaiting: undefined });
    wipe(changing, id);
  }
  expectWayOut(changing);
});

Deno.test("Before the first election, a waiting command names the stopped replicas that a majority needs", () => {
  const changing = withoutVotes("r1 r2 r3");
  changing.change(table("r1 r2 r3", LOCKS));
  for (const id of ["r2", "r3"]) changing.cluster.crash(id);
  assertMatch(adviceIn(changing).whileWaiting ?? "", /^locks has no majority: start r2 r3;/);
});

Deno.test("A keyspace that was dropped before its first election gets advice if it returns without a majority", () => {
  const changing = withoutVotes("r1 r2 r3 r4");
  assertEquals(changing.begin(table("r1 r3 r4", LOCKS), ["r2"], ["r2"]), undefined);
  changing.change(table("r1 r2 r4"));
  assertEquals(changing.begin(table("r1 r2 r4", LOCKS)), undefined);
  expectWayOut(changing);
});

for (const lost of ["vote", "append"]) {
  for (const ids of ["r1 r2 r3", "r2 r3 r4"]) {
    Deno.test(`A keyspace whose founder is lost before the first ${lost} arrives begins by itself on ${ids}`, () => {
      const changing = new ChangingCluster(table("r1 r2 r3"));
      changing.isCarried = ({ message }) => message.type !== "group" || message.body.kind !== lost;
      changing.change(table("r1 r2 r3", LOCKS));
      const { role, last } = changing.cluster.stage("r2").status().groups![0]!;
      assertEquals([role, last], ["follower", 0]);
      changing.cluster.crash("r1");
      changing.isCarried = () => true;
      if (ids.includes("r1")) wipe(changing, "r1");
      else assertEquals(changing.begin(table(ids, LOCKS), ["r1"], ["r1"]), undefined);
      changing.end();
      changing.cluster.tick(5000);
      assertEquals(adviceIn(changing).remedies, []);
      assert(
        changing.ask("r2", { op: "put", keyspace: "locks", key: "a", value: "b" }).startsWith("written"),
      );
    });
  }
}

const MEMBERSHIP = { voters: ["r1.e1", "r2.e2", "r3.e3"], learners: [] };
const APPEND = {
  kind: "append",
  term: 1,
  previous_index: 0,
  previous_term: 0,
  commit: 0,
  round: 1,
} as const;

/** r3, whose peers the test plays. */
class Called {
  readonly stage = ReplicaStage.whole({ id: "r3", epoch: "e3", memberCount: 3, main: LOCKS.locks });

  answersTo(id: string, body: GroupBody, about: Partial<GroupMessage> = {}): GroupBody[] {
    const { stage } = this;
    const from = `${id}.e${id.slice(1)}`;
    stage.takeSent("group");
    stage.deliver(id, {
      type: "group",
      keyspace: "main",
      group: "r1.e1",
      from,
      to: [`r3.${stage.epoch}`],
      body,
      ...about,
    });
    stage.endTurn();
    return stage.takeSent("group").map(({ message }) => message.body);
  }

  /** Whether r3 votes for a candidate that keeps asking. */
  votesFor(id: string, term: number, about?: Partial<GroupMessage>): boolean {
    return Array.from({ length: 40 }, () => {
      this.wait(250);
      return this.answersTo(id, { kind: "request_vote", term, last_index: 1, last_term: 0 }, about);
    }).flat().some((body) => body.kind === "vote" && body.granted);
  }

  isFreeAfterSilence(): boolean {
    this.wait(10_000);
    return this.answersTo("r1", { kind: "found" }, { group: "" }).some(({ kind }) => kind === "free");
  }

  wait(ms: number): void {
    for (let waitedMs = 0; waitedMs < ms; waitedMs += 250) {
      this.stage.tick(250);
      for (const peer of ["r1", "r2"]) this.stage.meet(peer);
    }
  }
}

Deno.test("H17: a member without entries leaves a silent group, but keeps its vote for a return", () => {
  const r3 = new Called();
  assert(r3.votesFor("r1", 1));
  assert(r3.isFreeAfterSilence());
  assertEquals([r3.votesFor("r2", 1), r3.votesFor("r2", 2)], [false, true]);
  assert(r3.votesFor("r2", 1, { group: "r2.e2" }));
});

Deno.test("H17: a member that has an entry, or knows of a recovery, prevents a second group for good", () => {
  for (
    const [entries, about] of [[[{ term: 0, membership: MEMBERSHIP }], {}], [[], { generation: 7 }]] as const
  ) {
    const r3 = new Called();
    r3.answersTo("r1", { ...APPEND, entries }, about);
    assert(!r3.isFreeAfterSilence());
  }
});

Deno.test("H32: a directory that goes back after its member has left gets no vote, also after restarts", () => {
  const r3 = new Called();
  const { stage } = r3;
  const restart = (): void => {
    stage.restart();
    stage.tick();
    for (const peer of ["r1", "r2"]) stage.meet(peer);
  };
  assert(r3.votesFor("r1", 1));
  assert(r3.isFreeAfterSilence());
  stage.deliver("r1", {
    type: "heartbeat_ack",
    epoch: "e1",
    known_epochs: ["e3"],
    wall_ms: STAGE_WALL_MS + stage.nowMs,
    recovering: false,
    known_start: { number: 9, token: 9, ceiling: 0, epoch: "e3" },
  });
  for (let count = 0; count < 2; count++) {
    restart();
    r3.answersTo("r1", { ...APPEND, entries: [{ term: 0, membership: MEMBERSHIP }] });
    const { last, voter } = stage.status().groups![0]!;
    assertEquals({ last, voter }, { last: 1, voter: false });
  }
});

Deno.test("A restored directory whose member has only a vote counts as one without a member", () => {
  const r3 = new Called();
  assert(r3.votesFor("r1", 1));
  r3.stage.restart({ isRestored: true });
  assert(r3.isFreeAfterSilence());
});

function putIn(changing: ChangingCluster, value: string): void {
  assertMatch(changing.ask("r1", { op: "put", keyspace: "locks", key: "a", value }), /^written/);
}

/** Loses the messages of these kinds from the group to a replica. */
function withhold(changing: ChangingCluster, id: string, kinds: readonly string[]): void {
  changing.isCarried = ({ to, message }) =>
    to !== id || message.type !== "group" || !kinds.includes(message.body.kind);
}

for (
  const [has, kinds] of [
    ["only a vote", ["append", "snapshot"]],
    ["no member", [
      "append",
      "snapshot",
      "request_vote",
    ]],
  ] as const
) {
  Deno.test(`H32: an old copy with ${has} gets no vote, though it has deleted an earlier log of the keyspace`, () => {
    const changing = new ChangingCluster(table("r1 r2 r3", LOCKS));
    const { cluster } = changing;
    assertEquals(changing.propose({ content: table("r1 r2 r3"), purge: ["locks"] }), undefined);
    changing.end();
    withhold(changing, "r3", kinds);
    changing.change(table("r1 r2 r3", LOCKS));
    putIn(changing, "old");
    const { entries } = cluster.stage("r3").disk;
    const copy = new Map(entries);
    changing.isCarried = () => true;
    cluster.restart("r3");
    cluster.tick(3000);
    withhold(changing, "r2", ["append", "snapshot"]);
    putIn(changing, "new");
    for (const id of ["r1", "r3"]) cluster.crash(id);
    entries.clear();
    for (const [key, value] of copy) entries.set(key, value);
    changing.isCarried = () => true;
    for (const id of ["r3", "r1"]) {
      cluster.start(id);
      cluster.tick(5000);
    }
    assertMatch(changing.ask("r1", { op: "get", keyspace: "locks", key: "a" }), /^value new/);
  });

  Deno.test(`H17: if one replica is wiped, one is gone and one has ${has}, only an operator begins again`, () => {
    const changing = new ChangingCluster(table("r1 r2 r3"));
    withhold(changing, "r3", kinds);
    changing.change(table("r1 r2 r3", LOCKS));
    putIn(changing, "lost");
    wipe(changing, "r1");
    changing.cluster.tick(3000);
    assertEquals(changing.begin(table("r1 r3 r4", LOCKS), ["r2"], ["r2"]), undefined);
    changing.cluster.tick(5000);
    expectWayOut(changing, beginEmpty("r1", "locks"));
  });
}

Deno.test("A keyspace that is created while most of its first replicas are gone begins by itself", () => {
  const changing = new ChangingCluster(table("r1 r2 r3 r4 r5"));
  assertEquals(changing.begin(table("r1 r4 r5", LOCKS), ["r2", "r3"], ["r2", "r3"]), undefined);
  changing.end();
  putIn(changing, "b");
});
