/** Tests of coordinated writes on a real `Replica`: `src/replica/eventual/writes.ts`. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import {
  REQUEST_BYTES_IN_FLIGHT_MAX,
  REQUESTS_IN_FLIGHT_MAX,
  VALUE_BYTES_CEILING,
} from "../../../src/protocol/limits.ts";
import { ReplicaStage } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const MIB = 1024 * 1024;

/** The round of the last put, which is the same in all its messages. */
function roundOf(stage: ReplicaStage): number {
  return stage.takeSent("write").at(-1)!.message.round;
}

Deno.test("A put is sent to all replicas, and succeeds when enough of them, including the coordinator, have it on disk", () => {
  const stage = ReplicaStage.whole();
  stage.disk.isHeld = true;
  const put = stage.put(7, "x", "TWO");
  const sent = stage.takeSent("write");
  assertEquals(sent.map(({ to }) => to), ["r2", "r3", "r4"]);
  const { round, entries } = sent[0]!.message;
  assertEquals(entries.map(({ key, versions }) => [key, versions[0]!.value]), [[7, "x"]]);
  stage.ack("r2", round);
  stage.ack("r3", round);
  assertEquals(stage.outcome(put), "waiting", "two other replicas do not replace the local copy");
  assertEquals(stage.values(7), []);
  stage.disk.sync();
  assertEquals(stage.outcome(put), "written acked=r1,r2,r3 owed=r4");
  assertEquals(stage.values(7), ["x"]);
});

Deno.test("A receipt names coordinator, level, copies and version", () => {
  const stage = ReplicaStage.whole();
  const result = stage.reply(stage.put(7, "x", "ONE"));
  assert(result?.ok && result.value.kind === "written");
  const { version, ...receipt } = result.value.receipt;
  assertEquals(receipt, {
    coordinator: "r1",
    keyspace: "main",
    level: "ONE",
    required: 1,
    copies: 4,
    acked: ["r1"],
    owed: ["r2", "r3", "r4"],
    repaired: [],
    created: true,
  });
  assertEquals(version?.origin, "r1.e1");
  assertEquals(version?.wall_ms, Math.floor(version!.stamp / 2048));
});

Deno.test("A put reports a created key if the local copy was missing or deleted", () => {
  const stage = ReplicaStage.whole();
  const isNew = (id: number): boolean | undefined => {
    const result = stage.reply(id);
    assert(result?.ok && result.value.kind === "written");
    return result.value.receipt.created;
  };
  assert(isNew(stage.put(7, "x")));
  assertEquals(isNew(stage.put(7, "y")), undefined);
  assertEquals(isNew(stage.delete(7)), undefined);
  assertEquals(isNew(stage.delete(7)), undefined, "a delete creates nothing");
  assert(isNew(stage.put(7, "z")));
});

Deno.test("H1: of two concurrent writes of a key the last one wins, in whatever order they reach the disk", () => {
  for (const isEarlierFirst of [true, false]) {
    const stage = ReplicaStage.whole();
    stage.disk.isHeld = true;
    const write = (stamp: number, value: string): void =>
      stage.deliver("r2", {
        type: "write",
        round: stamp,
        cause: "put",
        entries: [{ keyspace: "main", key: 7, versions: [{ stamp, origin: "r2.e2", value }] }],
      });
    const writes = [(): void => write(10, "early"), (): void => write(20, "late")];
    for (const run of isEarlierFirst ? writes : writes.toReversed()) run();
    assertEquals(stage.takeSent("written"), [], "there is no acknowledgement before the sync");
    stage.disk.sync();
    assertEquals(stage.values(7), ["late"]);
    const superseded = stage.takeSent("written").filter(({ message }) => message.superseded);
    assertEquals(
      superseded.map(({ message }) => [message.round, message.superseded]),
      isEarlierFirst ? [] : [[10, [{ index: 0, stamp: 20, origin: "r2.e2" }]]],
    );
  }
});

Deno.test("A put that is superseded by an unknown version reports it, and the next put wins", () => {
  const stage = ReplicaStage.whole();
  const put = stage.put(7, "mine", "TWO");
  const ahead = 2 ** 52;
  const round = roundOf(stage);
  stage.deliver("r2", { type: "written", round, superseded: [{ index: 0, stamp: ahead, origin: "r3.e3" }] });
  assertEquals(stage.outcome(put), "written acked=r1,r2 owed=r3,r4 superseded");
  stage.put(7, "again");
  assert(stage.held(7)[0]!.stamp > ahead);
});

Deno.test("H15: a refusal before the write is sent is definite, and nothing is stored", () => {
  const refused = (stage: ReplicaStage, ask: () => number): string => {
    stage.takeAll();
    const id = ask();
    assertEquals(stage.takeSent("write"), []);
    assertEquals(stage.disk.keys("d").concat(stage.disk.keys("o")), []);
    return stage.outcome(id);
  };
  const whole = ReplicaStage.whole();
  assertEquals(refused(whole, () => whole.put(256, "x")), "key_out_of_range definite");
  assertEquals(refused(whole, () => whole.put("seven", "x")), "malformed_request definite");
  assertEquals(
    refused(whole, () => whole.request({ op: "put", keyspace: "no", key: 7, value: "x" })),
    "unknown_keyspace definite",
  );

  const small = ReplicaStage.whole({
    memberCount: 3,
    main: { replication: 2 },
    settings: { value_bytes_max: 10 },
  });
  assertEquals(refused(small, () => small.put(7, "x", "THREE")), "malformed_request definite");
  assertEquals(refused(small, () => small.put(7, "12345678901")), "too_large definite");

  const lonely = ReplicaStage.whole();
  for (const peer of ["r2", "r3"]) lonely.lose(peer);
  assertEquals(refused(lonely, () => lonely.put(7, "x", "QUORUM")), "unavailable definite");
  const { required, live, message } = lonely.failure(lonely.put(7, "x", "QUORUM"));
  assertEquals([required, live], [3, 2]);
  assertStringIncludes(message, "QUORUM needs 3 of the 4 replicas");
  assertStringIncludes(message, "(r1 r4)");

  const full = ReplicaStage.whole();
  full.put(1, "full");
  full.tick(4000);
  for (const key of [...full.disk.entries.keys()]) if (/^[doh]/.test(key)) full.disk.entries.delete(key);
  full.disk.roomBytes = 0;
  full.put(7, "notices");
  assertEquals(refused(full, () => full.put(7, "x")), "disk_full definite");

  const starting = new ReplicaStage();
  assertEquals(refused(starting, () => starting.put(7, "x")), "unavailable definite");
  assertStringIncludes(starting.failure(starting.put(7, "x")).message, "r1 is starting");
});

Deno.test("A replica that peers reject as a duplicate refuses requests with the reason, and warns if it has writes of its own", () => {
  for (const hasWritten of [false, true]) {
    const stage = ReplicaStage.whole();
    if (hasWritten) stage.put(7, "x");
    stage.reject("two replicas run as r1");
    const own =
      ". This process may have acknowledged writes that the other replicas lack: do not delete its data directory";
    const text = `this replica accepts no requests: two replicas run as r1${hasWritten ? own : ""}`;
    for (const id of [stage.put(7, "y"), stage.get(7), stage.request({ op: "repair" })]) {
      const { message, elsewhere } = stage.failure(id);
      assertEquals([stage.outcome(id), message, elsewhere], ["unavailable definite", text, true]);
    }
    const { ready, warnings } = stage.status();
    assertEquals([ready, warnings], [false, [{ name: "rejected", kind: "rejected", text }]]);
  }
});

Deno.test("H15: a sent write that cannot reach its level fails at once with an unknown outcome", () => {
  const stage = ReplicaStage.whole();
  for (const peer of ["r2"]) stage.lose(peer);
  const put = stage.put(7, "x", "THREE");
  stage.lose("r3");
  assertEquals(stage.outcome(put), "timeout indefinite acked=r1", "it does not wait for the deadline");
  const { message, required, coordinator } = stage.failure(put);
  assertEquals([required, coordinator], [3, "r1"]);
  assertStringIncludes(message, "repeat it only if it can safely happen twice");
  assertEquals(stage.values(7), ["x"], "the local copy has it");
});

Deno.test("H15: if a peer has no room, the write has an unknown outcome, and the failure names the peer", () => {
  const stage = ReplicaStage.whole({ memberCount: 3 });
  const put = stage.put(7, "x", "ALL");
  const round = roundOf(stage);
  stage.ack("r2", round);
  stage.deliver("r3", { type: "refused", round, code: "disk_full", message: "the disk of r3 is full" });
  assertEquals(stage.outcome(put), "timeout indefinite acked=r1,r2");
  assertStringIncludes(stage.failure(put).message, "r3 refused: the disk of r3 is full");
  assertEquals(stage.hints(), [0, 1], "there is a hint for r3");
});

Deno.test("H15: if the coordinator's disk is full after the write was sent, the outcome is unknown", () => {
  const stage = ReplicaStage.whole({ memberCount: 3 });
  stage.disk.roomBytes = 60;
  const put = stage.put(7, "x".repeat(100), "TWO");
  assertEquals(stage.takeSent("write").length, 2);
  assertEquals(stage.outcome(put), "timeout indefinite acked=");
  assertMatch(stage.failure(put).message, /disk of r1 is full/);
});

Deno.test("A write that reaches its deadline has an unknown outcome", () => {
  const stage = ReplicaStage.whole({ settings: { request_timeout_ms: 500 } });
  const put = stage.put(7, "x", "TWO");
  stage.tick(450);
  assertEquals(stage.outcome(put), "waiting");
  stage.tick(50);
  assertEquals(stage.outcome(put), "timeout indefinite acked=r1");
  assertStringIncludes(stage.failure(put).message, "the timeout is 500 ms");
});

Deno.test("A write does not wait for a peer that dies, whether by a broken link or by silence", () => {
  for (const die of ["lose", "silence"] as const) {
    const stage = ReplicaStage.whole({ memberCount: 3, settings: { request_timeout_ms: 60_000 } });
    const put = stage.put(7, "x", "ALL");
    stage.ack("r2", roundOf(stage));
    stage[die]("r3");
    stage.tick(1000);
    assertEquals(stage.outcome(put), "timeout indefinite acked=r1,r2");
  }
});

Deno.test("If a replica becomes unreachable, failures name it and not the timeout", () => {
  const stage = ReplicaStage.whole({ memberCount: 3 });
  const asked = [stage.put(7, "x", "ALL"), stage.get(7, "ALL"), stage.request({ op: "scan", level: "ALL" })];
  stage.lose("r3");
  for (const id of asked) {
    const { message } = stage.failure(id);
    assertStringIncludes(message, "; r3 is no longer reachable; ");
    assert(!message.includes(" ms"), message);
  }
});

Deno.test("A write that waited for the disk while replicas became unreachable names them", () => {
  const stage = ReplicaStage.whole({ memberCount: 3 });
  stage.disk.isHeld = true;
  stage.put(6, "x", "ONE");
  const put = stage.put(7, "x", "QUORUM");
  stage.lose("r2");
  stage.lose("r3");
  stage.disk.sync();
  stage.disk.sync();
  assertStringIncludes(
    stage.failure(put).message,
    "; r2 is no longer reachable; r3 is no longer reachable; ",
  );
});

Deno.test("H16: a delete of an unknown key at ONE writes a tombstone, which wins over older copies", () => {
  const stage = ReplicaStage.whole();
  assertEquals(stage.outcome(stage.delete(7)), "written acked=r1 owed=r2,r3,r4");
  assertEquals(stage.values(7), ["deleted"]);
  assertEquals(stage.takeSent("write").map(({ message }) => "value" in message.entries[0]!.versions[0]!), [
    false,
    false,
    false,
  ]);
  stage.deliver("r2", {
    type: "write",
    round: 1,
    cause: "hint",
    entries: [{ keyspace: "main", key: 7, versions: [{ stamp: 10, origin: "r2.e2", value: "old" }] }],
  });
  assertEquals(stage.values(7), ["deleted"]);
  assertEquals(stage.outcome(stage.get(7)), "not_found definite acked=r1");
});

Deno.test("A replica limits the requests in flight, and accepts new ones when others end", () => {
  const stage = ReplicaStage.whole({ memberCount: 2 });
  stage.disk.isHeld = true;
  for (let i = 0; i < REQUESTS_IN_FLIGHT_MAX; i++) stage.put(i % 256, "x");
  stage.takeAll();
  const put = stage.put(7, "y");
  assertEquals(stage.outcome(put), "overloaded definite");
  assertStringIncludes(stage.failure(put).message, `${REQUESTS_IN_FLIGHT_MAX}`);
  assertEquals(stage.outcome(stage.get(7)), "overloaded definite");
  assertEquals(stage.takeSent("write"), []);
  stage.disk.isHeld = false;
  stage.disk.sync();
  assertMatch(stage.outcome(stage.put(7, "y")), /^written/);
});

Deno.test("A replica limits the bytes of large values in flight; small ones always pass", () => {
  const stage = ReplicaStage.whole({ memberCount: 2 });
  stage.disk.isHeld = true;
  const value = "x".repeat(MIB);
  const count = REQUEST_BYTES_IN_FLIGHT_MAX / MIB;
  for (let i = 0; i < count; i++) assertEquals(stage.outcome(stage.put(i, value)), "waiting");
  const put = stage.put(count, value);
  assertEquals(stage.outcome(put), "overloaded definite");
  assertStringIncludes(stage.failure(put).message, "bytes of values");
  assertEquals(stage.outcome(stage.put(7, "small")), "waiting");
  assertMatch(stage.outcome(stage.get(200)), /^not_found/);
});

Deno.test("A value of the greatest value_bytes_max is accepted if it is the only one", () => {
  const settings = { value_bytes_max: VALUE_BYTES_CEILING, segment_bytes: 2 * VALUE_BYTES_CEILING };
  const stage = ReplicaStage.whole({ memberCount: 2, settings });
  stage.disk.isHeld = true;
  const value = "x".repeat(VALUE_BYTES_CEILING);
  assertEquals(stage.outcome(stage.put(1, value)), "waiting");
  assertEquals(stage.outcome(stage.put(2, value)), "overloaded definite");
});

Deno.test("Values that wait for a higher clock ceiling count as bytes in flight", () => {
  const stage = ReplicaStage.whole({ memberCount: 2 });
  stage.tick(3000);
  stage.disk.isHeld = true;
  const value = "x".repeat(MIB);
  const count = REQUEST_BYTES_IN_FLIGHT_MAX / MIB;
  for (let i = 0; i < count; i++) assertEquals(stage.outcome(stage.put(i, value)), "waiting");
  assertEquals(stage.takeSent("write"), [], "all of them wait for the ceiling");
  assertEquals(stage.outcome(stage.put(100, value)), "overloaded definite");
  stage.tick(2000);
  assertEquals(
    stage.outcome(stage.put(101, value)),
    "waiting",
    "earlier puts were refused and no longer count",
  );
});

Deno.test("A replica with a blocked disk refuses peers' writes when too many bytes wait, and accepts them again later", () => {
  const mebibyte = 1024 * 1024;
  const stage = ReplicaStage.whole();
  stage.disk.isHeld = true;
  const value = "x".repeat(mebibyte);
  const write = (round: number): void =>
    stage.deliver("r2", {
      type: "write",
      round,
      cause: "put",
      entries: [{ keyspace: "main", key: round % 256, versions: [{ stamp: round, origin: "r2.e2", value }] }],
    });
  for (let round = 1; round <= 300; round++) write(round);
  const refused = stage.takeSent("refused").map(({ message }) => message);
  assert(refused.length > 10 && refused.length < 60, `${refused.length} of 300 MiB refused`);
  assertEquals(refused[0]!.code, "overloaded");
  assertEquals(stage.outcome(stage.put(7, "x")), "overloaded definite");
  stage.disk.isHeld = false;
  stage.disk.sync();
  write(301);
  assertEquals(stage.takeSent("refused"), []);
});

Deno.test("A peer's value that does not fit into a local segment is refused in every message", () => {
  const stage = ReplicaStage.whole({ settings: { value_bytes_max: 100, segment_bytes: 65_536 } });
  const versions = [{ stamp: 5, origin: "r2.e2", value: "x".repeat(70_000) }];
  for (const cause of ["put", "repair", "hint"] as const) {
    stage.deliver("r2", {
      type: "write",
      round: 1,
      cause,
      entries: [{ keyspace: "main", key: 7, versions }],
    });
  }
  assertEquals(
    stage.takeSent("refused").map(({ message }) => message.code),
    ["too_large", "too_large", "too_large"],
  );
  const get = stage.get(7, "TWO");
  const [read] = stage.takeSent("read");
  for (const id of ["r2", "r3", "r4"]) {
    stage.deliver(id, { type: "answer", round: read!.message.round, versions });
  }
  assertMatch(stage.outcome(get), /^value x+ /);
  assertEquals(stage.values(7), [], "it is returned to the client, but not stored");
});

Deno.test("Level THREE with two copies is refused as malformed", () => {
  const stage = ReplicaStage.whole({ main: { replication: 2 } });
  const { message } = stage.failure(stage.get(7, "THREE"));
  assertEquals(message, 'level THREE needs 3 copies; keyspace "main" has 2');
});

Deno.test("value_bytes_max counts UTF-8 bytes and is inclusive", () => {
  const stage = ReplicaStage.whole({ settings: { value_bytes_max: 8 } });
  for (const value of ["12345678", "éééé", "😀😀", "～～"]) {
    assertMatch(stage.outcome(stage.put(7, value)), /^written/);
  }
  for (const [value, bytes] of [["123456789", 9], ["ééééé", 10], ["😀😀x", 9], ["～～～", 9]] as const) {
    const put = stage.put(7, value);
    assertEquals(stage.outcome(put), "too_large definite");
    assertEquals(stage.failure(put).message, `the value has ${bytes} bytes; value_bytes_max is 8`);
  }
});

Deno.test("The acknowledgement of a new directory stays valid while the coordinator stores that directory's epoch", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { read_repair: "off", anti_entropy: false } });
  const r1 = cluster.stage("r1");
  r1.put(8, "raises the ceiling", "ALL");
  cluster.tick(100);
  // Let r1 hear of the new directory only after it has sent the put, because a busy disk holds later puts back.
  cluster.isCarried = ({ to }) => to !== "r1";
  cluster.crash("r2");
  cluster.start("r2", { epoch: "f2" });
  cluster.carry();
  r1.disk.isHeld = true;
  r1.put(7, "x", "ONE");
  cluster.isCarried = () => true;
  cluster.tick(600);
  assertEquals(cluster.values(7), ["r1=", "r2=x", "r3=x"]);
  const hinted: unknown[] = [];
  cluster.isCarried = ({ message }) => {
    if (message.type === "write" && message.cause === "hint") {
      hinted.push(...message.entries.map(({ key }) => key));
    }
    return true;
  };
  r1.disk.isHeld = false;
  r1.disk.sync();
  cluster.tick(2000);
  assert(!hinted.includes(7), "r2 gets a hint for a write that it has acknowledged");
});

Deno.test("H7: an acknowledgement from a disk that was lost afterwards does not count, and the replica gets a hint", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { read_repair: "off", anti_entropy: false } });
  const r1 = cluster.stage("r1");
  cluster.isCarried = ({ to, message }) => to !== "r3" || message.type !== "write";
  r1.disk.isHeld = true;
  const put = r1.put(7, "x", "TWO");
  cluster.carry();
  assertEquals(cluster.values(7), ["r1=", "r2=x", "r3="]);
  cluster.crash("r2");
  cluster.start("r2", { epoch: "f2" });
  cluster.tick(100);
  r1.disk.isHeld = false;
  r1.disk.sync();
  cluster.tick(100);
  assert(!r1.outcome(put).includes("r2"), r1.outcome(put));
  cluster.isCarried = () => true;
  cluster.tick(5000);
  assertEquals(cluster.values(7), ["r1=x", "r2=x", "r3=x"]);
});
