/** The checks that compare disks notice what they are for. The test plays the processes and their stores. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { ok } from "../../../src/base/failure.ts";
import type { ByteString } from "../../../src/base/bytes.ts";
import { keyspacesOf } from "../../../src/placement/keyspace.ts";
import { dataKey, FLOORS_KEY } from "../../../src/placement/store_keys.ts";
import type { Store } from "../../../src/ports.ts";
import type { Message } from "../../../src/messages/envelope.ts";
import type { Heartbeat } from "../../../src/messages/heartbeat.ts";
import type { Receipt } from "../../../src/protocol/reply.ts";
import type { Effect, Event } from "../../../src/replica/core/event.ts";
import { encodeFloors } from "../../../src/replica/feed/floor_record.ts";
import { mergeOf } from "../../../src/replica/merge.ts";
import { encodeCollect } from "../../../src/replica/tombstones/collect_record.ts";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";
import { CountWatch } from "../../../src/sim/world/count_watch.ts";
import { AnswerWatch } from "../../../src/sim/world/answer_watch.ts";
import { nameOf } from "../../../src/sim/world/disk_copy.ts";
import type { Writer } from "../../../src/sim/world/disk_watch.ts";
import { encodeRecord } from "../../../src/versions/record.ts";
import type { Version } from "../../../src/versions/version.ts";

const KEY = dataKey("main", "k" as ByteString);
const VALUE: Version = { origin: "r1.a", stamp: 10, value: "v" };
const TOMBSTONE: Version = { origin: "r1.a", stamp: 20 };
const DROP = new Uint8Array([3]);
const FLOORS = encodeFloors({
  lowestPosition: 30,
  keyspaces: { main: { keptFloor: 30, highestKeptFloor: 30, holding: "" } },
});

/** Three replicas that all hold the keyspace `main`. */
class Disks {
  readonly run: SimRun;

  constructor({ siblings = false } = {}) {
    const cluster = { replicas: 3, keyspace: { main: { keys: "text", replication: 3, siblings } } };
    const scenario = parseScenario({ name: "disks", seed: 7, cluster });
    assert(scenario.ok);
    this.run = new SimRun(scenario.value, { checksDisks: true });
  }

  /** The broken invariants so far. */
  get broken(): string[] {
    return this.run.world.complaints.map(({ sentence }) => sentence.split(":")[0]!);
  }

  writer(id: string): Writer {
    const { config, world } = this.run;
    return { id, config, disk: world.disks!.diskOf(id), startStep: world.stepCount, isReady: () => true };
  }

  /** Makes a version an acknowledged write of r1. */
  write(version: Version): Uint8Array {
    const { config, world } = this.run;
    world.disks!.writes.set(nameOf(version), {
      storeKey: KEY,
      version,
      keyspace: keyspacesOf(config).get("main")!,
      number: config.agreement?.number ?? 0,
      coordinatorDisk: world.disks!.diskOf("r1"),
      storedBy: [],
      isAcknowledged: true,
    });
    return encodeRecord([version]);
  }

  store(id: string, value: Uint8Array, key = KEY): void {
    const writer = this.writer(id);
    const old = writer.disk.records.get(key);
    const change = { old, new: mergeOf(writer.config)(key, old, value) };
    this.run.world.disks!.onStored(writer, { key, value }, change);
  }

  removeTombstone(id: string): void {
    this.store(id, FLOORS, FLOORS_KEY);
    this.store(id, encodeRecord([TOMBSTONE]));
    this.store(id, encodeCollect(30));
  }

  /** The options of the watches of one process. */
  watched(id: string): ConstructorParameters<typeof AnswerWatch>[0] {
    const { world } = this.run;
    return { world, disks: world.disks!, writer: this.writer(id), beliefs: { requestsOfBatch: () => [] } };
  }
}

function arrival(from: string, message: Message): Event {
  return { kind: "messages", from, messages: [message] };
}

function sending(to: string, message: Message): Effect {
  return { kind: "send", envelope: { to: [to], message } };
}

function answer(receipt: Partial<Receipt>): Effect {
  const whole = { coordinator: "r1", keyspace: "main", level: "ONE", ...receipt } as Receipt;
  return { kind: "reply", id: 1, result: ok({ kind: "written", receipt: whole }) };
}

Deno.test("a tombstone that goes while another disk has the deleted value fails the run", () => {
  const disks = new Disks();
  disks.store("r2", disks.write(VALUE));
  disks.removeTombstone("r1");
  assertEquals(disks.broken, ["a removed tombstone leaves no older value"]);
  assertMatch(disks.run.world.complaints[0]!.sentence, /r2 still has .*replica r1, step 0 .*seed 7/);
});

Deno.test("a deleted value that is stored after its tombstone went fails the run", () => {
  const disks = new Disks();
  disks.removeTombstone("r1");
  assertEquals(disks.broken, []);
  disks.store("r2", disks.write(VALUE));
  assertEquals(disks.broken, ["no value returns after its tombstone was removed"]);
});

Deno.test("deleting the last copy of a moved key fails the run, and deleting another copy does not", () => {
  const disks = new Disks();
  const record = disks.write(VALUE);
  for (const id of ["r1", "r2"]) disks.store(id, record);
  disks.store("r1", DROP);
  assertEquals(disks.broken, []);
  disks.store("r2", DROP);
  assertEquals(disks.broken, ["the acknowledged writes of a moved key are on its new replicas"]);
});

Deno.test("a sibling that is stored without an earlier one of its origin fails the run", () => {
  const disks = new Disks({ siblings: true });
  const later = disks.write({ ...VALUE, stamp: 11 });
  disks.store("r1", disks.write(VALUE));
  disks.store("r1", later);
  assertEquals(disks.broken, []);
  disks.store("r2", later);
  assertEquals(disks.broken, ["a sibling comes with the earlier ones of its origin"]);
});

Deno.test("acknowledging a put below the stored lowest position fails the run", () => {
  const disks = new Disks();
  disks.store("r2", FLOORS, FLOORS_KEY);
  const watch = new AnswerWatch(disks.watched("r2"));
  const put = (round: number, stamp: number): void => {
    const entries = [{ keyspace: "main", key: "k", versions: [{ ...VALUE, stamp }] }];
    watch.before(arrival("r1", { type: "write", round, cause: "put", entries }));
    watch.onEffect(sending("r1", { type: "written", round }));
  };
  put(1, 31);
  assertEquals(disks.broken, []);
  put(2, 30);
  assertEquals(disks.broken, ["a put below the stored lowest position is refused"]);
});

Deno.test("storing a hint below the stored floor fails the run", () => {
  const disks = new Disks();
  disks.store("r2", FLOORS, FLOORS_KEY);
  const watch = new AnswerWatch(disks.watched("r2"));
  const hint = (stamp: number): void => {
    const versions = [{ ...VALUE, stamp }];
    const entries = [{ keyspace: "main", key: "k", versions }];
    watch.before(arrival("r1", { type: "write", round: 1, cause: "hint", entries }));
    watch.onEffect({ kind: "store", ticket: 1, writes: [{ key: KEY, value: encodeRecord(versions) }] });
  };
  hint(31);
  disks.store("r2", encodeRecord([{ ...VALUE, stamp: 29 }]));
  hint(29);
  assertEquals(disks.broken, []);
  hint(30);
  assertEquals(disks.broken, ["a hint or repair below the stored floor is not stored"]);
});

Deno.test("a pass that closes gaps beyond the peer's lowest position fails the run", () => {
  const disks = new Disks();
  for (const id of ["r1", "r2"]) disks.store(id, FLOORS, FLOORS_KEY);
  const watch = new AnswerWatch(disks.watched("r1"));
  const passed = { type: "passed", round: 1, differing: 0, agreed: true, took_ms: 1, until: 30 } as const;
  watch.onEffect(sending("r2", passed));
  assertEquals(disks.broken, []);
  watch.onEffect(sending("r3", passed));
  assertEquals(disks.broken, ["a pass closes gaps only up to both lowest positions"]);
});

Deno.test("an acknowledged write fails the run if it is stamped below its coordinator's, or lacks its level", () => {
  const brokenAfter = (syncedStamp: number, level: Receipt["level"]): string[] => {
    const disks = new Disks();
    disks.store("r1", encodeRecord([{ ...VALUE, origin: "r2.a", stamp: syncedStamp }]));
    const watch = new AnswerWatch(disks.watched("r1"));
    watch.before({ kind: "request", id: 1, request: { op: "put", key: "k", value: "v" } });
    disks.store("r1", disks.write(VALUE));
    watch.onEffect(answer({ level, acked: ["r1"], version: { ...VALUE, wall_ms: 0 } }));
    return disks.broken;
  };
  assertEquals(brokenAfter(9, "ONE"), []);
  assertEquals(brokenAfter(11, "ONE"), ["a write is stamped above all that its coordinator has synced"]);
  assertEquals(brokenAfter(9, "TWO"), ["a write reaches its level among the current and the next replicas"]);
});

Deno.test("counting the answer of a recovering replica fails the run", () => {
  const disks = new Disks();
  const watch = new CountWatch(disks.watched("r1"));
  const get = (peer: string, fields: { recovering?: true }): void => {
    watch.before({ kind: "request", id: 1, request: { op: "get", key: "k" } });
    watch.before(arrival(peer, { type: "answer", round: 1, versions: [], ...fields }));
    watch.onEffect(answer({ acked: ["r1", peer] }));
  };
  get("r2", {});
  assertEquals(disks.broken, []);
  get("r3", { recovering: true });
  assertEquals(disks.broken, ["a request counts only answers that count"]);
});

Deno.test("a new directory that counts without a write of the lost one fails the run", () => {
  const disks = new Disks();
  const claim = (id: string): void => {
    const heartbeat: Heartbeat = {
      type: "heartbeat",
      epoch: "a",
      known_epochs: [],
      wall_ms: 0,
      recovering: false,
    };
    new CountWatch(disks.watched(id)).onEffect(sending("r1", heartbeat));
  };
  const record = disks.write(VALUE);
  for (const id of ["r1", "r2", "r3"]) disks.store(id, record);
  for (const id of ["r2", "r3"]) {
    claim(id);
    disks.run.world.disks!.onLoss(id, "wipe");
  }
  disks.store("r2", record);
  claim("r2");
  assertEquals(disks.broken, []);
  claim("r3");
  assertEquals(disks.broken, ["a new directory counts only with the writes of the lost one"]);
});

Deno.test("a start that finds a wrong index entry fails the run", async () => {
  const disks = new Disks();
  const { replicas: [replica], world } = disks.run;
  replica!.start();
  await world.runUntil(1000);
  const engine = replica!.engine as unknown as Store;
  engine.apply([{ key: "emain\0wrong" as ByteString, value: new Uint8Array([1]) }], () => {});
  engine.flush();
  await world.runUntil(2000);
  assertEquals(disks.broken, []);
  replica!.restart({});
  await world.runUntil(3000);
  assertEquals(disks.broken, ["leaves and indexes match the records"]);
});
