/** The clients of `workload --servers`, which record the history of another store. @module */
import { Random } from "../../base/random.ts";
import { encodeCompletion, encodeInvocation } from "../../checker/history/encoder.ts";
import type { Operation } from "../../checker/history/history.ts";
import { pauseFor } from "../text/stop_signal.ts";
import { BACK_OFF_MS, type WorkloadClientsOptions } from "./clients.ts";
import { CLIENT_BEFORE } from "./ends.ts";
import { HttpEvidence } from "./http_evidence.ts";
import { askStore, type Completion, type HttpStore, serverName } from "./http_store.ts";

const WANDER_PER_MILLE = 50;

/**
 * Until some get has reported a missing key, every Nth request is a probe: a get of a key that no client puts. The
 * probe shows whether the store's answer for a missing key is recognized. With a range of integer keys there are no
 * probes, because any such key may have a value from an earlier run.
 */
const PROBE_EVERY = 10;

interface HttpClientsOptions extends Pick<WorkloadClientsOptions, "plan" | "seed" | "run" | "history"> {
  readonly store: HttpStore;
  /** Prints a message for the user. Each kind of failure is reported only once for each server. */
  readonly note: (text: string) => void;
}

export class HttpClients {
  readonly counts: Record<Operation["outcome"], number> = { ok: 0, fail: 0, info: 0 };
  /** The number of other operations in the history: values from earlier runs, and final reads. */
  readonly others = { before: 0, after: 0 };
  readonly evidence: HttpEvidence;
  /** The latest end time among the puts that may have taken effect. */
  lastPutMs = 0;
  readonly #options: HttpClientsOptions;
  readonly #noted = new Set<string>();
  readonly #serving = new Set<URL>();
  /** The servers that have sent any HTTP response of their own, even an error. */
  readonly #answering = new Set<URL>();
  readonly #writtenKeys = new Set<string>();
  readonly #leftovers = new Set<string>();
  #valueCount = 0;

  constructor(options: HttpClientsOptions) {
    this.#options = options;
    this.evidence = new HttpEvidence(options.run, options.plan.firstKey === undefined);
  }

  /** The keys of all puts that may have happened. */
  get writtenKeys(): string[] {
    return [...this.#writtenKeys];
  }

  /** The reason why the run proves nothing, if a server has never answered. */
  get inconclusive(): string | undefined {
    const silent = this.#options.store.servers.filter((server) => !this.#answering.has(server));
    if (silent.length === 0) return undefined;
    const hosts = silent.map(({ host }) => host).join(", ");
    return `${hosts} never answered: start each server of --servers, and run long enough to ask them all`;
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
      const index = random.below(plan.keys);
      const key = plan.firstKey === undefined ? `${run}-${index}` : String(plan.firstKey + index);
      const value = random.chance(plan.getPerMille) ? undefined : `${run}.${++this.#valueCount}`;
      const isProbe = this.evidence.needsProbe && count % PROBE_EVERY === 0;
      const { outcome } = await this.ask(
        server,
        isProbe ? { client, key: `${run}-missing` } : { client, key, value },
      );
      const isOk = outcome === "ok";
      // After a failure, and sometimes without one, pick a server at random. Otherwise most requests would fail
      // in a store where only the leader answers.
      const other = servers[random.below(servers.length)]!;
      if (random.chance(WANDER_PER_MILLE) || !isOk) server = other;
      const gapMs = random.between(0, 2000) * plan.clients / plan.rate;
      dueMs = Math.max(dueMs + gapMs, history.nowMs() + (isOk ? 0 : BACK_OFF_MS));
    }
  }

  /** Sends a put, or without `value` a get, and records it. */
  async ask(server: URL, request: Pick<Operation, "client" | "key" | "value">): Promise<Completion> {
    const { history, store, plan } = this.#options;
    const op = request.value === undefined ? "get" : "put";
    const begun = {
      ...request,
      op,
      required: 0,
      coordinator: serverName(store, server),
      invokedMs: history.nowMs(),
    } as const;
    history.write(encodeInvocation(begun));
    const { exchange, ...completion } = await askStore(store, server, request);
    const endedMs = history.nowMs();
    history.write(encodeCompletion({ ...begun, ...completion, endedMs, gaveUpMs: endedMs, acked: [] }));
    if (request.client <= plan.clients) this.counts[completion.outcome]++;
    else this.others.after++;
    this.evidence.add({ ...begun, ...completion }, exchange);
    if (op === "put" && completion.outcome !== "fail") {
      this.#writtenKeys.add(request.key);
      this.lastPutMs = endedMs;
    }
    if (completion.value !== undefined) this.#recordLeftover(request.key, completion.value);
    if (exchange.isReached) this.#answering.add(server);
    if (completion.outcome === "ok") this.#serving.add(server);
    else this.#noteOnce(`${op} through ${server.host}: ${completion.code}`);
    return completion;
  }

  /**
   * An integer key may still have a value from an earlier run. When a get returns such a value, records it as a put
   * that ended at time 0, so that the checker accepts the value until it is overwritten. Reading all keys before the
   * run instead would miss the values of a server that is down then.
   */
  #recordLeftover(key: string, value: string): void {
    const { plan, run, history } = this.#options;
    const name = `${key} ${value}`;
    if (plan.firstKey === undefined || value.includes(run) || this.#leftovers.has(name)) return;
    this.#leftovers.add(name);
    const put = { client: CLIENT_BEFORE, op: "put", key, value, required: 0, coordinator: "" } as const;
    const done = { ...put, invokedMs: 0, endedMs: 0, outcome: "ok", acked: [] } as const;
    history.write(encodeInvocation(done) + encodeCompletion(done));
    this.others.before++;
  }

  #noteOnce(failure: string): void {
    if (!this.#noted.has(failure)) this.#options.note(failure);
    this.#noted.add(failure);
  }
}
