/** The clients of a simulated run. The clients use the real client code, and record the answers. @module */
import type { Result } from "../../base/failure.ts";
import type { Operation } from "../../checker/history/history.ts";
import { hasLost } from "../../checker/register/register.ts";
import { Client, type Outcome } from "../../client/client.ts";
import type { KeyspaceConfig } from "../../config/keyspace.ts";
import type { Failure } from "../../protocol/failure.ts";
import { WATCH_MS_DEFAULT } from "../../protocol/limits.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { Request } from "../../protocol/request.ts";
import type { ClientProfile, Step } from "../scenario/scenario.ts";
import { RequestNumbers, SimLink } from "../world/sim_link.ts";
import type { SimReplica } from "../world/sim_replica.ts";
import type { SimWorld } from "../world/sim_world.ts";
import { ClientContexts } from "./contexts.ts";
import { type KeyRequest, recordOperation, requestOf } from "./record.ts";
import { ClientSession } from "./session.ts";
import { StepLog } from "./step_log.ts";
import { ClientValues } from "./values.ts";

/** The parts of a run that a workload needs. */
export interface WorkloadOptions {
  readonly world: SimWorld;
  readonly replicas: readonly SimReplica[];
  readonly profile: ClientProfile;
  /**
   * The source of request numbers. Pass it if other clients use the same replicas, so that the numbers stay
   * unique.
   */
  readonly numbers?: RequestNumbers;
  readonly configOf: (keyspace: string) => KeyspaceConfig | undefined;
}

interface AskOptions {
  readonly isBlind?: boolean;
  /** The clock of the history, if it is not the virtual time itself. */
  readonly nowMs?: () => number;
}

interface SimClient {
  readonly number: number;
  readonly client: Client;
  readonly steps: Step[];
  readonly session: ClientSession;
  readonly contexts: ClientContexts;
  readonly values: ClientValues;
  /** Whether the client is waiting for an answer, or backing off after a failure. */
  isBusy: boolean;
}

/** The clients of one run. */
export class Workload {
  /** Completed operations by keyspace, in order of completion. */
  readonly operations = new Map<string, Operation[]>();
  /** Traced operations. The answer to a traced request may be delayed after its consistency level is met. */
  readonly traced = new Set<Operation>();
  readonly stepLog = new StepLog();
  readonly numbers: RequestNumbers;
  readonly #options: WorkloadOptions;
  readonly #clients = new Map<number, SimClient>();
  #isOver = false;
  #endedCount = 0;
  #okCount = 0;

  constructor(options: WorkloadOptions) {
    this.#options = options;
    this.numbers = options.numbers ?? new RequestNumbers();
  }

  /** Successes and conflicts per 1000 completed operations; 1000 before the first operation ends. */
  get okPerMille(): number {
    return this.#endedCount === 0 ? 1000 : 1000 * this.#okCount / this.#endedCount;
  }

  /** Schedules all steps. */
  start(steps: readonly Step[]): void {
    const { queue } = this.#options.world;
    for (const step of steps) {
      queue.after(Math.max(0, step.atMs - queue.nowMs), () => {
        const client = this.#clientOf(step.client);
        client.steps.push(step);
        this.#startNext(client);
      });
    }
  }

  /** Stops sending scheduled steps. */
  stop(): void {
    this.#isOver = true;
  }

  /**
   * Sends one request, and records the operation on completion. `done` also receives the answer. Unless
   * `isBlind` is set, a write may include the versions or the value that its client knows. Requires: the
   * client has no other request in progress.
   */
  ask(
    number: number,
    plain: KeyRequest,
    done: (operation: Operation, result: Result<Reply, Failure>) => void,
    { isBlind = true, nowMs = () => this.#options.world.queue.nowMs }: AskOptions = {},
  ): void {
    const { world, profile, configOf } = this.#options;
    const { siblings, mode, replication = 1 } = configOf(plain.keyspace) ?? {};
    const isStrong = mode === "strong";
    const { client, session, contexts, values } = this.#clientOf(number);
    const named = siblings ? contexts.name(plain, { isBlind }) : undefined;
    const request = named?.request ??
      (isStrong ? values.expect(plain, { isBlind }) : plain);
    const { queue } = world;
    const invokedMs = nowMs();
    const onOutcome = ({ result, replica }: Outcome): void => {
      const operation = recordOperation({
        client: number,
        coordinator: replica,
        request,
        invokedMs,
        endedMs: nowMs(),
        copies: replication,
        context: named?.context,
        session: request.session === undefined ? undefined : session.name,
      }, result);
      session.onAnswer(result);
      if (named !== undefined) contexts.onAnswer(named, operation, result);
      else if (isStrong) values.onAnswer(request, operation);
      if (request.trace) this.traced.add(operation);
      this.record(request.keyspace, operation);
      done(operation, result);
    };
    client.begin(queue.nowMs, request, onOutcome);
    queue.after(profile.timeoutMs, () => client.onTick(queue.nowMs));
  }

  /** Adds a completed operation to the history of its keyspace. */
  record(keyspace: string, operation: Operation): void {
    this.#options.world.trace(`client ${operation.client} `, JSON.stringify(operation));
    this.#endedCount++;
    if (operation.outcome === "ok" || hasLost(operation)) this.#okCount++;
    this.operations.getOrInsert(keyspace, []).push(operation);
  }

  /**
   * Sends one request of any kind without recording it. Requires: the client has no other request in
   * progress.
   */
  send(number: number, request: Request, done: (result: Result<Reply, Failure>) => void): void {
    const { world: { queue }, profile } = this.#options;
    const { client } = this.#clientOf(number);
    const waitMs = request.op === "watch" ? request.wait_ms ?? WATCH_MS_DEFAULT : 0;
    client.begin(queue.nowMs, request, ({ result }) => done(result));
    queue.after(profile.timeoutMs + waitMs, () => client.onTick(queue.nowMs));
  }

  /** Sends later requests to another replica, unless the client is pinned to its replica. */
  turnAway(number: number): void {
    this.#clientOf(number).client.turnAway();
  }

  /** Sends later requests to `replica` first. With `stays`, the client tries no other replica. */
  turnTo(number: number, replica: string, { stays }: { readonly stays: boolean }): void {
    this.#clientOf(number).client.turnTo(replica, { stays });
  }

  /** Starts the next step that is due. */
  #startNext(client: SimClient): void {
    if (client.isBusy || this.#isOver) return;
    const step = client.steps.shift();
    if (step === undefined) return;
    client.isBusy = true;
    if (step.coordinator !== "") client.client.turnTo(step.coordinator, { stays: false });
    const { world, profile } = this.#options;
    const done = ({ outcome }: Operation): void => {
      const next = (): void => {
        client.isBusy = false;
        this.#startNext(client);
      };
      if (outcome === "ok" || profile.backOffMs === 0) next();
      else world.queue.after(profile.backOffMs, next);
    };
    this.stepLog.onSent(step);
    this.take(step, (operation, result) => {
      this.stepLog.onAnswer(step, result);
      done(operation);
    });
  }

  /** Sends the request of a step now, to the client's present replica. */
  take(step: Step, done: (operation: Operation, result: Result<Reply, Failure>) => void): void {
    const request = requestOf(step);
    const { session } = this.#clientOf(step.client);
    this.ask(step.client, this.#options.profile.sessions ? session.carried(request) : request, done, step);
  }

  #clientOf(number: number): SimClient {
    const known = this.#clients.get(number);
    if (known !== undefined) return known;
    const { world, replicas, profile } = this.#options;
    const random = world.draw(`client ${number}`);
    const link = new SimLink({ world, random, replicas, numbers: this.numbers });
    const ids = replicas.map(({ id }) => id);
    const client = new Client({ replicas: ids, timeoutMs: profile.timeoutMs, link });
    client.turnTo(random.pick(ids), { stays: false });
    const made = {
      number,
      client,
      steps: [],
      session: new ClientSession(number),
      contexts: new ClientContexts(),
      values: new ClientValues(),
      isBusy: false,
    };
    this.#clients.set(number, made);
    return made;
  }
}
