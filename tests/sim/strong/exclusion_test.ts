/**
 * Plays each state of a member with each cause of its exclusion, while the disk refuses any of the next writes. What the
 * disk has after each write is what a crash at that point would leave, so the rules are checked there (HAZARD H32).
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { type ByteString, decodeText } from "../../../src/base/bytes.ts";
import { type GroupBody, type GroupMessage, signOfLife } from "../../../src/messages/group.ts";
import { LINEAGE_KEY, memberRecordKey } from "../../../src/placement/store_keys.ts";
import type { GroupStatus } from "../../../src/protocol/status.ts";
import { decodeMember, type MemberRecord } from "../../../src/replica/strong/state/raft_store.ts";
import { WENT_BACK } from "../../harness/member_stage.ts";
import { ReplicaStage, STAGE_WALL_MS, type StartFlags } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const OPTIONS = { memberCount: 3, main: { mode: "strong", keys: "text" } };
const MEMBER_KEY = memberRecordKey("main");
const ACCEPT_LOSS = { acceptLoss: ["main"] };

/** Any subset of so many writes of the member or the alarm is refused. */
const REFUSABLE_COUNT = 3;

let directory: ReadonlyMap<ByteString, Uint8Array> | undefined;

function voterDirectory(): ReadonlyMap<ByteString, Uint8Array> {
  const cluster = new StagedCluster(OPTIONS);
  cluster.tick(1000);
  cluster.stage("r1").put("a", "1", "LINEARIZABLE");
  cluster.tick(2000);
  return cluster.stage("r1").disk.entries;
}

/** r1, whose peers the test plays. */
class Scene {
  readonly stage = new ReplicaStage({ ...OPTIONS, id: "r1", epoch: "e1" });
  /** For each batch that waits for the disk: whether it has the member or the alarm. */
  readonly #waiting: boolean[] = [];
  readonly #flags: StartFlags;
  #hasRecovered = false;

  constructor(flags: StartFlags = {}) {
    const { stage, stage: { disk } } = this;
    this.#flags = flags;
    for (const [key, value] of directory ??= voterDirectory()) disk.entries.set(key, value);
    this.#start(flags);
    const apply = disk.apply.bind(disk);
    disk.apply = (writes, done) => {
      this.#waiting.push(writes.some(({ key }) => key === MEMBER_KEY || key === LINEAGE_KEY));
      apply(writes, done);
    };
    stage.disk.isHeld = true;
  }

  get group(): GroupStatus {
    return this.stage.status().groups![0]!;
  }

  get #stored(): MemberRecord {
    return decodeMember(this.stage.disk.entries.get(MEMBER_KEY)!);
  }

  /** Whether the stored member is the first one, with its vote. */
  get #keepsVote(): boolean {
    const { isDamaged, generation, replacementCount } = this.#stored;
    return !isDamaged && !generation && !replacementCount;
  }

  send(peer: "r2" | "r3", body: GroupBody, more: Partial<GroupMessage> = {}): void {
    const names = { from: `${peer}.e${peer[1]}`, to: [`r1.${this.stage.epoch}`] };
    this.stage.deliver(peer, {
      type: "group",
      keyspace: "main",
      group: this.group.group!,
      ...names,
      body,
      ...more,
    });
  }

  /** Lets the disk take or refuse the oldest batch. */
  write({ isRefused } = { isRefused: false }): this {
    this.#waiting.shift();
    this.stage.disk.roomBytes = isRefused ? -1 : Infinity;
    this.stage.disk.sync(1);
    return this;
  }

  writeAll(): this {
    while (this.#waiting.length > 0) this.write();
    return this;
  }

  /** Runs until the forced recovery waits for the disk. */
  untilRecovering(): this {
    while (!this.#waiting.some(Boolean)) this.writeAll().stage.tick(10);
    return this;
  }

  elected(): this {
    while (this.group.role !== "leader") {
      this.writeAll().stage.tick(50);
      for (const { message: { body } } of this.stage.takeSent("group")) {
        if (body.kind === "request_vote") {
          this.send("r2", { kind: "vote", term: body.term, granted: true, pre: body.pre });
        }
      }
    }
    return this.writeAll();
  }

  /** Refuses the writes whose bits are set in `refused`, and ends with a restart. */
  play(refused: number, { isExcluded }: { readonly isExcluded: boolean }): void {
    for (let ms = 0; ms < 6000; ms += 20) {
      this.#checkCrashPoint();
      for (let count = this.#waiting.length; count > 0; count--) {
        const isRefused = this.#waiting[0]! && refused % 2 === 1;
        if (this.#waiting[0]) refused >>= 1;
        this.write({ isRefused });
        this.#checkCrashPoint();
      }
      this.stage.tick(20);
    }
    assert(!isExcluded || !this.#keepsVote, "the exclusion has never reached the disk");
    this.#start({});
    if (isExcluded) assertEquals(this.group.voter, this.#hasRecovered, "the vote after a restart");
  }

  #checkCrashPoint(): void {
    const { generation, isDamaged } = this.#stored;
    const hasAlarm = decodeText(this.stage.disk.entries.get(LINEAGE_KEY)!).includes("wentBack");
    assert(!hasAlarm || !this.#keepsVote, "the alarm is stored without the exclusion");
    if (this.#flags !== ACCEPT_LOSS) return;
    const isRecovered = generation !== undefined && !isDamaged;
    assert(isRecovered || !this.#hasRecovered, "an exclusion has undone the recovery");
    this.#hasRecovered = isRecovered;
    const isNeedless = this.stage.said.some((line) => line.includes("changes nothing"));
    assert(
      isRecovered || isNeedless || this.stage.pendingFlags.acceptLoss!.length > 0,
      "a restart would drop --accept-loss",
    );
  }

  #start(flags: StartFlags): void {
    const { stage } = this;
    stage.restart(flags);
    stage.tick();
    for (const peer of stage.peers()) stage.meet(peer);
    stage.tick();
  }
}

const STATES: Record<string, () => Scene> = {
  follower: () => new Scene(),
  leader: () => new Scene().elected(),
  listening: () => new Scene(ACCEPT_LOSS),
  comparing: () => new Scene({ isRestored: true }),
  chosen: () => new Scene(ACCEPT_LOSS).untilRecovering().write({ isRefused: true }),
  recovering: () => new Scene(ACCEPT_LOSS).untilRecovering(),
  rejoining: () => {
    const scene = new Scene();
    scene.send("r2", signOfLife({ term: 50 }), { to: ["r1.e10001"] });
    return scene;
  },
};

const ANSWER = { kind: "appended", term: 0, match: 0, round: 0 } as const;

/** Each cause must exclude the member in the states `excludes`. In the others, the member may ignore it. */
const CAUSES: Record<string, { readonly excludes: readonly string[]; strike(scene: Scene): void }> = {
  "an alarm": {
    excludes: Object.keys(STATES),
    strike: ({ stage }) =>
      stage.deliver("r2", {
        type: "heartbeat_ack",
        epoch: "e2",
        known_epochs: [stage.epoch],
        wall_ms: STAGE_WALL_MS + stage.nowMs,
        recovering: false,
        ...WENT_BACK,
      }),
  },
  "a lost entry": {
    excludes: ["follower", "leader", "listening"],
    strike: (scene) => {
      const term = scene.group.term + (scene.group.role === "leader" ? 1 : 0);
      scene.send("r2", { ...signOfLife({ term }), previous_index: 99, previous_term: term, known: true });
    },
  },
  "a wrong hash": {
    excludes: ["leader"],
    strike: (scene) => {
      const { term, applied: index } = scene.group;
      for (const peer of ["r2", "r3"] as const) {
        scene.send(peer, { ...ANSWER, term }, { copy: { index, hash: 1 } });
      }
    },
  },
  "a later generation": {
    excludes: ["follower", "leader", "listening"],
    strike: (scene) => scene.send("r2", ANSWER, { generation: 5 }),
  },
  "a missed restore": {
    excludes: ["follower", "leader", "listening"],
    strike: (scene) =>
      scene.send("r2", signOfLife({ term: 50 }), {
        generation: 5,
        bases: [{ generation: 0, term: 0, index: 1 }],
      }),
  },
};

for (const [state, prepare] of Object.entries(STATES)) {
  for (const [cause, { excludes, strike }] of Object.entries(CAUSES)) {
    Deno.test(`H32: whichever writes the disk refuses, a member that is ${state} handles ${cause}`, () => {
      for (let refused = 0; refused < 2 ** REFUSABLE_COUNT; refused++) {
        const scene = prepare();
        strike(scene);
        scene.play(refused, { isExcluded: excludes.includes(state) || state === "comparing" });
      }
    });
  }
}
