/** Which replicas count towards the level of gets that travel together. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { Level } from "../../../src/protocol/level.ts";
import { wholeAnswers } from "../../../src/protocol/put_answers.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

Deno.test("A coordinator without a copy does not count towards the level of a get_many", () => {
  const cluster = new StagedCluster({ memberCount: 4, main: { replication: 3 } });
  cluster.isCarried = ({ to, message }) => to !== "r1" || message.type !== "write";
  cluster.stage("r2").put(1, "new", "QUORUM");
  cluster.carry();
  // r1 has missed the put, and answers first.
  const id = cluster.stage("r4").request({ op: "get_many", keys: [1], level: "QUORUM" });
  cluster.carry();
  assertEquals(cluster.stage("r4").reply(id), { ok: true, value: { kind: "values", values: ["new"] } });
});

Deno.test("The whole answers of joined gets come from the newest copies, with a session, and repair the others", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { replication: 3 } });
  cluster.stage("r2").put(1, "agreed", "ALL");
  cluster.carry();
  cluster.isCarried = ({ to, message }) => to !== "r1" || message.type !== "write";
  cluster.stage("r2").put(2, "missed", "QUORUM");
  cluster.carry();
  const coordinator = cluster.stage("r1");
  const read = (level: Level): unknown => {
    const id = coordinator.request({ op: "get_many", keys: [1, 2, 3], level, session: "", whole: true });
    cluster.carry();
    const reply = coordinator.reply(id);
    assert(reply?.ok && reply.value.kind === "answers");
    return wholeAnswers(reply.value.answers).map((answer) => {
      if (!answer.ok) return answer.failure.code;
      assert(answer.value.kind === "value" && answer.value.receipt.session !== undefined);
      return [answer.value.value, answer.value.receipt.acked.length];
    });
  };
  assertEquals(read("ONE"), [["agreed", 1], "not_found", "not_found"]);
  assertEquals(read("QUORUM"), [["agreed", 2], ["missed", 2], "not_found"]);
  assertEquals(read("ONE"), [["agreed", 1], ["missed", 1], "not_found"]);
});

Deno.test("H12: joined gets at ONE see a write of their session that the coordinator has missed", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { replication: 3 } });
  cluster.isCarried = ({ to, message }) => to !== "r1" || message.type !== "write";
  const put = cluster.stage("r2").request({ op: "put", key: 1, value: "own", level: "QUORUM", session: "" });
  cluster.carry();
  const written = cluster.stage("r2").reply(put);
  assert(written?.ok && written.value.kind === "written");
  const { session } = written.value.receipt;
  const id = cluster.stage("r1").request({
    op: "get_many",
    keys: [1, 2],
    level: "ONE",
    session,
    whole: true,
  });
  cluster.carry();
  assertStringIncludes(JSON.stringify(cluster.stage("r1").reply(id)), '"value":"own"');
});
