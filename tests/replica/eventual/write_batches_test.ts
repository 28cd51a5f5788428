/** Tests of `src/replica/eventual/write_batches.ts`: client writes that share their messages and syncs. @module */
import { assert, assertEquals } from "@std/assert";
import { changeLive } from "../../../src/config/live.ts";
import { BATCH_BYTES_MAX, WRITE_ENTRIES_MAX } from "../../../src/protocol/limits.ts";
import { writeBytes } from "../../../src/storage/log/frame.ts";
import { ReplicaStage } from "../../harness/replica_stage.ts";

const LONG_NAME = "k".repeat(32);

/** A replica whose disk is busy with a put of key 0, so that further writes wait for the next commit. */
function busy(others: Readonly<Record<string, unknown>> = {}): ReplicaStage {
  const stage = ReplicaStage.whole({ memberCount: 3, others });
  stage.disk.isHeld = true;
  stage.put(0, "first");
  stage.takeAll();
  return stage;
}

/** The keys in each message to r2 once the disk is free. */
function keysSent(stage: ReplicaStage): unknown[][] {
  stage.disk.sync();
  return stage.takeSent("write").filter(({ to }) => to === "r2")
    .map(({ message }) => message.entries.map(({ key }) => key));
}

Deno.test("Writes that arrive while the disk is busy are sent, stored and acknowledged together", () => {
  const stage = busy();
  const puts = [1, 2, 3].map((key) => stage.put(key, "x", key === 3 ? "ALL" : "TWO"));
  assertEquals(stage.takeSent("write"), []);
  stage.disk.batchSizes.length = 0;
  stage.disk.sync();
  const sent = stage.takeSent("write");
  assertEquals(sent.map(({ to, message }) => [to, message.entries.length]), [["r2", 3], ["r3", 3]]);
  assertEquals(stage.disk.batchSizes, [4], "three copies, and one record of the replicas that may lack them");
  stage.disk.sync();
  stage.ack("r2", sent[0]!.message.round);
  assertEquals(puts.map((id) => stage.outcome(id)), [
    "written acked=r1,r2 owed=r3",
    "written acked=r1,r2 owed=r3",
    "waiting",
  ]);
  stage.ack("r3", sent[0]!.message.round);
  assertEquals(stage.outcome(puts[2]!), "written acked=r1,r2,r3 owed=");
});

Deno.test("A write that one replica refuses fails alone, and gets a hint", () => {
  const stage = busy();
  const puts = [1, 2].map((key) => stage.put(key, "x", "ALL"));
  stage.disk.sync();
  const { round } = stage.takeSent("write")[0]!.message;
  stage.disk.isHeld = false;
  stage.disk.sync();
  stage.ack("r2", round);
  const refused = [{ index: 0, code: "too_large", message: "too large" }] as const;
  stage.deliver("r3", { type: "written", round, refused });
  assertEquals(puts.map((id) => stage.outcome(id)), [
    "timeout indefinite acked=r1,r2",
    "written acked=r1,r2,r3 owed=",
  ]);
  assertEquals(stage.status().peers.map(({ id, hints }) => `${id} ${hints}`), ["r2 0", "r3 1"]);
});

Deno.test("After request_timeout_ms is lowered, a new write does not wait for the deadlines of earlier ones", () => {
  const stage = ReplicaStage.whole({ settings: { request_timeout_ms: 10_000 } });
  const before = stage.put(1, "x", "ALL");
  const { settings } = stage.config;
  changeLive(stage.config, { ...stage.config, settings: { ...settings, requestTimeoutMs: 200 } });
  const after = stage.put(2, "x", "ALL");
  stage.tick(200);
  assertEquals([before, after].map((id) => stage.outcome(id)), ["waiting", "timeout indefinite acked=r1"]);
});

Deno.test("H10: a later version of a key is never in an earlier write batch, although that one has room", () => {
  const stage = busy();
  for (const [key, length] of [[1, 200], [2, BATCH_BYTES_MAX - 300], [2, 10]] as const) {
    stage.put(key, "x".repeat(length));
  }
  assertEquals(keysSent(stage), [[1], [2, 2]]);
});

Deno.test("A write batch is never larger than its limits, whatever its keys are", () => {
  for (const keyLength of [1, 30, 1000]) {
    const stage = busy({ [LONG_NAME]: { keys: "text", replication: 3 } });
    const key = "\x00".repeat(keyLength);
    for (let i = 0; i < 3000; i++) stage.request({ op: "put", keyspace: LONG_NAME, key, value: "" });
    const sizes: number[] = [];
    const { apply } = stage.disk;
    stage.disk.apply = (writes, done) => {
      sizes.push(writes.reduce((sum, write) => sum + writeBytes(write.key, write.value), 0));
      apply.call(stage.disk, writes, done);
    };
    const counts = keysSent(stage).map((keys) => keys.length);
    assertEquals(counts.reduce((sum, count) => sum + count), 3000);
    assert(counts.length > 1 && Math.max(...counts) <= WRITE_ENTRIES_MAX, `${counts}`);
    assert(Math.max(...sizes) <= BATCH_BYTES_MAX, `${sizes}`);
  }
});

Deno.test("H15: a write that waits too long for a busy disk has certainly not happened", () => {
  const stage = busy();
  const put = stage.put(7, "x");
  stage.tick(3000);
  assertEquals(stage.outcome(put), "overloaded definite");
  assertEquals(keysSent(stage), []);
  stage.disk.sync();
  assertEquals(stage.values(7), []);
});
