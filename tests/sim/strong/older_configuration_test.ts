/** Old copies of directories, beside strong keyspaces that were created, dropped or purged meanwhile. @module */
import { assert, assertEquals, assertFalse, assertMatch } from "@std/assert";
import { type ByteString, decodeText, encodeText } from "../../../src/base/bytes.ts";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import type { GroupMessage } from "../../../src/messages/group.ts";
import { LINEAGE_KEY, memberRecordKey } from "../../../src/placement/store_keys.ts";
import { restoreAll } from "../../../src/protocol/only_copies.ts";
import { rebuild } from "../../../src/protocol/remedy.ts";
import type { LineageRecord } from "../../../src/replica/directory/lineage.ts";
import type { MemberRecord } from "../../../src/replica/strong/state/raft_store.ts";
import { remediesOf } from "../../../src/view/remedies.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";
import { type ReplicaStage, STAGE_WALL_MS } from "../../harness/replica_stage.ts";

const ALL = ["r1", "r2", "r3"];
const MEMBER_KEY = memberRecordKey("locks");

/** The number of a start that no directory has had. */
const FORGOTTEN_START = 2 ** 50;

/** The cluster file, with this many copies of the strong keyspace `locks`. */
function table(replication: number): ClusterTable {
  const locks = { keys: "text", mode: "strong", replication };
  return {
    cluster: "stage",
    default_keyspace: "main",
    replica: ALL.map((id) => ({ id, address: `stage:${id.slice(1)}` })),
    keyspace: { main: { keys: "text" }, ...(replication > 0 && { locks }) },
    settings: {},
  };
}

class Story extends ChangingCluster {
  put(value: string): void {
    assertMatch(this.ask("r1", { op: "put", keyspace: "locks", key: "a", value }), /^written/);
  }

  get(): string {
    return this.ask("r1", { op: "get", keyspace: "locks", key: "a" });
  }

  purge(): void {
    assertEquals(this.propose({ content: table(0), purge: ["locks"] }), undefined);
    this.end();
  }

  /** Copies a directory, and returns a function that puts the copy back. The peers hear of a later start. */
  copy(id: string): () => void {
    const putBack = this.cluster.stage(id).copyDirectory();
    this.restart([id], { isRestored: false });
    return () => {
      this.cluster.crash(id);
      putBack();
    };
  }

  restart(ids: readonly string[], flags: { readonly isRestored: boolean }): void {
    this.start(ids, flags);
    this.cluster.tick(5000);
  }

  /** Like `restart`, but no time passes. */
  start(ids: readonly string[], flags: { readonly isRestored: boolean }): void {
    for (const id of ids) if (this.cluster.isUp(id)) this.cluster.crash(id);
    for (const id of ids) {
      this.cluster.stage(id).restart(flags);
      this.cluster.start(id);
    }
  }

  /** Loses the messages of Raft to and from a replica. */
  isolate(id: string | undefined): void {
    this.isCarried = ({ from, to, message }) =>
      from !== id && to !== id || !["group", "beat", "beat_ack"].includes(message.type);
  }
}

for (const was of ["not yet created", "dropped", "purged"]) {
  Deno.test(`H32: a copy from a time when a keyspace was ${was} has no vote in it`, () => {
    for (const isRestored of [false, true]) {
      for (const isDroppedAgain of [false, true]) {
        const story = new Story(table(was === "not yet created" ? 0 : 3));
        if (was === "dropped") story.change(table(0));
        if (was === "purged") story.purge();
        const putBack = story.copy("r3");
        story.change(table(3));
        story.put("old");
        story.cluster.tick(1000);
        story.isolate("r2");
        story.cluster.tick(3000);
        story.put("new");
        if (isDroppedAgain) story.change(table(0));
        story.isolate("r1");
        putBack();
        story.restart(["r3"], { isRestored });
        // The flag may still be there at the next start, when the directory has the newest configuration.
        if (isDroppedAgain) story.restart(["r3"], { isRestored });
        if (isDroppedAgain) story.change(table(3));
        story.restart(["r3"], { isRestored: false });
        story.isolate(undefined);
        story.cluster.tick(5000);
        assertMatch(story.get(), /^value new/, JSON.stringify({ isRestored, isDroppedAgain }));
        // Once it has caught up, it votes, also after a restart.
        story.isolate("r2");
        story.restart(["r3"], { isRestored: false });
        story.put("last");
      }
    }
  });
}

Deno.test("A keyspace that was dropped before all directories were restored needs one more --restore", () => {
  const story = new Story(table(3));
  story.put("kept");
  story.change(table(0));
  story.restart(ALL, { isRestored: true });
  story.change(table(3));
  assertMatch(story.get(), /^no_leader/);
  const [remedy] = story.cluster.stage("r1").status().remedies!;
  assertMatch(remedy!.command, /--restore$/);
  story.restart(ALL, { isRestored: true });
  assertMatch(story.get(), /^value kept/);
});

Deno.test("H32: after --restore of copies of three ages, a keyspace that one of them has does not begin empty", () => {
  const story = new Story(table(0));
  const copies = [story.copy("r1")];
  story.change(table(3));
  story.put("paid");
  copies.push(story.copy("r2"));
  story.change(table(1));
  story.cluster.tick(3000);
  copies.push(story.copy("r3"));
  for (const putBack of copies) putBack();
  story.restart(["r3", "r1"], { isRestored: true });
  story.restart(["r2"], { isRestored: true });
  assertMatch(story.get(), /^(value paid|no_leader)/);
});

/** r3 is a copy from before the put of "new", which r2 has missed. The keyspace is dropped, and r3 is down. */
function oldCopyOfDroppedKeyspace(): Story {
  const story = new Story(table(3));
  story.put("old");
  const putBack = story.copy("r3");
  story.isolate("r2");
  story.cluster.tick(3000);
  story.put("new");
  story.change(table(0));
  const { configuration } = story.cluster.stage("r3").disk;
  putBack();
  // As if it had heard of the drop from a peer that knows nothing of its past.
  story.cluster.stage("r3").disk.configuration = configuration;
  return story;
}

/** Creates the keyspace again while r1, which alone has "new", cannot be reached by Raft. */
function readAfterReturn(story: Story): string {
  story.isolate("r1");
  story.change(table(3));
  story.cluster.tick(5000);
  story.isolate(undefined);
  story.cluster.tick(5000);
  return story.get();
}

Deno.test("H32: an old copy that hears of a drop before it hears that it is old has no vote afterwards", () => {
  const story = oldCopyOfDroppedKeyspace();
  story.restart(["r3"], { isRestored: false });
  story.restart(["r3"], { isRestored: false });
  assertMatch(readAfterReturn(story), /^value new/);
});

Deno.test("H32: an old copy has no vote in a keyspace that returns before the exclusion is on disk", () => {
  const story = oldCopyOfDroppedKeyspace();
  const { disk } = story.cluster.stage("r3");
  const apply = disk.apply.bind(disk);
  // Only the write with the alarm finds no room.
  disk.apply = (writes, done) =>
    writes.length > 1 && writes.at(-1)!.key === LINEAGE_KEY
      ? done({ kind: "disk_full" })
      : apply(writes, done);
  story.restart(["r3"], { isRestored: false });
  story.change(table(3));
  assertMatch(story.cluster.stage("r3").status().reason!, /has no vote in locks|older copy/);
  assertFalse(story.cluster.stage("r3").status().groups![0]!.voter);
});

Deno.test("H32: a member that 0.7.0 has noted as old, while its keyspace was dropped, is excluded", () => {
  const story = oldCopyOfDroppedKeyspace();
  const { entries } = story.cluster.stage("r3").disk;
  const sound = entries.get(MEMBER_KEY)!;
  story.restart(["r3"], { isRestored: false });
  story.cluster.crash("r3");
  // 0.7.0 left the member as it was, and named it in the lineage.
  const record: LineageRecord = JSON.parse(decodeText(entries.get(LINEAGE_KEY)!));
  const members = { locks: `${JSON.parse(decodeText(sound)).group} 0 0` };
  entries.set(
    LINEAGE_KEY,
    encodeText(JSON.stringify({ ...record, doubted: { ...record.doubted, members } })),
  );
  entries.set(MEMBER_KEY, sound);
  story.restart(["r3"], { isRestored: false });
  story.restart(["r3"], { isRestored: false });
  assertMatch(readAfterReturn(story), /^value new/);
});

Deno.test("H32: copies from before a restore elect no leader beside a replica that knows of it", () => {
  const story = new Story(table(3));
  story.put("old");
  const [, ...copies] = ALL.map((id) => story.cluster.stage(id).copyDirectory());
  story.restart(ALL, { isRestored: true });
  story.put("new");
  for (const id of ["r2", "r3"]) story.cluster.crash(id);
  story.cluster.tick(3000);
  for (const putBack of copies) putBack();
  story.restart(["r2", "r3"], { isRestored: false });
  assertMatch(story.ask("r2", { op: "get", keyspace: "locks", key: "a" }), /^no_leader/);
  story.restart(ALL, { isRestored: true });
  assertMatch(story.get(), /^value new/);
});

/** `locks` loses its only replica, and begins again, empty. Returns what puts a copy from before back on r3. */
function beginAgain(story: Story): () => void {
  // The old log is longer than the new one will be, and ends in a higher term.
  for (let count = 0; count < 4; count++) story.restart(ALL, { isRestored: false });
  for (let count = 0; count < 20; count++) story.put("old");
  const putBack = story.copy("r3");
  story.change(table(1));
  story.cluster.tick(3000);
  story.cluster.crash("r1");
  story.cluster.start("r1", { epoch: "e1b" });
  story.cluster.tick(5000);
  story.cluster.restart("r1", { acceptLoss: ["locks"] });
  story.cluster.tick(8000);
  story.put("new");
  return putBack;
}

/** The advice of `status` that gives up data. */
function lossyAdvice({ cluster }: Story): string[] {
  return remediesOf(ALL, ALL.map((id) => cluster.stage(id).status()))
    .filter(({ loses }) => loses !== undefined).map(({ text }) => text);
}

Deno.test("A restore does not choose between a keyspace that began again and a copy from before", () => {
  const story = new Story(table(3));
  beginAgain(story)();
  story.restart(["r3"], { isRestored: false });
  story.restart(ALL, { isRestored: true });
  assertMatch(story.get(), /^no_leader/);
  assertMatch(story.cluster.stage("r1").status().reason!, /contradict each other.*another group than .* r3/);
  assertEquals(lossyAdvice(story), []);
  story.cluster.restart("r1", { acceptLoss: ["locks"] });
  story.cluster.tick(10_000);
  assertMatch(story.get(), /^value new/);
  assertEquals(story.cluster.stage("r3").status().groups ?? [], []);
});

Deno.test("The advice gives up a copy from before a keyspace began again, and not the later writes", () => {
  const story = new Story(table(3));
  const putBack = beginAgain(story);
  story.change(table(3));
  story.cluster.tick(3000);
  for (const isRestored of [false, true]) {
    if (isRestored) story.restart(ALL, { isRestored });
    const putBackPresent = story.copy("r3");
    putBack();
    story.restart(["r3"], { isRestored });
    assertMatch(story.get(), /^value new/);
    assertEquals(lossyAdvice(story).filter((text) => text !== rebuild("r3").text), []);
    putBackPresent();
    story.restart(["r3"], { isRestored: false });
  }
});

Deno.test("After a restore and a purge, a keyspace begins by itself, also on replicas that it had left", () => {
  const story = new Story(table(3));
  story.change(table(1));
  story.restart(ALL, { isRestored: true });
  story.purge();
  story.change(table(3));
  story.put("first");
});

Deno.test("If logs contradict each other, and --rebuild would give up a dropped keyspace, the remedy is a restore", () => {
  const file = table(3);
  const story = new Story({ ...file, keyspace: { ...file.keyspace as object, drafts: { keys: "text" } } });
  story.ask("r1", { op: "put", keyspace: "drafts", key: "a", value: "kept", level: "ALL" });
  story.change(file);
  story.put("old");
  const putBack = story.cluster.stage("r3").copyDirectory();
  story.cluster.crash("r2");
  story.cluster.tick(3000);
  for (const value of ["new", "newer"]) story.put(value);
  story.cluster.tick(2000);
  // Nobody can tell r3 that it is old, so it elects a leader with r2.
  for (const id of ["r1", "r3"]) story.cluster.crash(id);
  putBack();
  story.restart(["r2", "r3"], { isRestored: false });
  assertMatch(story.ask("r2", { op: "put", keyspace: "locks", key: "a", value: "forked" }), /^written/);
  story.cluster.start("r1");
  const r1 = story.cluster.stage("r1");
  story.until(() => r1.status().warnings?.some(({ kind }) => kind === "log_contradicted") === true);
  assertEquals(r1.status().remedies, [restoreAll(ALL)]);
});

/** Puts a value, and returns the last append that the leader has sent. */
function appendOfPut(story: Story): { from: string; to: string; message: GroupMessage } {
  let append: { from: string; to: string; message: GroupMessage } | undefined;
  story.isCarried = ({ from, to, message }) => {
    if (message.type === "group" && message.body.kind === "append") append = { from, to, message };
    return true;
  };
  story.put("new");
  return append!;
}

Deno.test("A copy that comes late for a restore is kept if the restored group is another one", () => {
  const story = new Story(table(3));
  const { from, to, message } = appendOfPut(story);
  const late = story.cluster.stage(to);
  const [before] = late.status().groups!;
  // The term and the index of a base prove nothing.
  const bases = [{ generation: 0, term: 99, index: 999 }];
  late.deliver(from, { ...message, group: "other", generation: 1, bases });
  late.tick();
  const { groups, reason } = late.status();
  assertEquals(groups!.map(({ group, last }) => ({ group, last })), [{
    group: before!.group,
    last: before!.last,
  }]);
  assertMatch(reason!, /restored without the copy of r., which belongs to another group/);
});

function stored<T>({ disk }: ReplicaStage, key: ByteString): T {
  return JSON.parse(decodeText(disk.entries.get(key)!));
}

/** Lets `peer` tell a replica of a start that its directory has forgotten. */
function raiseAlarm(stage: ReplicaStage, peer: ReplicaStage): void {
  stage.deliver(peer.id, {
    type: "heartbeat_ack",
    epoch: peer.epoch,
    known_epochs: [stage.epoch],
    wall_ms: STAGE_WALL_MS + stage.nowMs,
    recovering: false,
    known_start: { epoch: stage.epoch, number: FORGOTTEN_START, token: 1, ceiling: 0 },
  });
  stage.tick();
}

/** A follower that is about to hear of a later generation, and that its directory has gone back. */
class Superseded {
  readonly stage: ReplicaStage;
  readonly #leader: ReplicaStage;
  readonly #message: GroupMessage;

  constructor() {
    const story = new Story(table(3));
    const { from, to, message } = appendOfPut(story);
    this.stage = story.cluster.stage(to);
    this.#leader = story.cluster.stage(from);
    this.#message = message;
  }

  /** The first entry of a new term, which replaces that of an earlier call. */
  hearTerm(term: number): void {
    const { body, from: leader } = this.#message;
    assert(body.kind === "append");
    const previous_index = body.previous_index + body.entries.length;
    const append = { ...body, term, previous_index, previous_term: body.term, entries: [{ term, leader }] };
    this.stage.deliver(this.#leader.id, { ...this.#message, body: append });
  }

  hearGeneration(): void {
    this.stage.deliver(this.#leader.id, { ...this.#message, generation: 1 });
  }

  hearAlarm(): void {
    raiseAlarm(this.stage, this.#leader);
  }

  /** Calls `action` while the disk has no room. */
  withFullDisk(action: () => void): void {
    this.stage.disk.roomBytes = 20;
    action();
    this.stage.disk.roomBytes = Infinity;
  }

  /** Syncs the batches one by one. A crash may come after any of them. */
  assertAlarmComesWithExclusion(): void {
    const { stage, stage: { disk } } = this;
    const isAlarmStored = (): boolean => Boolean(stored<LineageRecord>(stage, LINEAGE_KEY).wentBack);
    for (let count = 0; count < 10; count++) {
      const { isDamaged } = stored<MemberRecord>(stage, MEMBER_KEY);
      assert(isDamaged || !isAlarmStored(), `after ${count} batches the stored member has its vote`);
      disk.sync(1);
      stage.tick(50);
    }
    assert(isAlarmStored());
  }
}

/** What happens on a slow disk. The record of the next member is its first write in the later generation. */
const ALARMS: Record<string, (member: Superseded) => void> = {
  "waits behind another save": (member) => {
    member.hearTerm(9);
    member.hearGeneration();
    member.hearAlarm();
  },
  "waits behind saves that take several commits": (member) => {
    for (const term of [9, 10, 11]) member.hearTerm(term);
    member.hearGeneration();
    member.hearAlarm();
  },
  "is being stored": (member) => {
    member.hearGeneration();
    member.hearAlarm();
  },
  "was refused, and is repeated later": (member) => {
    member.hearGeneration();
    member.withFullDisk(() => member.stage.disk.sync());
    member.hearAlarm();
  },
  "is about to be refused": (member) => {
    member.hearGeneration();
    member.hearAlarm();
    member.withFullDisk(() => member.stage.disk.sync(1));
  },
};

for (const [name, happen] of Object.entries(ALARMS)) {
  Deno.test(`H32: an alarm excludes the stored member while the record of the next one ${name}`, () => {
    const member = new Superseded();
    member.stage.disk.isHeld = true;
    happen(member);
    member.assertAlarmComesWithExclusion();
  });
}

/** Runs until r1 gives its disk the record of a new generation. From then on the disk is held. */
function holdAtRecovery(story: Story): ReplicaStage {
  const stage = story.cluster.stage("r1");
  const { disk } = stage;
  const apply = disk.apply.bind(disk);
  disk.apply = (writes, done) => {
    const member = writes.find(({ key }) => key === MEMBER_KEY);
    if (member !== undefined && decodeText(member.value).includes('"generation"')) disk.isHeld = true;
    return apply(writes, done);
  };
  story.until(() => disk.isHeld);
  disk.apply = apply;
  return stage;
}

/** Lets r1 hear an alarm, and syncs its batches one by one until that alarm is stored. */
function storeAlarm({ cluster }: Story): void {
  const stage = cluster.stage("r1");
  raiseAlarm(stage, cluster.stage("r2"));
  for (let count = 0; (stored<LineageRecord>(stage, LINEAGE_KEY).wentBack ?? 0) < FORGOTTEN_START; count++) {
    assert(count < 100, "the alarm is never stored");
    stage.disk.sync(1);
  }
}

/** A cluster that has the value "kept". */
function storyWithValue(): Story {
  const story = new Story(table(3));
  story.put("kept");
  story.cluster.tick(1500);
  return story;
}

Deno.test("H32: a copy that --accept-loss has chosen keeps its vote if an alarm and a crash come during the recovery", () => {
  const story = storyWithValue();
  for (const id of ALL) story.cluster.crash(id);
  story.cluster.restart("r1", { acceptLoss: ["locks"] });
  const { disk } = holdAtRecovery(story);
  storeAlarm(story);
  story.cluster.crash("r1");
  disk.isHeld = false;
  story.restart(["r1"], { isRestored: false });
  assertMatch(story.get(), /^value kept/);
});

Deno.test("H32: a restore that an alarm and a crash have interrupted does not make a later one delete a newer copy", () => {
  const story = storyWithValue();
  const copies = ALL.map((id) => story.cluster.stage(id).copyDirectory());
  story.put("newer");
  story.cluster.tick(1000);
  const putBackNewer = story.cluster.stage("r3").copyDirectory();
  for (const id of ALL) story.cluster.crash(id);
  for (const putBack of copies) putBack();
  story.start(ALL, { isRestored: true });
  const { disk } = holdAtRecovery(story);
  storeAlarm(story);
  for (const id of ALL) story.cluster.crash(id);
  disk.isHeld = false;
  putBackNewer();
  story.restart(ALL, { isRestored: true });
  assertMatch(ALL.map((id) => story.cluster.stage(id).status().reason).join(), /may lack writes of r3/);
});

Deno.test("H32: a copy that an earlier restore went on without warns of the loss of every write that it lacks", () => {
  const story = storyWithValue();
  const copies = ALL.map((id) => story.cluster.stage(id).copyDirectory());
  story.put("given up");
  story.cluster.tick(1000);
  const putBackLonger = story.cluster.stage("r3").copyDirectory();
  for (const id of ALL) story.cluster.crash(id);
  for (const putBack of copies) putBack();
  story.restart(ALL, { isRestored: true });
  story.put("between the restores");
  for (const id of ALL) story.cluster.crash(id);
  putBackLonger();
  story.restart(ALL, { isRestored: true });
  assertMatch(story.get(), /^no_leader/);
  const { reason = "" } = story.cluster.stage("r1").status();
  assertMatch(reason, /may lack writes of r3.*lose every write that this copy lacks/);
});

/**
 * Makes two histories with the same terms. r1's copy has the put of "newer". r2 and r3 run from copies that are older
 * by one election, without `--restore`, and get `values`. All replicas are down afterwards.
 */
function twoHistories(values: readonly string[]): Story {
  const story = storyWithValue();
  const { cluster } = story;
  const term = (): number => cluster.stage("r2").status().groups![0]!.term;
  const copies = ["r2", "r3"].map((id) => cluster.stage(id).copyDirectory());
  story.restart(ALL, { isRestored: false });
  story.put("newer");
  cluster.tick(1500);
  const newerTerm = term();
  for (const id of ALL) cluster.crash(id);
  for (const putBack of copies) putBack();
  story.restart(["r2", "r3"], { isRestored: false });
  for (const value of values) {
    assertMatch(story.ask("r2", { op: "put", keyspace: "locks", key: "b", value }), /^written/);
  }
  cluster.tick(1500);
  assertEquals(term(), newerTerm, "both histories must end in the same term");
  for (const id of ["r2", "r3"]) cluster.crash(id);
  return story;
}

for (const values of [["one"], ["one", "two", "three"]]) {
  Deno.test(`H32: a restore asks if old copies have used the newest copy's term for ${values.length} other puts`, () => {
    const story = twoHistories(values);
    story.restart(ALL, { isRestored: true });
    assertMatch(story.get(), /^no_leader/);
    assertMatch(ALL.map((id) => story.cluster.stage(id).status().reason).join(), /contradict each other/);
    story.cluster.restart("r1", { acceptLoss: ["locks"] });
    story.cluster.tick(8000);
    assertMatch(story.get(), /^value newer/);
  });
}

Deno.test("H32: a second restore asks if the first went on from another write with the same term and index", () => {
  const story = twoHistories(["one", "two"]);
  const { cluster } = story;
  const putBackNewer = cluster.stage("r1").copyDirectory();
  cluster.stage("r1").disk.entries.clear();
  story.restart(ALL, { isRestored: true });
  assertMatch(story.get(), /^value kept/);
  for (const id of ALL) cluster.crash(id);
  putBackNewer();
  story.restart(ALL, { isRestored: true });
  assertMatch(ALL.map((id) => cluster.stage(id).status().reason).join(), /may lack writes of r1/);
});

Deno.test("H32: a restore ends although an alarm comes during its write, which the disk refuses", () => {
  const story = storyWithValue();
  story.start(ALL, { isRestored: true });
  const stage = holdAtRecovery(story);
  raiseAlarm(stage, story.cluster.stage("r2"));
  stage.disk.roomBytes = 20;
  stage.disk.sync(1);
  stage.disk.roomBytes = Infinity;
  stage.disk.isHeld = false;
  stage.disk.sync();
  story.cluster.tick(5000);
  assertMatch(story.get(), /^value kept/);
});

/** Starts with `--restore` while the disks of `full` have no room. */
const ON_FULL_DISKS: Record<string, { full: string[]; start: (story: Story) => void }> = {
  "the chosen copy": {
    full: ["r1"],
    start: (story) => story.start(ALL, { isRestored: true }),
  },
  "the copies that rejoin": {
    full: ["r2", "r3"],
    start: (story) => story.start(ALL, { isRestored: true }),
  },
  "a copy that has --accept-loss too": {
    full: ["r1"],
    start: ({ cluster }) => {
      for (const id of ALL) cluster.crash(id);
      cluster.restart("r1", { isRestored: true, acceptLoss: ["locks"] });
    },
  },
};

for (const [name, { full, start }] of Object.entries(ON_FULL_DISKS)) {
  Deno.test(`H32: a restore that begins without room for ${name} ends when there is room`, () => {
    // The refused writes are repeated at different intervals, so either may be the first to find room.
    for (const fullMs of [6000, 6150, 6300]) {
      const story = storyWithValue();
      const disks = full.map((id) => story.cluster.stage(id).disk);
      for (const disk of disks) disk.roomBytes = 20;
      start(story);
      story.cluster.tick(fullMs);
      for (const disk of disks) disk.roomBytes = Infinity;
      story.cluster.tick(5000);
      assertMatch(story.get(), /^value kept/, `full for ${fullMs} ms`);
    }
  });
}

Deno.test("H32: a keyspace that --restore and --accept-loss begin again on a full disk gets a leader when there is room", () => {
  for (const fullMs of [6000, 6150, 6300]) {
    const story = new Story(table(0));
    const putBack = story.copy("r1");
    story.change(table(1));
    story.put("lost");
    putBack();
    story.restart(["r1"], { isRestored: false });
    const { cluster } = story;
    cluster.crash("r1");
    cluster.stage("r1").disk.roomBytes = 20;
    cluster.restart("r1", { isRestored: true, acceptLoss: ["locks"] });
    cluster.tick(fullMs);
    cluster.stage("r1").disk.roomBytes = Infinity;
    cluster.tick(5000);
    assertMatch(story.get(), /^not_found/, `full for ${fullMs} ms`);
  }
});
