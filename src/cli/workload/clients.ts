/**
 * The clients of `workload`, which send requests from the simulator's generator and record a history.
 * @module
 */
import { Random } from "../../base/random.ts";
import { encodeCompletion, encodeInvocation } from "../../checker/history/encoder.ts";
import type { Operation } from "../../checker/history/history.ts";
import { hasLost } from "../../checker/register/register.ts";
import type { Caller } from "../../client/caller.ts";
import type { KeyspaceConfig } from "../../config/keyspace.ts";
import { ClientContexts } from "../../sim/clients/contexts.ts";
import { beginOperation, type KeyRequest, recordOperation, requestOf } from "../../sim/clients/record.ts";
import { ClientSession } from "../../sim/clients/session.ts";
import { drawClientSteps, type StepKeyspace } from "../../sim/clients/steps.ts";
import { ClientValues } from "../../sim/clients/values.ts";
import { pauseFor } from "../text/stop_signal.ts";
import type { WorkloadCluster } from "./cluster.ts";
import type { HistoryWriter } from "./history_writer.ts";
import { valuePrefix } from "./keys.ts";
import type { WorkloadPlan } from "./plan.ts";

/** Pause after a failed request, so that the history does not fill up with failures. */
export const BACK_OFF_MS = 100;

/** A client skips requests that are more than this far behind schedule. */
const LATE_MS_MAX = 1000;

/** Values are padded to a random length, up to this maximum. */
const VALUE_CHARS = 40;

/** Options of the clients. */
export interface WorkloadClientsOptions {
  readonly plan: WorkloadPlan;
  readonly seed: number;
  /** A run id that is part of every value, so that values from an earlier run can be recognized. */
  readonly run: string;
  readonly keyspace: KeyspaceConfig;
  readonly keys: StepKeyspace["keys"];
  readonly cluster: WorkloadCluster;
  readonly caller: Caller;
  readonly history: HistoryWriter;
}

/** Answers that a client remembers for later requests. */
export interface ClientState {
  readonly session?: ClientSession;
  /** For a keyspace with siblings: the context of each key, which names the versions that the client has seen. */
  readonly contexts?: ClientContexts;
  /** Values of keys in a strong keyspace, for compare-and-set. */
  readonly values?: ClientValues;
  /** Whether this request ignores `contexts` and `values`, as if the client had never read the key. */
  readonly isBlind?: boolean;
}

/** All clients, and the outcomes of their operations. */
export class WorkloadClients {
  readonly counts: Record<Operation["outcome"], number> = { ok: 0, fail: 0, info: 0 };
  readonly #options: WorkloadClientsOptions;
  /** The number of operations that `ask` has recorded, including the reads after the workload. */
  writtenCount = 0;
  #valueCount = 0;

  constructor(options: WorkloadClientsOptions) {
    this.#options = options;
  }

  /** The number of operations that the clients have completed. */
  get total(): number {
    return this.counts.ok + this.counts.fail + this.counts.info;
  }

  /** Runs all clients until the time is up or the signal is aborted; resolves after the last answer. */
  async run(signal: AbortSignal): Promise<void> {
    const numbers = Array.from({ length: this.#options.plan.clients }, (_, index) => index + 1);
    await Promise.all(numbers.map((number) => this.#runClient(number, signal)));
  }

  /**
   * Sends one request, and records its start and its end. Requires: the client has no other request in
   * flight.
   */
  async ask(
    client: number,
    caller: Caller,
    plainRequest: KeyRequest,
    { session, contexts, values, isBlind = false }: ClientState = {},
  ): Promise<Operation> {
    const { history, keyspace: { siblings }, cluster: { copies } } = this.#options;
    const first = caller.resolveCoordinator();
    const invokedMs = history.nowMs();
    const carried = session?.carried(plainRequest) ?? plainRequest;
    // With siblings, a write replaces only the versions in its context, so the history records the context of
    // each write.
    const named = siblings
      ? contexts?.name(carried, { isBlind }) ?? { request: carried, context: [] }
      : undefined;
    const request = named?.request ?? values?.expect(carried, { isBlind }) ?? carried;
    const begun = {
      client,
      coordinator: first,
      request,
      invokedMs,
      copies,
      context: named?.context,
      session: session?.name,
    };
    history.write(encodeInvocation(beginOperation(begun)));
    const { result, replica } = await caller.request(request);
    session?.onAnswer(result);
    const asked = { ...begun, coordinator: replica, endedMs: history.nowMs() };
    const operation = recordOperation(asked, result);
    if (named) contexts?.onAnswer(named, operation, result);
    values?.onAnswer(request, operation);
    history.write(encodeCompletion(operation, replica === first ? {} : { coordinator: replica }));
    this.writtenCount++;
    return operation;
  }

  async #runClient(number: number, signal: AbortSignal): Promise<void> {
    const { plan, seed, run, keyspace, keys, cluster, history, caller } = this.#options;
    const own = caller.another();
    const contexts = new ClientContexts();
    const isStrong = keyspace.mode === "strong";
    const values = isStrong ? new ClientValues() : undefined;
    const session = plan.hasSessions ? new ClientSession(number) : undefined;
    const steps = drawClientSteps(Random.of(seed, `workload of client ${number}`), {
      client: number,
      replicas: cluster.ids,
      getPerMille: plan.getPerMille,
      deletePerMille: 100,
      valueChars: VALUE_CHARS,
      wanderPerMille: 50,
      // Requests are not traced. Why: a traced request waits for every replica, so a down replica delays it.
      tracePerMille: 0,
      levelsOf: (op) => [(op === "get" ? plan.readLevel : plan.writeLevel) ?? "QUORUM"],
      keyspacesAt: () => [{
        name: keyspace.name,
        keys,
        siblings: keyspace.siblings,
        isStrong,
      }],
      nextValue: () => `${valuePrefix(run, keyspace)}.${++this.#valueCount}`,
      firstMs: 0,
      meanMs: plan.clients * 1000 / plan.rate,
    });
    const startMs = history.nowMs();
    for (const step of steps) {
      if (step.atMs >= plan.seconds * 1000 || signal.aborted) break;
      const dueMs = startMs + step.atMs;
      if (history.nowMs() - dueMs > LATE_MS_MAX) continue;
      if (step.coordinator !== "") {
        own.link.learn(cluster.members);
        own.turnTo(step.coordinator, { stays: false });
      }
      await pauseFor(dueMs - history.nowMs(), signal);
      if (signal.aborted) break;
      const operation = await this.ask(number, own, requestOf(step), {
        session,
        contexts,
        values,
        isBlind: step.isBlind,
      });
      const { outcome } = operation;
      this.counts[outcome]++;
      if (outcome !== "ok" && !hasLost(operation)) await pauseFor(BACK_OFF_MS, signal);
    }
    own.close();
  }
}
