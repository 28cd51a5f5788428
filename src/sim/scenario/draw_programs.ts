/**
 * Turns the clients of a scenario into programs that use the client library, and adds the call patterns of real
 * programs: bursts, repeated calls, short time limits, aborts and watches.
 * @module
 */
import { Random } from "../../base/random.ts";
import { CUT_OFF_MS } from "./draw_sickness.ts";
import type { Fault, Scenario, Step } from "./scenario.ts";

/** About this many of the scenario's steps are kept. Bursts and repeated calls then roughly double the number. */
const PLAIN_STEPS_MAX = 260;
const VALUE_CHARS_MAX = 300;

const BALANCER_PER_MILLE = 250;

/** The balancer may forget a connection after this time. Some pauses of a program are longer. */
const IDLE_MS = 6000;
const PAUSES_MS = [100, 1500, 3000, IDLE_MS + 1500];

const SHORT_LIMITS_MS = [5, 30, 100, 300];
const ABORTS_MS = [1, 3, 20, 200];

/**
 * A pause of a replica counts as a stall if it lasts this long, because programs then switch to another
 * replica.
 */
const STALL_MS_MIN = 1000;

/** The client number of the first program of `quietDuringStall`. No other step uses these programs. */
const FIRST_QUIET = 400;

/** Programs delete, put and get several keys at once near these times, and near the start of a few faults. */
const CLEARINGS_MS = [4000, 9000, 14_000];
const CLEARED_FAULTS_MAX = 4;

/** Time limits of which an election may take more than half, but not all. */
const ELECTION_LIMITS_MS = [700, 1000, 1400];

export function withPrograms(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "programs");
  const balancer = random.chance(BALANCER_PER_MILLE);
  const idleMs = balancer ? random.pick([0, IDLE_MS]) : 0;
  const clients = { ...scenario.clients, library: true, defaultLimits: random.chance(400), balancer, idleMs };
  const keptPerMille = Math.min(1000, Math.floor(1000 * PLAIN_STEPS_MAX / scenario.steps.length));
  const habits = new Habits(random, scenario.steps.filter(() => random.chance(keptPerMille)));
  const stalls = scenario.faults.filter(({ kind, forMs }) => kind === "pause" && forMs >= STALL_MS_MIN);
  const cuts = scenario.faults.filter(({ kind, forMs }) => kind === "partition" && forMs >= CUT_OFF_MS);
  const clearingsMs = [
    ...CLEARINGS_MS,
    ...scenario.faults.slice(-CLEARED_FAULTS_MAX).map(({ atMs }) => atMs),
  ];
  const steps = [
    ...habits.everyday(),
    ...cuts.slice(0, 1).flatMap(({ atMs }) => habits.duringCutOff(atMs)),
    ...stalls.slice(0, 2).flatMap(({ atMs }) => habits.duringStall(atMs)),
    ...habits.busyWatches(random.between(2000, 15_000)),
    ...habits.busyWatches(random.between(15_000, 30_000)),
    ...stalls.slice(0, 2).flatMap((stall, index) => habits.quietDuringStall(stall, FIRST_QUIET + index)),
    ...clearingsMs.flatMap((atMs) => habits.clearing(atMs)),
    ...clearingsMs.flatMap((atMs) => habits.strongBatches(atMs)),
  ];
  return { ...scenario, clients, steps: steps.filter(({ atMs }) => atMs < scenario.phases.faultsMs) };
}

/** In half of the scenarios, adds programs that increment a counter in a strong keyspace of their own. */
export function withCounters(scenario: Scenario): Scenario {
  const { seed, cluster, clients } = scenario;
  if (cluster.replicas < 3 || !Random.of(seed, "has counters").chance(500)) return scenario;
  const keyspace = { ...cluster.keyspace, counters: { keys: "text", replication: 3, mode: "strong" } };
  return { ...scenario, cluster: { ...cluster, keyspace }, clients: { ...clients, counters: true } };
}

/**
 * During each long partition, keeps the event loop of one program busy, and makes the program write a key at a
 * level that may need the replicas that are cut off.
 */
export function withBusyProgram(scenario: Scenario): Scenario {
  const random = Random.of(scenario.seed, "busy program");
  const cuts = scenario.faults.filter(({ kind, forMs }) => kind === "partition" && forMs >= CUT_OFF_MS);
  const steps = cuts.flatMap(({ atMs, forMs }, cut) => {
    const puts = scenario.steps.filter((step) => step.op === "put" && step.atMs <= atMs && !step.pauseMs);
    if (puts.length === 0) return [];
    const put = random.pick(puts);
    return [10, 300, 600, 900].map((afterMs): Step => ({
      ...put,
      atMs: atMs + afterMs,
      level: put.level === "LINEARIZABLE" ? put.level : "ALL",
      value: `b${cut}.${afterMs}`,
      isConcurrent: true,
      busyMs: forMs,
    }));
  });
  const { faultsMs } = scenario.phases;
  return { ...scenario, steps: [...scenario.steps, ...steps.filter(({ atMs }) => atMs < faultsMs)] };
}

/** Makes the steps of programs from plain steps, whose keyspaces, keys and levels they reuse. */
class Habits {
  readonly #random: Random;
  readonly #plain: readonly Step[];
  readonly #clients: readonly number[];
  #valueCount = 0;

  constructor(random: Random, steps: readonly Step[]) {
    this.#random = random;
    this.#plain = steps.map((step) => ({
      ...step,
      valueChars: Math.min(step.valueChars, VALUE_CHARS_MAX),
      trace: false,
    }));
    this.#clients = [...new Set(steps.map(({ client }) => client))];
  }

  everyday(): Step[] {
    const random = this.#random;
    return this.#plain.flatMap((step) => {
      if (random.chance(60)) return this.#burst(step);
      const first = { ...this.#varied(step), ...random.chance(10) && { pauseMs: random.pick(PAUSES_MS) } };
      if (step.op === "get" || !random.chance(400)) return [first];
      // A program often reads or writes again what it has just written.
      const again = this.#like(
        step,
        random.pick(["get", "get", "put"]),
        step.atMs + random.pick([1, 50, 600]),
      );
      return [first, this.#varied(again)];
    });
  }

  /**
   * Generates steps for a stall of a replica. Some programs write a key during the stall, perhaps give up
   * through a short time limit or an abort, and then write the same key again, also in a strong keyspace.
   */
  duringStall(atMs: number): Step[] {
    const random = this.#random;
    return this.#clients.filter(() => random.chance(600)).flatMap((client) => {
      const eventual = this.#sample(atMs, { isStrong: false });
      const strong = this.#sample(atMs, { isStrong: true });
      if (eventual === undefined) return [];
      const at = (step: Step, op: Step["op"], afterMs: number): Step => ({
        ...this.#like({ ...step, client }, op, atMs + afterMs),
        isConcurrent: true,
      });
      const stuck = at(eventual, random.pick(["put", "put", "delete"]), 10);
      const steps = [
        random.chance(500) ? this.#hurried(stuck) : stuck,
        this.#hurried(at(eventual, "put", 20)),
        at(eventual, "put", 500),
        at(eventual, "get", 900),
      ];
      if (strong === undefined || typeof strong.key !== typeof eventual.key) return steps;
      return [...steps, at({ ...strong, key: eventual.key }, "put", 300), at(strong, "put", 310)];
    });
  }

  /**
   * Generates the steps of a program whose coordinator stalls, and may be the leader of a strong keyspace. While a put
   * of one key is open, a put of another key times out, and the program puts that key again. It then writes nothing
   * more, because any further write would make the keyspace refuse the put that has timed out.
   */
  quietDuringStall({ atMs, replicas }: Fault, client: number): Step[] {
    const beginMs = atMs - 1000;
    const strong = this.#sample(beginMs, { isStrong: true });
    if (strong === undefined) return [];
    const other = this.#plain.find(({ keyspace, key }) => keyspace === strong.keyspace && key !== strong.key);
    if (other === undefined) return [];
    const put = (key: Step["key"], stepMs: number): Step => ({
      ...this.#like({ ...strong, client, key }, "put", stepMs),
      coordinator: replicas[0] ?? "",
      isConcurrent: true,
    });
    return [
      put(other.key, beginMs),
      put(other.key, atMs + 10),
      { ...put(strong.key, atMs + 20), timeoutMs: 100 },
      { ...put(strong.key, atMs + 200), timeoutMs: this.#random.pick(ELECTION_LIMITS_MS) },
    ];
  }

  /**
   * Generates steps for a partition. Each program writes a key at `ONE`. Its gets at `QUORUM` then make it
   * leave a replica that is cut off, and it reads and writes the key again.
   */
  duringCutOff(atMs: number): Step[] {
    const random = this.#random;
    return this.#clients.flatMap((client) => {
      const eventual = this.#sample(atMs, { isStrong: false });
      if (eventual === undefined) return [];
      const at = (op: Step["op"], level: Step["level"], afterMs: number): Step => ({
        ...this.#like({ ...eventual, client }, op, atMs + afterMs),
        level,
        isConcurrent: true,
        timeoutMs: 1000,
      });
      const putMs = random.pick([10, 1500]);
      return [
        at("put", "ONE", putMs),
        ...[1550, 2700, 3850, 5000].map((afterMs) => at("get", "QUORUM", afterMs)),
        at("get", "ONE", 1900),
        at("put", random.pick(["ONE", "QUORUM"]), 2000),
      ];
    });
  }

  /** Generates watches that begin with the current state of a strong key, while programs keep writing the key. */
  busyWatches(atMs: number): Step[] {
    const random = this.#random;
    const strong = this.#sample(atMs, { isStrong: true });
    if (strong === undefined) return [];
    const at = (op: Step["op"], afterMs: number): Step =>
      this.#like({ ...strong, client: random.pick(this.#clients) }, op, atMs + afterMs);
    const spanMs = random.pick([20, 100]);
    const puts = Array.from(
      { length: 10 },
      () => ({ ...at("put", random.below(spanMs)), isConcurrent: true }),
    );
    const watches = Array.from({ length: 4 }, (_, index) => ({
      ...at("get", random.below(2 * spanMs)),
      watchMs: index === 0 ? 8000 : 500,
      watchesAll: random.chance(300),
    }));
    return [...puts, ...watches];
  }

  /** Generates deletes of text keys, and a few puts among them, which can share a request in an eventual keyspace. */
  clearing(nearMs: number): Step[] {
    const random = this.#random;
    const atMs = Math.max(0, nearMs + random.pick([-2, 10, 300]));
    const writes = this.#plain.filter((step) =>
      step.op !== "get" && step.atMs <= atMs && typeof step.key === "string" && step.level !== "LINEARIZABLE"
    );
    if (writes.length === 0) return [];
    const first = random.pick(writes);
    const keys = writes.filter(({ keyspace }) => keyspace === first.keyspace).map(({ key }) => key);
    return Array.from({ length: random.between(2, 6) }, () => ({
      ...this.#like({ ...first, key: random.pick(keys) }, random.chance(750) ? "delete" : "put", atMs),
      isConcurrent: true,
    }));
  }

  /**
   * Generates puts of different text keys, which can share an entry in a strong keyspace, and then gets of these keys,
   * which can share a read round. The first put may have a TTL, which the others must not get.
   */
  strongBatches(nearMs: number): Step[] {
    const random = this.#random;
    const atMs = Math.max(0, nearMs + random.pick([-20, -2, 10]));
    const puts = this.#plain.filter(({ op, key, level, atMs: dueMs }) =>
      op === "put" && dueMs <= atMs && typeof key === "string" && level === "LINEARIZABLE"
    );
    if (puts.length === 0) return [];
    const first = random.pick(puts);
    const others = puts.filter(({ keyspace }) => keyspace === first.keyspace);
    const keys = [...new Set([first.key, ...Array.from({ length: 3 }, () => random.pick(others).key)])];
    const batch = (op: Step["op"], client: number, afterMs: number): Step[] =>
      keys.map((key) => ({
        ...this.#like({ ...first, client, key }, op, atMs + afterMs),
        level: "LINEARIZABLE",
        ttlMs: key === first.key ? first.ttlMs : 0,
        isConcurrent: true,
      }));
    return [
      ...batch("put", first.client, 0),
      ...batch("get", random.pick(this.#clients), random.pick([10, 30, 300])),
      ...batch("get", first.client, first.ttlMs + 1000),
    ];
  }

  /**
   * Generates calls that begin together. Most have the same operation and level, so that the library can batch
   * them.
   */
  #burst(step: Step): Step[] {
    const random = this.#random;
    const keys = this.#plain.filter(({ keyspace }) => keyspace === step.keyspace).map(({ key }) => key);
    const companions = Array.from({ length: random.between(1, 6) }, () => {
      const op = random.chance(850) ? step.op : random.pick(["get", "put"] as const);
      const like = this.#like(
        { ...step, key: random.chance(250) ? step.key : random.pick(keys) },
        op,
        step.atMs,
      );
      return random.chance(150) ? this.#varied(like) : like;
    });
    return [step, ...companions].map((each) => ({ ...each, isConcurrent: true }));
  }

  #varied(step: Step): Step {
    const random = this.#random;
    return {
      ...random.chance(70) ? this.#hurried(step) : step,
      ...random.chance(150) && { isConcurrent: true },
      ...random.chance(400) && { omitsKeyspace: true },
    };
  }

  #hurried(step: Step): Step {
    const random = this.#random;
    return random.chance(500)
      ? { ...step, timeoutMs: random.pick(SHORT_LIMITS_MS) }
      : { ...step, abortMs: random.pick(ABORTS_MS) };
  }

  /** Another step for the same key, at a level that the scenario uses for its operation. */
  #like(step: Step, op: Step["op"], atMs: number): Step {
    const peers = this.#plain.filter((each) =>
      each.keyspace === step.keyspace && (each.op === "get") === (op === "get")
    );
    const isSameKind = (step.op === "get") === (op === "get");
    const { level } = isSameKind || peers.length === 0 ? step : this.#random.pick(peers);
    const value = op === "put" ? `w${++this.#valueCount}` : "";
    const isBlind = step.isBlind || level === "LINEARIZABLE";
    return { ...step, atMs, op, level, value, valueChars: 0, escaped: false, isBlind, coordinator: "" };
  }

  /** Picks a step that is due by `atMs`, so that its keyspace is known to exist at that time. */
  #sample(atMs: number, { isStrong }: { readonly isStrong: boolean }): Step | undefined {
    const steps = this.#plain.filter((step) =>
      step.atMs <= atMs && (step.level === "LINEARIZABLE") === isStrong
    );
    return steps.length === 0 ? undefined : this.#random.pick(steps);
  }
}
