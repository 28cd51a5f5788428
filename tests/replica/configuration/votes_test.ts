/** Tests of votes on the configuration: `src/replica/configuration/`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import type { VoterAnswer } from "../../../src/consensus/register.ts";
import type { Agreed } from "../../../src/protocol/agreed.ts";
import { REPLICA_PROTOCOL_VERSION_MIN } from "../../../src/protocol/protocol_version.ts";
import { KNOWN, type VoteMessage } from "../../../src/messages/configuration.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";
import { configOf, type ReplicaStage, STAGE_WALL_MS } from "../../harness/replica_stage.ts";
import type { Message } from "../../../src/messages/envelope.ts";

function table(hints = 5000, memberCount = 3): ClusterTable {
  return configOf({ memberCount, settings: { hints_per_second: hints } }).content;
}

/** Delivers a question of r2, and returns the answers that have left. */
function ask(stage: ReplicaStage, question: VoteMessage["question"] & object): VoterAnswer<Agreed>[] {
  stage.deliver("r2", { type: "vote", round: 9, chosen: stage.stored!.vote.chosen, question });
  return answersOf(stage);
}

function answersOf(stage: ReplicaStage): VoterAnswer<Agreed>[] {
  return stage.takeSent("voted").map(({ message }) => message.answer);
}

const prepare = (round: number) => ({ kind: "prepare", number: 1, ballot: { round, by: "r2" } } as const);

/** A cluster in which r1 and r2 have chosen a rate of 7, which only r2 knows. r2 is down. */
function halfChosen(): ChangingCluster {
  const changing = new ChangingCluster(table());
  changing.isCarried = ({ from, to, message }) =>
    from !== "r2" || to === "r1" && message.type === "vote" && message.chosen.number === 0;
  assertEquals(changing.propose({ content: table(7) }, "r2"), undefined);
  changing.cluster.crash("r2");
  changing.isCarried = () => true;
  assertEquals(["r1", "r3"].map((id) => changing.status(id).number), [0, 0]);
  return changing;
}

/** Asks r3 for a rate of 9 as the first change. Returns the rate with which r3 runs afterwards, and the outcome. */
function rival(changing: ChangingCluster): [number, string] {
  const outcome = changing.ask("r3", { op: "configure", number: 0, content: table(9) });
  return [changing.cluster.stage("r3").config.settings.hintsPerSecond, outcome];
}

Deno.test("H17: a vote on a change is on disk before it is answered, and is not given if it cannot be stored", () => {
  const r1 = new ChangingCluster(table()).cluster.stage("r1");
  r1.disk.isHeld = true;
  assertEquals(ask(r1, prepare(5000)), []);
  r1.disk.isHeld = false;
  r1.disk.sync();
  assertEquals(answersOf(r1).map(({ isGranted }) => isGranted), [true]);
  assertEquals(r1.stored!.vote.promised, { round: 5000, by: "r2" });
  r1.disk.roomBytes = 0;
  assertEquals([ask(r1, prepare(5001)), ask(r1, prepare(5001))], [[], []]);
  r1.disk.roomBytes = Infinity;
  r1.tick(600);
  assertEquals(r1.stored!.vote.promised, { round: 5001, by: "r2" }, "it is stored when there is room");
});

Deno.test("A malformed configuration is not taken for a known one", () => {
  const content = table();
  const other = { ...content, keyspace: { ...content.keyspace as object, carts: {} } };
  const moving = { content: other, former: content, step: "hand over" };
  for (
    const value of [
      { ...moving, gone: 5 },
      { content, step: "copy" },
      { content, former: 7, step: "copy" },
      { ...moving, dropped: { carts: { partitioner: "all", replication: 1 } } },
    ]
  ) {
    assert(!KNOWN.is({ number: 1, value }), JSON.stringify(value));
  }
  assert(KNOWN.is({ number: 1, value: moving }));
});

Deno.test("A change without a majority names the replicas that voted", () => {
  const changing = new ChangingCluster(table());
  assertEquals(
    changing.begin(table(7), ["r2", "r3"]),
    "a change needs the votes of more than half of r1 r2 r3; only r1 voted",
  );
});

Deno.test("H17: a wiped voter still abstains after another restart", () => {
  const changing = halfChosen();
  changing.cluster.start("r1", { epoch: "f1" });
  changing.cluster.tick(3000);
  assertEquals(rival(changing), [5000, "unavailable definite"]);
  changing.cluster.restart("r1");
  changing.cluster.tick(3000);
  assertEquals(rival(changing), [5000, "unavailable definite"]);
});

for (const [name, file] of Object.entries({ "another setting": table(8), "other members": table(5000, 4) })) {
  Deno.test(`H17: a voter keeps its vote when it restarts with ${name} in its cluster file`, () => {
    const changing = halfChosen();
    changing.cluster.stage("r1").file = file;
    changing.cluster.restart("r1");
    changing.cluster.tick(1000);
    assertEquals(rival(changing), [7, "conflict definite"]);
  });
}

Deno.test("H17: a voter keeps its vote when its edited cluster file does not contain it", () => {
  const changing = halfChosen();
  changing.cluster.stage("r1").file = { ...table(), replica: (table().replica as unknown[]).slice(1) };
  changing.cluster.restart("r1");
  changing.cluster.tick(1000);
  assertEquals(rival(changing), [7, "conflict definite"]);
});

Deno.test("A change that only its dead proposer knows to be chosen is completed by the others", () => {
  const changing = halfChosen();
  changing.until(() => changing.cluster.stage("r3").config.settings.hintsPerSecond === 7);
});

Deno.test("A removed replica serves nobody, and stays until a member knows of the removal", () => {
  const changing = new ChangingCluster(table());
  const { cluster } = changing;
  // Only r3 can ask for votes, and nobody hears of the result.
  changing.isCarried = ({ from, message }) =>
    from === "r3" ? message.type === "vote" && message.chosen.number === 0 : message.type !== "vote";
  assertEquals(changing.propose({ content: table(5000, 2), gone: ["r3"] }, "r3"), undefined);
  cluster.tick(3000);
  assertEquals([cluster.isUp("r3"), changing.status("r1").number], [true, 0]);
  assertEquals(changing.ask("r3", { op: "get", key: 1, level: "ONE" }), "unavailable definite");
  changing.isCarried = () => true;
  changing.until(() => !cluster.isUp("r3"));
  assert(["r1", "r2"].some((id) => changing.status(id).number > 0));
});

Deno.test("H27: a replica that was removed while it was down learns of it from the members that it knows", () => {
  const changing = new ChangingCluster(table());
  const { cluster } = changing;
  assertEquals(changing.begin(table(5000, 2), ["r3"], ["r3"]), undefined);
  changing.end();
  cluster.start("r3");
  cluster.tick(3000);
  assert(!cluster.isUp("r3"));
});

Deno.test("Edited members take effect when all replicas that stay have the edit", () => {
  const changing = new ChangingCluster(table());
  const { cluster } = changing;
  for (const id of ["r1", "r2"]) {
    assertEquals(changing.known.number, 0);
    cluster.stage(id).file = table(5000, 2);
    cluster.restart(id);
    assertStringIncludes(changing.status(id).file_differs!, "no replica r3");
    cluster.tick(3000);
  }
  changing.until(() => !cluster.isUp("r3"));
  assertEquals([changing.phase, cluster.stage("r1").peers()], [undefined, ["r2"]]);
});

Deno.test("A new replica places no keys by its own file while the members have agreed on something else", () => {
  const changing = new ChangingCluster(table());
  const { cluster } = changing;
  const put = { op: "put", key: 7, value: "x", level: "ONE" } as const;
  assertEquals(changing.propose({ content: table(5000, 4) }), undefined);
  changing.isCarried = ({ to, message }) => to !== "r4" || !message.type.startsWith("vote");
  cluster.add("r4", { file: table(5000, 4) });
  cluster.start("r4");
  cluster.tick(1000);
  assertEquals([changing.status("r4").running, changing.ask("r4", put)], [0, "unavailable definite"]);
  changing.isCarried = () => true;
  changing.end();
  assertStringIncludes(changing.ask("r4", put), "written");
});

Deno.test("The configuration names the members of the previous release, and they hold up no change", () => {
  const changing = new ChangingCluster(table());
  const stage = changing.cluster.stage("r1");
  const older = (): unknown => changing.status("r1").older;
  stage.linkUp("r3", REPLICA_PROTOCOL_VERSION_MIN);
  changing.change(table(100));
  assertEquals([stage.stored!.vote.chosen.number, older()], [1, ["r3"]]);
  stage.linkUp("r3");
  assertEquals(older(), undefined);
});

Deno.test("A change that is based on an earlier configuration is refused", () => {
  const changing = new ChangingCluster(table());
  changing.change(table(7));
  const outcome = changing.ask("r3", { op: "configure", number: 0, content: table(9) });
  assertEquals([outcome, changing.agreed.content], ["conflict definite", table(7)]);
});

Deno.test("H32: a directory that has just found out that it went back answers no vote", () => {
  const r1 = new ChangingCluster(table()).cluster.stage("r1");
  r1.deliver("r2", {
    ...{ type: "heartbeat_ack", epoch: "e2", known_epochs: [r1.epoch], wall_ms: STAGE_WALL_MS },
    ...{ recovering: false, known_start: { epoch: r1.epoch, number: 9, token: 1, ceiling: 0 } },
  } as Message, { type: "vote", round: 9, chosen: r1.stored!.vote.chosen, question: prepare(5000) });
  assertEquals(answersOf(r1).filter(({ isGranted }) => isGranted), []);
});
