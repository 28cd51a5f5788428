/**
 * Tests of how a real `Replica` handles a line of messages from a peer: `src/replica/eventual/local_copies.ts`.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { READ_BYTES_IN_FLIGHT_MAX } from "../../../src/protocol/limits.ts";
import type { WireKey } from "../../../src/protocol/request.ts";
import type { ReadMessage, WriteMessage } from "../../../src/messages/reads_and_writes.ts";
import type { Version } from "../../../src/versions/version.ts";
import { ReplicaStage } from "../../harness/replica_stage.ts";

const MIB = 1024 * 1024;

function version(stamp: number, value: string): Version {
  return { stamp, origin: "r2.e2", value };
}

function writing(round: number, key: WireKey, value: string, keyspace = "main"): WriteMessage {
  return {
    type: "write",
    round,
    cause: "put",
    entries: [{ keyspace, key, versions: [version(100 + round, value)] }],
  };
}

function reading(round: number, key: number): ReadMessage {
  return { type: "read", round, keyspace: "main", key };
}

/** One message with the entries of several. */
function together(round: number, messages: readonly WriteMessage[]): WriteMessage {
  return { type: "write", round, cause: "put", entries: messages.flatMap(({ entries }) => entries) };
}

Deno.test("The writes in one message are stored and acknowledged together, without those that are refused", () => {
  const stage = ReplicaStage.whole();
  stage.plant(7, [version(10_000, "later")]);
  stage.takeAll();
  stage.disk.batchSizes.length = 0;
  const writes = Array.from({ length: 100 }, (_, round) => writing(round, round, `of ${round}`));
  stage.deliver(
    "r2",
    together(9, [...writes.slice(0, 50), writing(200, 1, "x", "nowhere"), ...writes.slice(50)]),
  );
  assertEquals(stage.disk.batchSizes.filter((count) => count > 1), [100]);
  assertEquals(stage.takeAll().map(({ message }) => message), [{
    type: "written",
    round: 9,
    superseded: [{ index: 7, stamp: 10_000, origin: "r2.e2" }],
    refused: [{ index: 50, code: "unavailable", message: 'unknown keyspace "nowhere"' }],
  }]);
  assertEquals([6, 7, 99].flatMap((key) => stage.values(key)), ["of 6", "later", "of 99"]);
});

Deno.test("Writes of one key in one message are stored in order, and large batches are split", () => {
  const stage = ReplicaStage.whole();
  stage.takeAll();
  stage.disk.batchSizes.length = 0;
  stage.deliver("r2", together(9, [writing(2, 7, "later"), writing(1, 7, "earlier")]));
  assertEquals(stage.values(7), ["later"]);
  const [written] = stage.takeSent("written");
  assertEquals(written!.message.superseded, [{ index: 1, stamp: 102, origin: "r2.e2" }]);
  stage.disk.batchSizes.length = 0;
  const value = "x".repeat(20_000);
  stage.deliver("r2", together(9, Array.from({ length: 9 }, (_, round) => writing(round, round, value))));
  assertEquals(stage.disk.batchSizes, [3, 3, 3]);
  assertEquals(stage.takeSent("written").length, 1);
});

Deno.test("If a line reads too many large values, the rest is refused; small values are always sent", () => {
  const stage = ReplicaStage.whole();
  stage.plant(7, [version(10, "x".repeat(MIB))]);
  stage.plant(8, [version(10, "small")]);
  stage.takeAll();
  // A record is slightly larger than its value.
  const given = READ_BYTES_IN_FLIGHT_MAX / MIB - 1;
  const large = Array.from({ length: given + 5 }, (_, round) => reading(round, 7));
  stage.deliver("r2", ...large, reading(100, 8), reading(101, 9));
  const answers = stage.takeAll().map(({ message }) => message);
  assertEquals(answers.flatMap((sent) => sent.type === "answer" ? [sent.round] : []), [
    ...large.slice(0, given).map(({ round }) => round),
    100,
    101,
  ]);
  const refused = answers.flatMap((sent) => sent.type === "refused" ? [sent] : []);
  assertEquals(refused.map(({ round, code }) => [round, code]), [
    ...large.slice(given).map(({ round }) => [round, "overloaded"]),
  ]);
  stage.deliver("r2", reading(102, 7));
  assert(stage.takeSent("answer").length === 1, "the next line has its own allowance");
});
