/**
 * Tests one strong keyspace with random faults from a seed. Messages are delayed, lost or duplicated. Disks
 * are full or slow. Replicas crash, are isolated, or lose their data directories. Clients check each reply.
 * Faults are much more frequent than in a simulated cluster.
 * @module
 */
import { Random } from "../../src/base/random.ts";
import { isDefinite } from "../../src/protocol/failure.ts";
import type { GroupStatus } from "../../src/protocol/status.ts";
import type { Request } from "../../src/protocol/request.ts";
import type { Message } from "../../src/messages/envelope.ts";
import { deepCopy } from "./deep_copy.ts";
import { ReplicaStage } from "./replica_stage.ts";

const STEP_MS = 10;
const KEY_COUNT = 12;
const ACT_COUNT = 40;
/** Keys that are always incremented together. */
const COUNTERS = ["counter 0", "counter 1"];
/** Values with this key prefix expire. */
const SHORT = "short";
/** The time within which each request must be answered. */
const ANSWER_MS = 6000;
const SETTINGS = { value_bytes_max: 1024, segment_bytes: 65_536 };

/**
 * A key with one writer, which writes 1, 2, 3 and so on. The writer stops when the outcome of a write is
 * unknown.
 */
interface Key {
  readonly name: string;
  tried: number;
  acked: number;
  isBusy: boolean;
  /** The value of a write with an unknown outcome. */
  open: number | undefined;
  readonly refused: Set<number>;
}

/** A transaction that increments all of `COUNTERS`. */
interface Counted {
  readonly id: string;
  readonly life: number;
  readonly number: number;
}

interface Asked {
  readonly id: string;
  readonly life: number;
  readonly number: number;
  readonly atMs: number;
  readonly key: Key;
  /** The value of a put; undefined for a get. */
  readonly value: number | undefined;
  /** The last acknowledged value when the request was sent. */
  readonly ackedBefore: number;
}

interface Carried {
  readonly from: string;
  readonly to: string;
  readonly message: Message;
  readonly atMs: number;
  /**
   * The restarts of both replicas when the message was sent. If one has restarted since, the message is lost.
   */
  readonly lives: number;
}

/** One run, which a seed determines. */
export class StrongPlay {
  /** The violations that the clients found, as text. */
  readonly complaints: string[] = [];
  okCount = 0;
  readonly #random: Random;
  readonly #ids: readonly string[];
  readonly #stages = new Map<string, ReplicaStage>();
  readonly #lives = new Map<string, number>();
  readonly #down = new Set<string>();
  readonly #cutOff = new Set<string>();
  readonly #keys: Key[] = [];
  #asked: Asked[] = [];
  #counted: Counted[] = [];
  /** The numbers of transactions that have happened, and that may have happened. */
  #countMin = 0;
  #countMax = 0;
  #carried: Carried[] = [];
  #nowMs = 0;
  #lossPerMille = 0;
  #delayMsMax = 10;
  #wipeCount = 0;

  constructor(seed: number) {
    this.#random = new Random(seed);
    const count = this.#random.pick([3, 3, 5]);
    this.#ids = Array.from({ length: count }, (_, index) => `r${index + 1}`);
    for (const [index, id] of this.#ids.entries()) this.#furnish(id, `e${index + 1}`);
    for (let index = 0; index < KEY_COUNT; index++) this.#addKey();
  }

  /**
   * Injects faults, ends them, and compares the replicas. Crashes all replicas at the end, and compares them
   * again.
   */
  run(): void {
    this.#step();
    for (const id of this.#ids) this.#connect(id);
    this.#pass(2000);
    for (let act = 0; act < ACT_COUNT && this.complaints.length === 0; act++) {
      this.#act();
      const perMille = this.#random.pick([60, 200, 600]);
      this.#pass(this.#random.pick([100, 400, 1500]), () => {
        if (this.#random.chance(perMille)) this.#ask();
        if (this.#random.chance(perMille / 8)) this.#count();
      });
    }
    this.#heal();
    this.#pass(ANSWER_MS + 1000);
    this.#compare("after all faults");
    for (const id of this.#ids) this.#crash(id);
    this.#heal();
    this.#pass(4000);
    this.#compare("after a crash of all replicas");
  }

  #furnish(id: string, epoch: string): void {
    const main = { mode: "strong", keys: "text", replication: this.#ids.length } as const;
    const stage = new ReplicaStage({
      id,
      epoch,
      memberCount: this.#ids.length,
      main,
      settings: SETTINGS,
      lifeCount: this.#lives.get(id) ?? 0,
    });
    stage.nowMs = this.#nowMs;
    this.#stages.set(id, stage);
  }

  #stage(id: string): ReplicaStage {
    return this.#stages.get(id)!;
  }

  #groupOf(id: string): GroupStatus {
    return this.#stage(id).status().groups![0]!;
  }

  #addKey(): void {
    const name = `key ${this.#keys.length}`;
    this.#keys.push({ name, tried: 0, acked: 0, isBusy: false, open: undefined, refused: new Set() });
  }

  #pass(forMs: number, each: () => void = () => {}): void {
    for (let passedMs = 0; passedMs < forMs; passedMs += STEP_MS) {
      this.#step();
      each();
      this.#listen();
    }
  }

  #step(): void {
    this.#nowMs += STEP_MS;
    for (const [id, stage] of this.#stages) {
      if (this.#down.has(id)) continue;
      stage.nowMs = this.#nowMs - STEP_MS;
      stage.tick(STEP_MS);
      if (stage.disk.isHeld && this.#random.chance(250)) stage.disk.sync();
    }
    const due = this.#carried.filter(({ atMs }) => atMs <= this.#nowMs);
    this.#carried = this.#carried.filter(({ atMs }) => atMs > this.#nowMs);
    for (const { from, to, message, lives } of due) {
      if (this.#down.has(from) || this.#down.has(to) || lives !== this.#livesOf(from, to)) continue;
      this.#stage(to).deliver(from, deepCopy(message));
    }
    for (const [from, stage] of this.#stages) {
      if (this.#down.has(from)) continue;
      stage.endTurn();
      for (const { to, message } of stage.takeAll()) this.#carry(from, to, message);
    }
  }

  #carry(from: string, to: string, message: Message): void {
    if (this.#down.has(to) || this.#cutOff.has(from) !== this.#cutOff.has(to)) return;
    const isHeartbeat = message.type === "heartbeat" || message.type === "heartbeat_ack";
    if (!isHeartbeat && this.#random.chance(this.#lossPerMille)) return;
    const arriveWithin = (maxMs: number): void => {
      const atMs = this.#nowMs + this.#random.below(maxMs);
      this.#carried.push({ from, to, message, atMs, lives: this.#livesOf(from, to) });
    };
    arriveWithin(this.#delayMsMax);
    if (this.#lossPerMille > 0 && this.#random.chance(50)) arriveWithin(10 * this.#delayMsMax);
  }

  #livesOf(from: string, to: string): number {
    return (this.#lives.get(from) ?? 0) + (this.#lives.get(to) ?? 0);
  }

  #connect(id: string): void {
    for (const other of this.#ids) {
      if (other === id || this.#down.has(other)) continue;
      this.#stage(id).linkUp(other);
      this.#stage(other).linkUp(id);
    }
  }

  #crash(id: string): void {
    if (this.#down.has(id)) return;
    this.#down.add(id);
    this.#lives.set(id, (this.#lives.get(id) ?? 0) + 1);
    this.#stage(id).restart();
    for (const other of this.#ids) if (other !== id) this.#stage(other).lose(id);
  }

  #start(id: string): void {
    this.#down.delete(id);
    this.#stage(id).nowMs = this.#nowMs;
    this.#stage(id).tick();
    this.#connect(id);
  }

  #startAll(): void {
    for (const id of [...this.#down]) this.#start(id);
  }

  #heal(): void {
    this.#cutOff.clear();
    this.#lossPerMille = 0;
    this.#delayMsMax = 10;
    this.#startAll();
    for (const { disk } of this.#stages.values()) {
      disk.roomBytes = Infinity;
      disk.isHeld = false;
      disk.sync();
    }
  }

  /** Injects or ends a random fault. */
  #act(): void {
    const id = this.#random.pick(this.#ids);
    const { disk } = this.#stage(id);
    const acts: readonly (() => void)[] = [
      () => this.#down.size <= this.#ids.length / 2 && this.#crash(id),
      () => this.#startAll(),
      () => this.#startAll(),
      () => this.#random.chance(300) && this.#ids.forEach((each) => this.#crash(each)),
      () => this.#cutOff.add(id),
      () => this.#cutOff.clear(),
      () => this.#cutOff.clear(),
      () => {
        this.#lossPerMille = this.#random.pick([0, 0, 100, 300]);
        this.#delayMsMax = this.#random.pick([10, 30, 100]);
      },
      () => disk.roomBytes = this.#random.pick([200, 500, 1000, 2000]),
      () => this.#stages.forEach((stage) => stage.disk.roomBytes = Infinity),
      () => this.#stages.forEach((stage) => stage.disk.roomBytes = Infinity),
      () => disk.isHeld = true,
      () => disk.isHeld = false,
      () => this.#down.has(id) || this.#stage(id).request({ op: "transfer", keyspace: "main" }),
      () => this.#wipe(id),
    ];
    this.#random.pick(acts)();
  }

  /**
   * Replaces the data directory of a replica with an empty one, if all replicas are up and connected to the
   * leader.
   */
  #wipe(id: string): void {
    if (this.#down.size > 0) return;
    const groups = this.#ids.map((each) => this.#groupOf(each));
    const leader = groups.find(({ role }) => role === "leader");
    const isWhole = leader?.members.length === this.#ids.length && groups.every(({ voter }) => voter) &&
      leader.members.every(({ heard_ms_ago = 0 }) => heard_ms_ago < 500);
    if (!isWhole) return;
    this.#crash(id);
    this.#furnish(id, (0xf0 + ++this.#wipeCount).toString(16));
    this.#start(id);
  }

  #ask(): void {
    const id = this.#random.pick(this.#ids);
    const key = this.#random.pick(this.#keys.slice(-KEY_COUNT));
    if (this.#down.has(id)) return;
    const isGet = this.#random.chance(400);
    if (!isGet && (key.isBusy || key.open !== undefined)) return;
    const value = isGet ? undefined : ++key.tried;
    if (!isGet) key.isBusy = true;
    const text = `${value} ${"x".repeat(this.#random.pick([1, 100, 600]))}`;
    const request: Request = isGet ? { op: "get", key: key.name } : { op: "put", key: key.name, value: text };
    const number = this.#stage(id).request(request);
    const life = this.#lives.get(id) ?? 0;
    this.#asked.push({ id, life, number, atMs: this.#nowMs, key, value, ackedBefore: key.acked });
  }

  /** Increments all counters, and puts a value that expires. */
  #count(): void {
    const id = this.#random.pick(this.#ids);
    if (this.#down.has(id)) return;
    const short = { op: "put", key: `${SHORT} ${this.#random.below(9)}`, value: "x" } as const;
    const then = [
      ...COUNTERS.map((key) => ({ op: "increment", key, by: 1 }) as const),
      { ...short, ttl_ms: this.#random.between(1, 3000) },
      { op: "get", key: COUNTERS[0]! },
    ] as const;
    const number = this.#stage(id).request({ op: "txn", if: [], then, else: [] });
    this.#counted.push({ id, life: this.#lives.get(id) ?? 0, number });
  }

  #hasCounted({ id, life, number }: Counted): boolean {
    const isGone = life !== (this.#lives.get(id) ?? 0);
    const reply = isGone ? undefined : this.#stage(id).reply(number);
    if (reply === undefined && !isGone) return false;
    if (reply?.ok) this.#countMin++;
    if (reply === undefined || reply.ok || !isDefinite(reply.failure)) this.#countMax++;
    return true;
  }

  /** Checks that each transaction has happened once, or not at all, and that no expired key is left. */
  #compareCounters(when: string): void {
    for (const id of this.#ids) {
      const [one = 0, other = 0] = COUNTERS.map((key) => Number(this.#stage(id).values(key)[0] ?? 0));
      if (one !== other || one < this.#countMin || one > this.#countMax) {
        const range = `${this.#countMin} to ${this.#countMax}`;
        this.complaints.push(`${when}, ${id} has counted ${one} and ${other} instead of ${range}`);
      }
      const left = this.#stage(id).disk.keys(`dmain\0${SHORT}`);
      if (left.length > 0) this.complaints.push(`${when}, ${id} has the expired keys ${left}`);
    }
  }

  /** Checks the replies that have arrived. */
  #listen(): void {
    this.#asked = this.#asked.filter((asked) => !this.#hasEnded(asked));
    this.#counted = this.#counted.filter((counted) => !this.#hasCounted(counted));
  }

  #hasEnded({ id, life, number, atMs, key, value, ackedBefore }: Asked): boolean {
    const isGone = life !== (this.#lives.get(id) ?? 0);
    const reply = isGone ? undefined : this.#stage(id).reply(number);
    if (reply === undefined && !isGone && this.#nowMs - atMs <= ANSWER_MS) return false;
    const about = `${this.#nowMs} ms: key ${key.name} on ${id}:`;
    if (reply === undefined && !isGone) this.complaints.push(`${about} no reply since ${atMs} ms`);
    if (reply?.ok) this.okCount++;
    if (value === undefined) {
      const got = reply?.ok && reply.value.kind === "value" ? parseInt(reply.value.value) : 0;
      const isSaid = reply?.ok || reply?.failure.code === "not_found";
      if (isSaid && (got < ackedBefore || key.refused.has(got))) {
        this.complaints.push(`${about} value ${got} was refused, or is older than ${ackedBefore}`);
      }
      return true;
    }
    key.isBusy = false;
    if (reply?.ok) key.acked = value;
    else if (reply !== undefined && isDefinite(reply.failure)) key.refused.add(value);
    else {
      key.open = value;
      this.#addKey();
    }
    return true;
  }

  /**
   * Checks that every replica returns the last acknowledged value of each key, or one with an unknown
   * outcome.
   */
  #compare(when: string): void {
    const isAlarm = (line: string): boolean => /wrong copy|copy that is not|lost entries/.test(line);
    for (const { id, said } of this.#stages.values()) {
      for (const line of said.filter(isAlarm)) this.complaints.push(`${when}, log of ${id}: ${line}`);
    }
    this.#compareCounters(when);
    const leaders = this.#ids.filter((id) => this.#groupOf(id).role === "leader");
    if (leaders.length !== 1) this.complaints.push(`${when}, there are ${leaders.length} leaders`);
    for (const id of this.#ids) {
      for (const level of ["LINEARIZABLE", "ONE"] as const) {
        const numbers = this.#keys.map(({ name }) =>
          this.#stage(id).request({ op: "get", key: name, level })
        );
        this.#pass(300);
        for (const [index, number] of numbers.entries()) {
          const { name, acked, open } = this.#keys[index]!;
          const outcome = this.#stage(id).outcome(number);
          const got = parseInt(/^value (\d+)/.exec(outcome)?.[1] ?? "0");
          if (got === acked || got === open) continue;
          this.complaints.push(
            `${when}, ${id} returns for ${name} at ${level}: ${
              outcome.slice(0, 60)
            }; ${acked} was acknowledged`,
          );
        }
      }
    }
  }
}
