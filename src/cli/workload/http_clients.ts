/** The clients of `workload --servers`, which record the history of another store. @module */
import { Random } from "../../base/random.ts";
import { encodeCompletion, encodeInvocation } from "../../checker/history/encoder.ts";
import type { Operation } from "../../checker/history/history.ts";
import { pauseFor } from "../text/stop_signal.ts";
import { BACK_OFF_MS, type WorkloadClientsOptions } from "./clients.ts";
import { askStore, type HttpStore, serverName } from "./http_store.ts";

const WANDER_PER_MILLE = 50;

/** Until a get has found nothing, one request in this many asks for a key that nobody puts. */
const PROBE_EVERY = 10;

interface HttpClientsOptions extends Pick<WorkloadClientsOptions, "plan" | "seed" | "run" | "history"> {
  readonly store: HttpStore;
  /** Gets each kind of failure once for each server. */
  readonly note: (text: string) => void;
}

export class HttpClients {
  readonly counts: Record<Operation["outcome"], number> = { ok: 0, fail: 0, info: 0 };
  readonly #options: HttpClientsOptions;
  readonly #noted = new Set<string>();
  readonly #serving = new Set<URL>();
  #valueCount = 0;
  #hasReadBack = false;
  #hasFoundNothing = false;

  constructor(options: HttpClientsOptions) {
    this.#options = options;
  }

  /** Why the run could not have shown a lost write, if so. */
  get inconclusive(): string | undefined {
    if (!this.#hasReadBack) {
      return "no get returned a value that was put: do --put, --get and --field fit this store?";
    }
    if (this.#hasFoundNothing) return undefined;
    return "no get reported a missing key, so a lost key would go unnoticed: answer such a get with status 404";
  }

  /** Runs all clients until the time is up or the signal is aborted; resolves after the last answer. */
  async run(signal: AbortSignal): Promise<void> {
    const { plan: { clients }, store, note } = this.#options;
    await Promise.all(Array.from({ length: clients }, (_, index) => this.#runClient(index + 1, signal)));
    for (const server of store.servers) {
      if (!this.#serving.has(server)) note(`${server.host} was not tested: no request through it succeeded`);
    }
  }

  async #runClient(client: number, signal: AbortSignal): Promise<void> {
    const { plan, seed, run, history, store: { servers } } = this.#options;
    const random = Random.of(seed, `workload of client ${client}`);
    const endMs = plan.seconds * 1000;
    let server = servers[(client - 1) % servers.length]!;
    let dueMs = 0;
    for (let count = client; dueMs < endMs; count++) {
      await pauseFor(dueMs - history.nowMs(), signal);
      if (signal.aborted) return;
      const key = `${run}-${random.below(plan.keys)}`;
      const value = random.chance(plan.getPerMille) ? undefined : `${run}.${++this.#valueCount}`;
      const isProbe = !this.#hasFoundNothing && count % PROBE_EVERY === 0;
      const isOk = await this.#ask(
        server,
        isProbe ? { client, key: `${run}-missing` } : { client, key, value },
      );
      // Leaves a failing server. Why: if only a leader answers, most requests must still succeed.
      const other = servers[random.below(servers.length)]!;
      if (random.chance(WANDER_PER_MILLE) || !isOk) server = other;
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
    if (completion.outcome === "ok") {
      this.#serving.add(server);
      this.#hasReadBack ||= completion.value?.startsWith(run) === true;
      this.#hasFoundNothing ||= op === "get" && completion.value === undefined;
      return true;
    }
    const failure = `${op} through ${server.host}: ${completion.code}`;
    if (!this.#noted.has(failure)) note(failure);
    this.#noted.add(failure);
    return false;
  }
}
