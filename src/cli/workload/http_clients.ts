/** The clients of `workload --servers`, which record the history of another store. @module */
import { Random } from "../../base/random.ts";
import { encodeCompletion, encodeInvocation } from "../../checker/history/encoder.ts";
import type { Operation } from "../../checker/history/history.ts";
import { pauseFor } from "../text/stop_signal.ts";
import { BACK_OFF_MS, type WorkloadClientsOptions } from "./clients.ts";
import { askStore, type HttpStore, serverName } from "./http_store.ts";

const WANDER_PER_MILLE = 50;

interface HttpClientsOptions extends Pick<WorkloadClientsOptions, "plan" | "seed" | "run" | "history"> {
  readonly store: HttpStore;
  /** Gets each kind of failure once for each server. */
  readonly note: (text: string) => void;
}

export class HttpClients {
  readonly counts: Record<Operation["outcome"], number> = { ok: 0, fail: 0, info: 0 };
  /** Whether any get returned a value of this run. If none did, the flags probably do not fit the store. */
  hasReadBack = false;
  readonly #options: HttpClientsOptions;
  readonly #noted = new Set<string>();
  #valueCount = 0;

  constructor(options: HttpClientsOptions) {
    this.#options = options;
  }

  /** Runs all clients until the time is up or the signal is aborted; resolves after the last answer. */
  async run(signal: AbortSignal): Promise<void> {
    const { clients } = this.#options.plan;
    await Promise.all(Array.from({ length: clients }, (_, index) => this.#runClient(index + 1, signal)));
  }

  async #runClient(client: number, signal: AbortSignal): Promise<void> {
    const { plan, seed, run, history, store: { servers } } = this.#options;
    const random = Random.of(seed, `workload of client ${client}`);
    const endMs = plan.seconds * 1000;
    let server = servers[(client - 1) % servers.length]!;
    for (let dueMs = 0; dueMs < endMs;) {
      await pauseFor(dueMs - history.nowMs(), signal);
      if (signal.aborted) return;
      const key = `${run}-${random.below(plan.keys)}`;
      const value = random.chance(plan.getPerMille) ? undefined : `${run}.${++this.#valueCount}`;
      const isOk = await this.#ask(server, { client, key, value });
      if (random.chance(WANDER_PER_MILLE)) server = servers[random.below(servers.length)]!;
      const gapMs = random.between(0, 2000) * plan.clients / plan.rate;
      dueMs = Math.max(dueMs + gapMs, history.nowMs() + (isOk ? 0 : BACK_OFF_MS));
    }
  }

  async #ask(server: URL, request: Pick<Operation, "client" | "key" | "value">): Promise<boolean> {
    const { history, store, run, note } = this.#options;
    const op = request.value === undefined ? "get" : "put";
    const begun = {
      ...request,
      op,
      required: 0,
      coordinator: serverName(store, server),
      invokedMs: history.nowMs(),
    } as const;
    history.write(encodeInvocation(begun));
    const completion = await askStore(store, server, request);
    const endedMs = history.nowMs();
    history.write(encodeCompletion({ ...begun, ...completion, endedMs, gaveUpMs: endedMs, acked: [] }));
    this.counts[completion.outcome]++;
    if (completion.value?.startsWith(run)) this.hasReadBack = true;
    if (completion.outcome === "ok") return true;
    const failure = `${op} through ${server.host}: ${completion.code}`;
    if (!this.#noted.has(failure)) note(failure);
    this.#noted.add(failure);
    return false;
  }
}
