/** The checks that compare disks notice what they are for. The test plays the processes and their stores. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { ByteString } from "../../../src/base/bytes.ts";
import { keyspacesOf } from "../../../src/placement/keyspace.ts";
import { dataKey, FLOORS_KEY } from "../../../src/placement/store_keys.ts";
import type { Store } from "../../../src/ports.ts";
import type { Event } from "../../../src/replica/core/event.ts";
import { encodeFloors } from "../../../src/replica/feed/floor_record.ts";
import { mergeOf } from "../../../src/replica/merge.ts";
import { encodeCollect } from "../../../src/replica/tombstones/collect_record.ts";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";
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
  assertEquals(disks.broken, ["the acknowledged writes of a moved key are on another disk"]);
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
  const { world } = disks.run;
  disks.store("r2", FLOORS, FLOORS_KEY);
  const watch = new AnswerWatch({
    world,
    disks: world.disks!,
    writer: disks.writer("r2"),
    beliefs: undefined,
  });
  const put = (round: number, stamp: number): void => {
    const entries = [{ keyspace: "main", key: "k", versions: [{ ...VALUE, stamp }] }];
    const event: Event = {
      kind: "messages",
      from: "r1",
      messages: [{ type: "write", round, cause: "put", entries }],
    };
    watch.before(event);
    watch.onEffect({ kind: "send", envelope: { to: ["r1"], message: { type: "written", round } } });
  };
  put(1, 31);
  assertEquals(disks.broken, []);
  put(2, 30);
  assertEquals(disks.broken, ["a put below the stored lowest position is refused"]);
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
