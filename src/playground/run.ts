/**
 * Carries out a plan on a simulated cluster, and records what happens.
 *
 * Time advances in fixed steps, and pending promises settle after each step. So the run does not depend on how many
 * steps the browser fits into each frame, and a link repeats the run exactly.
 * @module
 */
import { assert } from "../base/assert.ts";
import { utf8ByteString } from "../base/bytes.ts";
import { causeOf } from "../base/problem.ts";
import type { Random } from "../base/random.ts";
import { compareVersions, type HistoryVersion, type Operation } from "../checker/history/history.ts";
import type { Message } from "../messages/envelope.ts";
import { dataKey } from "../placement/store_keys.ts";
import type { Level } from "../protocol/level.ts";
import type { ShownEntry } from "../protocol/log_end.ts";
import { beginOperation, type KeyRequest } from "../sim/clients/record.ts";
import { parseScenario } from "../sim/scenario/document.ts";
import { NO_FAULT, replicaName, type Scenario } from "../sim/scenario/scenario.ts";
import { SimRun } from "../sim/sim_run.ts";
import { settle } from "../sim/world/settle.ts";
import type { SimReplica } from "../sim/world/sim_replica.ts";
import { decodeRecord } from "../versions/record.ts";
import type { Version } from "../versions/version.ts";
import { lostMajority } from "./outage.ts";
import { type Action, KINDS, type Plan, REPLICAS_MAX } from "./plan.ts";
import { carries, type Flight, type MessageKind, offeredBy, serves, Traffic } from "./traffic.ts";
import { Verdicts } from "./verdicts.ts";

export const KEYSPACE = "main";
export const FIRST_KEY = "color";
export const STEP_MS = 10;

/** The delay that is added to each link between replicas, so that the user can watch the messages travel. */
const LINK_MS = 60;
const SLOW_MS = 300;
const LOAD_MS = 50;
const LOAD_KEYS = 40;
/**
 * For this long after a request was answered, the page still attributes messages and changes of copies to the request.
 * The time is enough for read repair.
 */
const AFTERMATH_MS = 400;

/** The values that each running replica stores for one key, by replica. Undefined stands for a tombstone. */
export type StoredValues = ReadonlyMap<string, readonly (string | undefined)[]>;

/** A request that the user has made, with everything that its diagram shows. */
export interface Asked {
  readonly level: Level;
  readonly flights: Flight[];
  /**
   * Whether the coordinator was a deposed leader when the request was made: it had led an earlier term, and another
   * replica had led a later one.
   */
  readonly isDeposed: boolean;
  /** The versions of the key that the coordinator stored when the request was made. */
  readonly copy: readonly Version[];
  /** What the replicas stored for the key when the request was made. */
  readonly before: StoredValues;
  /** What the replicas stored for the key once the request's effects had settled; until then, what they store now. */
  after: StoredValues;
  operation: Operation;
  /** When the answer arrived; absent until then. */
  endedMs?: number;
  problem?: string | undefined;
}

export class Run {
  readonly plan: Plan;
  readonly sim: SimRun;
  readonly traffic = new Traffic();
  readonly verdicts: Verdicts;
  readonly asked: Asked[] = [];
  readonly slowed = new Set<string>();
  readonly clocksS = new Map<string, number>();
  /**
   * The kinds of message that have repaired a copy: the message brought a version that its recipient lacked, and the
   * recipient then stored that version.
   */
  readonly repairedBy = new Set<MessageKind>();
  readonly wiped = new Set<string>();
  /** Whether Raft has begun a new group after the loss of all disks. */
  isRefounded = false;
  hasLoad = false;
  addedCount = 0;
  /** The number of actions of the plan that have happened. */
  doneCount = 0;
  /** The simulator's time when the cluster was ready. */
  originMs = 0;
  readonly #random: Random;
  /** By replica: the last term in which it has sent appends. */
  readonly #led = new Map<string, number>();
  #offers: { readonly flight: Flight; readonly key: string; readonly version: Version }[] = [];
  #firstGroup: string | undefined;
  /**
   * The first entries of the Raft log, by index. They are recorded during startup, because Raft applies and drops them
   * before the page shows anything.
   */
  readonly #firstEntries = new Map<number, ShownEntry>();
  readonly #busy = new Set<number>();

  private constructor(plan: Plan) {
    this.plan = plan;
    this.sim = new SimRun(scenarioOf(plan));
    this.verdicts = new Verdicts({ hasSiblings: plan.kind === "siblings" });
    this.#random = this.sim.world.draw("load");
    for (const { id } of this.sim.replicas) this.#slow(id, LINK_MS / 2);
  }

  /** Starts the replicas, and writes the first keys. */
  static async start(plan: Plan): Promise<Run> {
    const run = new Run(plan);
    const { sim } = run;
    const until = async (isOver: () => boolean): Promise<void> => {
      while (!isOver()) {
        assert(run.nowMs < 30_000, "the cluster does not start");
        await run.#pass(100);
        for (const entry of run.replica("r1").logEnd(KEYSPACE)?.entries ?? []) {
          run.#firstEntries.set(entry.index, entry);
        }
      }
    };
    for (const replica of run.members) replica.start();
    await until(() => run.members.every((each) => each.isReady && !each.isRecovering && each.seesAll));
    await until(() => plan.kind !== "strong" || sim.leader !== undefined);
    sim.network.onLine = (way, messages, delayMs) => run.#onLine(way, messages, delayMs);
    const level = plan.kind === "strong" ? "LINEARIZABLE" : "ALL";
    run.#act(["put", "r1", level, FIRST_KEY, "blue"]);
    for (let at = 0; plan.kind === "ring" && at < LOAD_KEYS; at++) {
      run.#send("r1", { op: "put", keyspace: KEYSPACE, level, key: `k${at}`, value: "v" });
    }
    await until(() =>
      run.#busy.size === 0 &&
      run.members.filter(({ id }) => run.versionsOn(id, FIRST_KEY).length > 0).length ===
        sim.placedIn(KEYSPACE).copies
    );
    run.originMs = sim.world.queue.nowMs;
    run.#firstGroup = run.replica("r1").groups[0]?.group;
    return run;
  }

  get nowMs(): number {
    return this.sim.world.queue.nowMs - this.originMs;
  }

  get members(): SimReplica[] {
    return this.sim.replicas.filter(({ isMember }) => isMember);
  }

  replica(id: string): SimReplica {
    return this.sim.replicas.find((each) => each.id === id)!;
  }

  versionsOn(id: string, key: string): Version[] {
    if (this.plan.kind === "strong") return [this.replica(id).appliedValue(KEYSPACE, key) ?? []].flat();
    const record = this.replica(id).engine?.reader.get(dataKey(KEYSPACE, utf8ByteString(key)));
    return record === undefined ? [] : decodeRecord(record);
  }

  entriesOn(id: string): ShownEntry[] {
    const replica = this.replica(id);
    const isInFirstGroup = replica.groups[0]?.group === this.#firstGroup;
    const entries = [
      ...isInFirstGroup ? this.#firstEntries.values() : [],
      ...replica.logEnd(KEYSPACE)?.entries ?? [],
    ];
    return [...new Map(entries.map((entry) => [entry.index, entry])).values()];
  }

  has(id: string, key: string, version: HistoryVersion): boolean {
    return this.versionsOn(id, key).some((each) => compareVersions(each, version) === 0);
  }

  isIsolated(id: string): boolean {
    return this.members.every((peer) => peer.id === id || this.sim.network.isBlocked(id, peer.id));
  }

  async step(): Promise<void> {
    const { actions } = this.plan;
    // Clear the flag, which drawing the page may have set by reading the simulated disks. Otherwise drawing would
    // change the moments at which promises settle, and the run would not be repeatable.
    this.sim.world.queue.needsSettling = false;
    while ((actions[this.doneCount]?.atMs ?? Infinity) <= this.nowMs) {
      this.#act(actions[this.doneCount++]!.action);
    }
    if (this.hasLoad && this.nowMs % LOAD_MS === 0) this.#addLoad();
    await this.#pass(STEP_MS);
    const { nowMs } = this.sim.world.queue;
    this.traffic.forget(nowMs - STEP_MS);
    this.isRefounded ||= this.#firstGroup !== undefined && this.wiped.size >= this.plan.replicas &&
      this.members.some(({ groups }) => (groups[0]?.group ?? this.#firstGroup) !== this.#firstGroup);
    this.#offers = this.#offers.filter(({ flight }) => nowMs < flight.dueMs + AFTERMATH_MS);
    for (const { flight, key, version } of this.#offers) {
      if (this.has(flight.to, key, version)) this.repairedBy.add(flight.kind);
    }
    this.#followEffects(nowMs);
  }

  /**
   * Updates `after` of each request until `AFTERMATH_MS` after its answer. If a later request has the same key, the
   * updates stop at the answer, so that the diagram does not show the later request's effects.
   */
  #followEffects(nowMs: number): void {
    for (const asked of this.asked) {
      const { operation: { key }, endedMs = nowMs } = asked;
      if (nowMs > endedMs + AFTERMATH_MS) continue;
      const isLatest = this.asked.findLast(({ operation }) => operation.key === key) === asked;
      if (isLatest || nowMs <= endedMs + STEP_MS) asked.after = this.#storedValues(key);
    }
  }

  #storedValues(key: string): StoredValues {
    const running = this.members.filter(({ isUp }) => isUp);
    return new Map(running.map(({ id }) => [id, this.versionsOn(id, key).map(({ value }) => value)]));
  }

  async #pass(ms: number): Promise<void> {
    await this.sim.world.runUntil(this.sim.world.queue.nowMs + ms);
    await settle();
  }

  #act(action: Action): void {
    const { network, nemesis, world } = this.sim;
    const id = action[1] ?? "r1";
    const replica = this.replica(id);
    switch (action[0]) {
      case "put":
        return this.#ask(id, {
          op: "put",
          keyspace: KEYSPACE,
          level: action[2],
          key: action[3],
          value: action[4],
        });
      case "get":
      case "delete":
        return this.#ask(id, { op: action[0], keyspace: KEYSPACE, level: action[2], key: action[3] });
      case "cut":
        return this.#link(id, [action[2]], network.isBlocked(id, action[2]) ? "unblock" : "block");
      case "isolate":
        return this.#link(id, this.members.map((peer) => peer.id), this.isIsolated(id) ? "unblock" : "block");
      case "kill":
        return replica.isDown ? replica.start() : replica.crash("kill");
      case "pause":
        return replica.isPaused ? replica.resume() : replica.pause();
      case "wipe":
        this.wiped.add(id);
        this.#led.delete(id);
        replica.crash("wipe");
        return replica.start();
      case "slow":
        if (!this.slowed.delete(id)) this.slowed.add(id);
        return this.#slow(id, this.slowed.has(id) ? SLOW_MS : -SLOW_MS);
      case "clock":
        this.clocksS.set(id, Number(action[2]));
        return replica.clock.set(world.queue.nowMs, 1000 * Number(action[2]));
      case "load":
        this.hasLoad = !this.hasLoad;
        return;
      case "add":
        return nemesis.strike({ ...NO_FAULT, kind: "move", change: ++this.addedCount });
      case "heal":
        nemesis.heal();
        this.slowed.clear();
        for (const each of this.sim.replicas) this.#slow(each.id, LINK_MS / 2);
        for (const each of this.clocksS.keys()) this.#act(["clock", each, "0"]);
    }
  }

  #link(id: string, peers: readonly string[], change: "block" | "unblock"): void {
    const { network } = this.sim;
    for (const peer of peers) {
      if (peer === id || network.isBlocked(id, peer) === (change === "block")) continue;
      network[change](id, peer);
      network[change](peer, id);
    }
  }

  #slow(id: string, byMs: number): void {
    for (const peer of this.sim.replicas.filter((each) => each.id !== id)) {
      this.sim.network.slow(id, peer.id, byMs);
      this.sim.network.slow(peer.id, id, byMs);
    }
  }

  #addLoad(): void {
    const random = this.#random;
    const common = {
      keyspace: KEYSPACE,
      key: `k${random.below(LOAD_KEYS)}`,
      level: this.sim.placedIn(KEYSPACE).config.defaultLevel,
    };
    const request: KeyRequest = random.chance(500)
      ? { op: "get", ...common }
      : { op: "put", ...common, value: `v${this.nowMs / LOAD_MS}` };
    this.#send(random.pick(this.members).id, request);
  }

  #ask(id: string, request: KeyRequest): void {
    const term = Math.max(0, ...this.#led.values());
    const before = this.#storedValues(String(request.key));
    const asked: Asked = {
      level: request.level!,
      flights: [],
      isDeposed: this.replica(id).isUp && (this.#led.get(id) ?? term) < term,
      copy: this.versionsOn(id, String(request.key)),
      before,
      after: before,
      operation: this.#send(
        id,
        request,
        (operation, problem) =>
          Object.assign(asked, { operation, problem, endedMs: this.sim.world.queue.nowMs }),
      ),
    };
    this.asked.push(asked);
  }

  /**
   * Sends a request through the replica `id`, and records it for the checker. Each replica has its own simulated
   * clients. The user's requests, which pass `done`, use the replica's first client if it is free, and that client
   * remembers the siblings that it has seen.
   */
  #send(
    id: string,
    request: KeyRequest,
    done?: (operation: Operation, problem: string | undefined) => void,
  ): Operation {
    const { workload, world } = this.sim;
    let client = Number(id.slice(1)) + (done ? 0 : REPLICAS_MAX);
    while (this.#busy.has(client)) client += REPLICAS_MAX;
    this.#busy.add(client);
    const begun = beginOperation({
      client,
      coordinator: id,
      request,
      invokedMs: world.queue.nowMs,
      copies: this.sim.placedIn(KEYSPACE).copies,
    });
    const open: Operation = { ...begun, endedMs: Infinity, outcome: "info", acked: [] };
    const end = this.verdicts.begin(open);
    workload.turnTo(client, id, { stays: true });
    workload.ask(client, request, (operation, result) => {
      this.#busy.delete(client);
      end(operation);
      if (result.ok || operation.outcome === "ok") return done?.(operation, undefined);
      const lost = result.failure.code === "no_leader" ? lostMajority(this) : undefined;
      done?.(operation, lost ?? causeOf(result.failure));
    }, { isBlind: this.plan.kind !== "siblings" });
    return open;
  }

  /**
   * Notes an answer to a read as a possible read repair if it brings the coordinator a version that the coordinator
   * lacks. A coordinator repairs its own copy from such answers, so no repair message would show it.
   */
  #onCopy(flight: Flight, recent: readonly Asked[]): void {
    const { from, to } = flight;
    for (const { operation: { op, key, coordinator } } of recent) {
      if (op !== "get" || coordinator !== to) continue;
      const [version] = this.versionsOn(from, key);
      if (version === undefined || this.has(to, key, version)) continue;
      const isComing = this.traffic.flights.some((each) =>
        each.kind === "write" && each.to === to && carries(each, version)
      );
      if (!isComing) this.#offers.push({ flight: { ...flight, kind: "repair" }, key, version });
    }
  }

  #onLine(
    { from, to }: Pick<Flight, "from" | "to">,
    messages: readonly Message[],
    delayMs: number,
  ): () => void {
    const { nowMs: sentMs } = this.sim.world.queue;
    const recent = this.asked.filter(({ endedMs = sentMs }) => sentMs <= endedMs + AFTERMATH_MS);
    const flights = messages.map((message) => {
      const append = message.type === "group" && message.body.kind === "append" ? message.body : undefined;
      if (append !== undefined) this.#led.set(from, append.term);
      // Find the request to which the message belongs. Any append of the leader belongs to a linearizable get that is
      // still waiting, because the answers to any append can confirm that the leader still leads, as that get
      // requires.
      const asked = recent.findLast((each) =>
        serves(message, each.operation) || (append && this.#awaitsLeader(each, from))
      );
      return this.traffic.add({ from, to, sentMs, dueMs: sentMs + delayMs }, message, asked?.flights);
    });
    return () =>
      flights.forEach((flight, at) => {
        flight.hasArrived = true;
        if (flight.kind === "read" && flight.isAnswer) this.#onCopy(flight, recent);
        if (flight.kind === "write" || this.repairedBy.has(flight.kind)) return;
        for (const { key, versions: [version] } of offeredBy(messages[at]!)) {
          if (version && !this.has(to, String(key), version)) {
            this.#offers.push({ flight, key: String(key), version });
          }
        }
      });
  }

  /** Whether a request is a linearizable get that is still waiting, and whose coordinator takes `id` for the leader. */
  #awaitsLeader({ operation, level, endedMs }: Asked, id: string): boolean {
    const isWaitingGet = operation.op === "get" && level === "LINEARIZABLE" && endedMs === undefined;
    return isWaitingGet && this.replica(operation.coordinator).groups[0]?.leader === id;
  }
}

function scenarioOf({ seed, replicas, kind }: Plan): Scenario {
  const spares = REPLICAS_MAX - replicas;
  // The memtable is tiny, so that a little load makes SSTables.
  const settings = { value_bytes_max: 1024, segment_bytes: 65_536, store_memory_bytes: 65_536 };
  const keyspace = { [KEYSPACE]: { keys: "text", ...KINDS[kind].table } };
  const scenario = parseScenario({
    name: "playground",
    seed,
    cluster: { replicas, spares, keyspace, settings },
    network: { near_ms: 20 },
  });
  assert(scenario.ok, () => JSON.stringify(scenario));
  const changes = Array.from(
    { length: spares },
    (_, added) => ({ members: Array.from({ length: replicas + added + 1 }, (_, at) => replicaName(at)) }),
  );
  return { ...scenario.value, changes };
}
