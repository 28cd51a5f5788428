/** Tests of a member that starts again in its directory: `src/replica/strong/joining.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { decodeText, encodeText } from "../../../src/base/bytes.ts";
import type { Append } from "../../../src/consensus/messages.ts";
import { memberRecordKey } from "../../../src/placement/store_keys.ts";
import type { Command } from "../../../src/messages/command.ts";
import type { GroupMessage } from "../../../src/messages/group.ts";
import { memberName } from "../../../src/replica/strong/member_names.ts";
import { ReplicaStage } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

Deno.test("H17: a member that starts again acknowledges no term before it is on disk, whatever older saves end", () => {
  const stage = ReplicaStage.whole({
    id: "r3",
    epoch: "e3",
    memberCount: 3,
    main: { mode: "strong", keys: "text" },
  });
  const hear = (append: Partial<Append<Command>>, about: Partial<GroupMessage> = {}): void => {
    const body = { kind: "append", term: 1, previous_index: 0, previous_term: 0, entries: [], ...append };
    stage.deliver("r2", {
      type: "group",
      keyspace: "main",
      group: "r1.e1",
      from: "r2.e2",
      to: ["r3.e3"],
      body: { commit: 0, round: 1, ...body } as Append<Command>,
      ...about,
    });
    stage.endTurn();
  };
  const acknowledged = (): number[] =>
    stage.takeSent("group").flatMap(({ message: { body } }) => body.kind === "appended" ? [body.term] : []);
  const membership = { voters: ["r1.e1", "r2.e2", "r3.e3"], learners: [] };
  hear({ entries: [{ term: 0, membership }, { term: 1, leader: "r2.e2" }] });
  assertEquals(acknowledged(), [1]);
  stage.restart();
  stage.tick();
  for (const peer of ["r1", "r2"]) stage.meet(peer);

  // The first save after the restart replaces the last entry, which takes two writes.
  stage.disk.isHeld = true;
  hear({ term: 2, previous_index: 1, entries: [{ term: 2, leader: "r2.e2" }] });
  // The group was recovered without this member, which starts again between the two writes.
  hear({ term: 5 }, { generation: 1 });
  const terms = new Set<number>();
  for (let count = 0; count < 8; count++) {
    stage.disk.sync(1);
    hear({ term: 5 }, { generation: 1 });
    const stored = JSON.parse(decodeText(stage.disk.entries.get(memberRecordKey("main"))!));
    for (const term of acknowledged()) {
      assertEquals(term, stored.term, `after ${count + 1} batches`);
      terms.add(term);
    }
  }
  assertEquals([...terms], [2, 5]);
});

Deno.test("A member that the leader adds again under an earlier name asks for its current name", () => {
  const stage = ReplicaStage.whole({
    id: "r3",
    epoch: "e3",
    memberCount: 3,
    main: { mode: "strong", keys: "text" },
  });
  const answerTo = (name: string): (readonly [string, boolean])[] => {
    stage.deliver("r2", {
      type: "group",
      keyspace: "main",
      group: "r1.e1",
      from: "r2.e2",
      to: [name],
      body: {
        kind: "append",
        term: 1,
        previous_index: 0,
        previous_term: 0,
        entries: [],
        commit: 0,
        round: 1,
      },
    });
    stage.endTurn();
    return stage.takeSent("group").map(({ message }) => [message.from, message.damaged === true]);
  };
  const [first, second] = ["r3.e3", memberName("r3.e3", 1)];
  answerTo(first);
  answerTo(second);
  assertEquals(answerTo(second).at(-1), [second, false]);
  assertEquals(answerTo(first), [[first, true]]);
});

Deno.test("A member that has lost data in a damaged table reports that it has no vote", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { mode: "strong", keys: "text" } });
  cluster.tick(1000);
  const stage = cluster.stage("r3");
  const isVoter = (): boolean => stage.status().groups![0]!.voter;
  assert(isVoter());
  const key = memberRecordKey("main");
  const member = JSON.parse(decodeText(stage.disk.reader.get(key)!));
  stage.disk.plant(key, encodeText(JSON.stringify({ ...member, isDamaged: true })));
  stage.restart();
  stage.tick();
  assertEquals([stage.status().groups![0]!.members.length, isVoter()], [3, false]);
});
