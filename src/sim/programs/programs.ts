/**
 * Runs the clients of a scenario with `library`, in which each client is a program that uses the client
 * library.
 * @module
 */
import type { Call } from "../../checker/calls/call.ts";
import type { Operation } from "../../checker/history/history.ts";
import { describeOperation } from "../../checker/history/operation_text.ts";
import { keyspacesOf } from "../../placement/keyspace.ts";
import type { Backlog, Step, Stream } from "../scenario/scenario.ts";
import { SimBalancer } from "../world/sim_balancer.ts";
import { BacklogRun } from "./backlog.ts";
import { Counter } from "./counters.ts";
import { failureOf } from "./invoke.ts";
import { Program, type ProgramOptions } from "./program.ts";
import { StreamRun } from "./stream.ts";
import type { Watcher } from "./watcher.ts";

/** The errors of a call that has reached no replica, or too few. */
const UNREACHABLE = ["unavailable", "no_leader", "timeout", "connection_lost"];

/** A call counts as sent at once if it is sent within this time, which is enough to open a connection. */
const AT_ONCE_MS = 10;

/**
 * If a backlog (many writes begun at once) has `freezeMs`, the simulator pauses its program this long after the
 * writes begin. By then the first calls are in flight, and the others are queued.
 */
const FREEZE_AFTER_MS = 5;

/**
 * For this time after the faults end, the simulator keeps pausing and resuming a program whose stream of calls has
 * `freezeFromMs`.
 */
const FREEZES_AFTER_FAULTS_MS = 6000;

/**
 * The first client number of the programs that increment the counter. They start in pairs, so that they
 * contend.
 */
const FIRST_COUNTING = 500;
const COUNTING_PAIRS = 10;

export class Programs {
  readonly counter = new Counter("counters");
  readonly backlogs: BacklogRun[] = [];
  readonly streams: StreamRun[] = [];
  readonly #options: Omit<ProgramOptions, "program">;
  readonly #programs = new Map<number, Program>();
  #steps: readonly Step[] = [];

  constructor(options: Omit<ProgramOptions, "program" | "balancer">) {
    const { profile: { balancer, idleMs }, replicas } = options;
    this.#options = {
      ...options,
      balancer: balancer ? new SimBalancer(replicas, idleMs || Infinity) : undefined,
    };
  }

  /** The calls that have ended, in the order of their beginnings. */
  get calls(): Call[] {
    return [...this.#programs.values()].flatMap(({ recorder }) => recorder.calls)
      .sort((a, b) => a.operation.invokedMs - b.operation.invokedMs);
  }

  get watchers(): Watcher[] {
    return [...this.#programs.values()].flatMap(({ watchers }) => watchers);
  }

  /**
   * The operations whose availability can be judged as for a client without the library. Each was sent at once
   * and to a single replica, had the full time limit, and was neither paused nor aborted.
   */
  undisturbed(): Set<Operation> {
    const { timeoutMs } = this.#options.profile;
    const calls = this.calls.filter(
      ({ operation, sentTo, sentMs, limitMs, pausedMs, abortedMs }) => {
        const isDirect = sentTo.length === 1 && sentMs - operation.invokedMs < AT_ONCE_MS;
        return isDirect && limitMs >= timeoutMs && pausedMs === 0 && abortedMs === undefined;
      },
    );
    return new Set(calls.filter((call) => !this.#isOvertaken(call)).map(({ operation }) => operation));
  }

  /**
   * Whether a write has failed with a timeout after its program sent a later write of the same key. The library
   * does not resend such a write, because that could undo the later write.
   */
  #isOvertaken(
    { program, keyspace, operation: { op, key, outcome, code, invokedMs, endedMs } }: Call,
  ): boolean {
    if (op === "get" || outcome !== "fail" || code !== "timeout") return false;
    return this.calls.some(({ operation: later, ...other }) =>
      other.program === program && other.keyspace === keyspace && later.key === key && later.op !== "get" &&
      later.invokedMs > invokedMs && other.sentMs < endedMs
    );
  }

  /** Schedules all steps. */
  start(steps: readonly Step[]): void {
    const { queue } = this.#options.world;
    this.#steps = steps;
    for (const step of steps) {
      queue.after(Math.max(0, step.atMs - queue.nowMs), () => this.#programOf(step).onDue(step));
    }
  }

  startBacklogs(backlogs: readonly Backlog[]): void {
    const { queue } = this.#options.world;
    for (const backlog of backlogs) {
      const { atMs, client, keyspace, busyMs, freezeMs } = backlog;
      const isStrong = this.#options.config().keyspaces.get(keyspace)?.mode === "strong";
      const run = new BacklogRun(backlog, { id: this.backlogs.length, isStrong });
      this.backlogs.push(run);
      queue.after(Math.max(0, atMs - queue.nowMs), () => {
        const program = this.#programOf({ client, coordinator: "" });
        program.whenConnected((kv) => {
          if (freezeMs !== undefined) program.after(FREEZE_AFTER_MS, () => program.freeze(freezeMs));
          return run.run(kv);
        });
        program.keepBusy(busyMs);
      });
    }
  }

  startStreams(streams: readonly Stream[], endMs: number): void {
    const { world: { queue }, limits, config } = this.#options;
    for (const [id, stream] of streams.entries()) {
      const { client, keyspace, everyMs, freezeFromMs } = stream;
      const placed = keyspacesOf(config()).get(keyspace)!;
      const run = new StreamRun(stream, {
        id,
        placed,
        limitMs: limits.callMs,
        nowMs: () => queue.nowMs,
      });
      this.streams.push(run);
      const burst = (): void =>
        this.#programOf({ client, coordinator: "" }).whenConnected((kv) => run.burst(kv));
      const steadyUntilMs = Math.min(endMs, freezeFromMs ?? Infinity);
      for (let { atMs } = stream; atMs < steadyUntilMs; atMs += everyMs) {
        queue.after(atMs - queue.nowMs, burst);
      }
      if (freezeFromMs === undefined) continue;
      queue.after(
        freezeFromMs - queue.nowMs,
        () => this.#freezeInTurns(stream, run, endMs + FREEZES_AFTER_FAULTS_MS),
      );
    }
  }

  /**
   * Alternately pauses and resumes the program that makes the calls of `stream`, until `untilMs`. Each running period
   * has two bursts of calls: the first before the program reads the input that arrived during the pause, and the
   * second at the end of the period.
   */
  #freezeInTurns(stream: Stream, run: StreamRun, untilMs: number): void {
    const { client, freezeMs = 0, runMs = 0 } = stream;
    const { queue } = this.#options.world;
    if (queue.nowMs >= untilMs) return;
    const program = this.#programOf({ client, coordinator: "" });
    program.freeze(freezeMs);
    program.after(freezeMs, () => {
      run.freezes.push({ beginMs: queue.nowMs - freezeMs, endMs: queue.nowMs });
      program.whenConnected((kv) => run.burst(kv));
      program.after(runMs, () => {
        program.whenConnected((kv) => run.burst(kv));
        program.after(0, () => this.#freezeInTurns(stream, run, untilMs));
      });
    });
  }

  startCounting(endMs: number): void {
    const { world } = this.#options;
    const random = world.draw("counting");
    for (let pair = 0; pair < COUNTING_PAIRS; pair++) {
      world.queue.after(random.between(0, endMs), () => {
        for (const offset of [1, 2]) {
          this.#programOf({ client: FIRST_COUNTING + 2 * pair + offset, coordinator: "" })
            .whenConnected((kv) => this.counter.count(kv, random));
        }
      });
    }
  }

  stop(): void {
    for (const program of this.#programs.values()) program.stop();
  }

  /** Lets each program put and then get a key in each of its keyspaces. Requires: all faults have ended. */
  callAgain(): void {
    if (this.#options.profile.counters) this.#checkCounter();
    const { keyspaces } = this.#options.config();
    for (const [client, own] of Map.groupBy(this.#steps, ({ client }) => client)) {
      const lasts = new Map(own.filter(({ ttlMs }) => ttlMs === 0).map((step) => [step.keyspace, step]));
      const steps = [...lasts.values()].flatMap(({ keyspace, key }): Step[] => {
        const mode = keyspaces.get(keyspace)?.mode;
        if (mode === undefined) return [];
        const level = mode === "strong" ? "LINEARIZABLE" : "QUORUM";
        const get = { ...PLAIN_GET, client, keyspace, key, level } as const;
        return [{ ...get, op: "put", value: `last of ${client}` }, get];
      });
      this.#expectSuccess(this.#programs.get(client), steps);
    }
  }

  /** Records the calls that are still in progress. */
  finish(): void {
    for (const { recorder } of this.#programs.values()) recorder.finish();
  }

  #checkCounter(): void {
    this.#programOf({ client: FIRST_COUNTING, coordinator: "" }).whenConnected((kv) =>
      this.counter.check(kv).catch((error) =>
        this.#options.world.violate(
          "calm_call",
          `the counter cannot be read: ${failureOf(error).message}`,
          failureOf(error).code,
        )
      )
    );
  }

  #expectSuccess(program: Program | undefined, [step, ...rest]: readonly Step[]): void {
    if (step === undefined) return;
    program?.call(step, (operation, { hasMetClockSkew }) => {
      if (!UNREACHABLE.includes(operation.code ?? "")) return this.#expectSuccess(program, rest);
      // Excuse a timeout that follows `clock_skew`, because a load balancer may keep choosing the replica whose clock
      // is ahead, and so use up the call's time limit.
      const wasHeldUp = hasMetClockSkew && this.#options.balancer !== undefined;
      if (operation.code === "timeout" && wasHeldUp) return this.#expectSuccess(program, rest);
      if (operation.code === "unavailable" && operation.coordinator === "" && program.mayBeStranded) return;
      this.#options.world.violate(
        "calm_call",
        `after the faults, ${describeOperation(operation)}`,
        operation.code,
      );
    });
  }

  #programOf({ client, coordinator }: Pick<Step, "client" | "coordinator">): Program {
    const program = this.#programs.get(client) ??
      new Program({ ...this.#options, program: client }, coordinator);
    this.#programs.set(client, program);
    return program;
  }
}

const PLAIN_GET = {
  atMs: 0,
  op: "get",
  value: "",
  valueChars: 0,
  escaped: false,
  ttlMs: 0,
  isBlind: true,
  trace: false,
  coordinator: "",
} as const;
