/**
 * Tests of messages that contradict the log of a strong keyspace: `src/consensus/contradiction.ts`.
 * @module
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { GroupMessage } from "../../src/messages/group.ts";
import { originOf } from "../../src/versions/version.ts";
import { StagedCluster } from "../harness/staged_cluster.ts";

type Append = GroupMessage["body"] & { readonly kind: "append" };

/**
 * A cluster with r1 as leader and at least three entries, and the last message with entries from r1 to r2.
 */
function cluster(): { cluster: StagedCluster; last: GroupMessage; append: Append } {
  const cluster = new StagedCluster({ memberCount: 3, main: { mode: "strong", keys: "text" } });
  let last: GroupMessage | undefined;
  cluster.isCarried = ({ from, to, message }) => {
    if (from === "r1" && to === "r2" && message.type === "group") {
      if (message.body.kind === "append" && message.body.entries.length > 0) last = message;
    }
    return true;
  };
  cluster.tick(1000);
  for (const key of ["a", "b", "c"]) {
    const asked = cluster.stage("r1").put(key, "1", "LINEARIZABLE");
    cluster.tick(600);
    assertMatch(cluster.stage("r1").outcome(asked), /^written/);
  }
  assert(last?.body.kind === "append");
  return { cluster, last, append: last.body };
}

Deno.test("A message that contradicts the log is ignored, and the group continues", () => {
  const { cluster: group, last, append } = cluster();
  const { term, previous_index: previous, entries } = append;
  const older = entries.map((entry) => ({ ...entry, term: entry.term - 1 }));
  const newer = entries.map((entry) => ({ ...entry, term: entry.term + 1 }));
  const lies: [to: string, GroupMessage["body"]][] = [
    ["r1", { ...append, previous_index: previous + 1 }],
    ["r2", { ...append, previous_index: previous + 1 }],
    ["r2", { ...append, term: term + 1, entries: newer }],
    ["r2", { ...append, term: term + 1, entries: older }],
    ["r1", { kind: "appended", term, match: 1000, round: 0 }],
  ];
  for (const [to, body] of lies) {
    const stage = group.stage(to);
    stage.said.length = 0;
    stage.deliver("r3", { ...last, from: originOf("r3", "e3"), to: [originOf(to, stage.epoch)], body });
    assertMatch(
      stage.said.join(),
      /^error: keyspace main: ignored a message that breaks the rules of Raft$/,
    );
  }
  group.tick(2000);
  const asked = group.stage("r2").put("d", "1", "LINEARIZABLE");
  group.tick(600);
  assertMatch(group.stage("r2").outcome(asked), /^written/);
  assertEquals(group.values("a"), ["r1=1", "r2=1", "r3=1"]);
});
