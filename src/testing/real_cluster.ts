/**
 * A cluster of real processes for tests. Most methods have the same names and meanings as in
 * `src/sim/sim_cluster.ts`, so that many tests can run on either cluster. Time is real, so tests wait for
 * conditions instead of fixed times.
 *
 * ```ts
 * await using cluster = await RealCluster.start();
 * await cluster.partition(["r1", "r2"], ["r3", "r4"]);
 * await cluster.put(7, "hello", { level: "TWO", through: "r1" });
 * await cluster.heal();
 * await cluster.assertConverged();
 * ```
 * @module
 */
import process from "node:process";
import { judgeConvergence } from "../checker/convergence.ts";
import type { FinalState, History, Holders, Operation } from "../checker/history/history.ts";
import type { Model } from "../checker/judge.ts";
import { renderTimeline } from "../checker/timeline/timeline.ts";
import type { Verdict } from "../checker/verdict.ts";
import { readConfigFile } from "../config/file/config_file.ts";
import { askHoldings } from "../cli/view/cluster.ts";
import { KeyHolders } from "../cli/view/holders.ts";
import { snapshotOf } from "../cli/workload/ends.ts";
import type { ClusterConfig, Member } from "../config/cluster.ts";
import { collectsTombstones, type KeyspaceConfig } from "../config/keyspace.ts";
import { hasSocketTable } from "../host/socket_table.ts";
import { FAULT_MS_MAX } from "../protocol/limits.ts";
import type { Status } from "../protocol/status.ts";
import type { FaultRequest, WireKey } from "../protocol/request.ts";
import { judgeRunning } from "../sim/calls/recorded.ts";
import { type KeyRequest, recordOperation } from "../sim/clients/record.ts";
import { ActiveFaults } from "../sim/faults/active_faults.ts";
import {
  CONVERGENCE_FIELDS,
  requireAskOptions,
  requireFields,
  UNTIL_FIELDS,
} from "../sim/scenario/given_options.ts";
import { type AskOptions, type EndedRequest, succeeded } from "../sim/sim_cluster.ts";
import { type ClusterOptions, makePrivate } from "./cluster_toml.ts";
import { eventually } from "./eventually.ts";
import { LazyCaller } from "./lazy_caller.ts";
import { planFault, type RealFault } from "./real_fault.ts";
import { RealRecord } from "./real_record.ts";
import { ReplicaSet } from "./replica_set.ts";
import { Watchdog } from "./watchdog.ts";

/**
 * The configuration of a `RealCluster`. `keyspace` and `settings` take the same fields as the tables of these names
 * in `cluster.toml`.
 */
export interface RealClusterOptions extends Pick<ClusterOptions, "replicas" | "settings"> {
  /** The keyspaces by name. The first one is the default. */
  readonly keyspace?: Required<ClusterOptions>["keyspaces"];
}

/** The default time limit of `until` and `assertConverged`. It is long enough for a busy machine. */
const WITHIN_MS = 30_000;

/** `QUARTET_KEEP=1` keeps the directories of all clusters. */
const KEEPS_ALWAYS = (Deno.env.get("QUARTET_KEEP") ?? "") !== "";

/**
 * A cluster of real replica processes for a test, with its own ports and directory. It has four replicas by default.
 *
 * End it with `await using` or `stop`. If a test exits without either, a watchdog process kills the replicas.
 *
 * With `QUARTET_BINARY=dist/quartet`, the replicas run that binary.
 */
export class RealCluster implements AsyncDisposable {
  readonly #processes: ReplicaSet;
  readonly #watchdog: Watchdog;
  readonly #config: ClusterConfig;
  readonly #caller: LazyCaller;
  readonly #record = new RealRecord();
  readonly #activeFaults: ActiveFaults;
  /** The replicas that were killed, and have not yet restarted and become ready. */
  readonly #away = new Set<string>();
  #clientCount = 0;
  #keepsDirectory = false;
  #stopped: Promise<void> | undefined;

  private constructor(processes: ReplicaSet, watchdog: Watchdog, config: ClusterConfig) {
    this.#watchdog = watchdog;
    this.#processes = processes;
    this.#config = config;
    this.#activeFaults = new ActiveFaults(processes.ids);
    this.#caller = new LazyCaller(config);
  }

  /**
   * Starts all replicas, and waits until each replica sees all others as alive. Throws `TypeError` if an option is
   * invalid.
   */
  static async start(options: RealClusterOptions = {}): Promise<RealCluster> {
    requireFields("RealCluster.start", options, {
      replicas: "number",
      keyspace: "object",
      settings: "object",
    });
    const { keyspace: keyspaces = { main: {} }, ...others } = options;
    const processes = new ReplicaSet({ ...others, keyspaces, top: { faults: true }, http: true });
    // Ask only for the table, because Node cannot try netlink. A secret that is not needed does no harm.
    if (!hasSocketTable()) makePrivate(processes.config);
    const config = await readConfigFile(processes.config);
    if (!config.ok) {
      await processes[Symbol.asyncDispose]();
      throw new TypeError(config.failure.join("; "));
    }
    const watchdog = new Watchdog(processes.directory);
    try {
      await processes.begin();
    } catch (error) {
      await watchdog.stop();
      throw error;
    }
    const cluster = new RealCluster(processes, watchdog, config.value);
    if (KEEPS_ALWAYS) cluster.keepDirectory();
    return cluster;
  }

  /** Milliseconds since the cluster started. */
  get nowMs(): number {
    return this.#record.nowMs;
  }

  get ids(): readonly string[] {
    return this.#processes.ids;
  }

  /** The addresses of all replicas, such as `127.0.0.1:7411`, for `connect`. */
  get addresses(): readonly string[] {
    return this.#processes.places.map(({ host, port }) => `${host}:${port}`);
  }

  /** The HTTP address of a replica, such as `http://127.0.0.1:8411`. */
  url(id: string): string {
    this.#requireKnown(id);
    const { host, httpPort } = this.#processes.places.find((place) => place.id === id)!;
    return `http://${host}:${httpPort}`;
  }

  /** The directory of the configuration, the data and the logs. */
  get directory(): string {
    return this.#processes.directory;
  }

  /** The path of `cluster.toml`, for `quartet` commands that a test runs. */
  get config(): string {
    return this.#processes.config;
  }

  /**
   * Keeps the directory after the test, so that you can inspect the logs and the data. Call this when a test has
   * failed.
   */
  keepDirectory(): void {
    this.#keepsDirectory = true;
    this.#watchdog.keepDirectory();
  }

  /** The last lines of each replica's log, as text to print when a test fails. */
  logs(): string {
    return this.#processes.logs();
  }

  /** Whether the process of the replica is running. */
  isRunning(id: string): boolean {
    return this.#processes.isRunning(id);
  }

  /** The process id of a replica. Requires: the replica is running. */
  pid(id: string): number {
    return this.#processes.pid(id);
  }

  /** Writes a value. Throws `RequestFailedError` if the write fails. */
  async put(key: WireKey, value: string, options: AskOptions = {}): Promise<Operation> {
    return succeeded(
      await this.#ask({ op: "put", key, value, ...this.#whereAndHow("put", options) }, options),
    );
  }

  /** Deletes a value. Throws `RequestFailedError` if the delete fails. */
  async delete(key: WireKey, options: AskOptions = {}): Promise<Operation> {
    return succeeded(
      await this.#ask({ op: "delete", key, ...this.#whereAndHow("delete", options) }, options),
    );
  }

  /** Reads a value; undefined if the key has none. Throws `RequestFailedError` if the read fails. */
  async get(key: WireKey, options: AskOptions = {}): Promise<string | undefined> {
    return succeeded(await this.#ask({ op: "get", key, ...this.#whereAndHow("get", options) }, options))
      .value;
  }

  /** Sends a request as a new client, and waits for its outcome. A failed request does not throw. */
  async ask(request: KeyRequest, options: Pick<AskOptions, "through"> = {}): Promise<Operation> {
    requireFields("ask", options, { through: "string" });
    return (await this.#ask(request, options)).operation;
  }

  async #ask(request: KeyRequest, { through }: Pick<AskOptions, "through">): Promise<EndedRequest> {
    if (through !== undefined) this.#requireKnown(through);
    const client = ++this.#clientCount;
    const invokedMs = this.nowMs;
    const { result, replica } = await this.#caller.use((caller) =>
      through === undefined ? caller.request(request) : caller.ask(through, request)
    );
    const copies = this.#keyspace(request.keyspace).replication;
    const asked = { client, coordinator: replica, request, invokedMs, endedMs: this.nowMs, copies };
    const operation = recordOperation(asked, result);
    this.#record.onOperation(request.keyspace, operation);
    return { operation, result };
  }

  /**
   * Waits until the condition holds. Throws after `withinMs`, which is 30 s by default, and then keeps the directory.
   * `what` describes the condition in the error.
   */
  async until(
    condition: () => boolean | Promise<boolean>,
    options: { readonly withinMs?: number; readonly what?: string } = {},
  ): Promise<void> {
    requireFields("until", options, UNTIL_FIELDS);
    const { withinMs = WITHIN_MS, what = "the condition holds" } = options;
    try {
      await eventually(condition, { withinMs, what });
    } catch (error) {
      this.keepDirectory();
      throw error;
    }
  }

  /**
   * Cuts the connections between `some` and `others` until `heal`. Without `others`, isolates `some` from all
   * other replicas.
   */
  async partition(some: readonly string[], others: readonly string[] = []): Promise<void> {
    await this.fault({ kind: "partition", replicas: some, peers: others });
  }

  /**
   * Injects a fault that lasts for `forMs`, or until `heal`. Only a `wipe` affects stopped replicas. Resolves when
   * the fault is active. The other replicas detect a partition or a pause only after a timeout.
   */
  async fault(fault: RealFault): Promise<void> {
    const { kind, replicas, forMs = 0 } = fault;
    const planned = planFault(fault, this.ids);
    this.#record.onFault(fault);
    if (kind === "kill" || kind === "wipe") {
      await this.kill(...replicas);
      if (kind === "wipe") await Promise.all(replicas.map((id) => this.#wipe(id)));
      return;
    }
    this.#activeFaults.onFault(fault, this.nowMs);
    const until = { for_ms: forMs > 0 ? forMs : FAULT_MS_MAX };
    await Promise.all(
      [...planned].map(([id, each]) =>
        this.#disturb(id, { op: "fault", action: "set", fault: each, ...until })
      ),
    );
  }

  /**
   * Kills replicas with SIGKILL. Resolves when the processes have ended. The replicas stay down until
   * `restart` or `heal`.
   */
  async kill(...ids: string[]): Promise<void> {
    for (const id of ids) this.#away.add(id);
    this.#activeFaults.onFault({ kind: "kill", replicas: ids }, this.nowMs);
    await Promise.all(ids.map((id) => this.#processes.kill9(id)));
  }

  /** Starts stopped replicas. Resolves when they are ready. */
  async restart(...ids: string[]): Promise<void> {
    const down = ids.filter((id) => !this.#processes.isRunning(id));
    await Promise.all(down.map(async (id) => {
      await this.#processes.start(id);
      this.#away.delete(id);
    }));
  }

  /** Ends all faults: restores connections and clocks, and starts stopped replicas. */
  async heal(): Promise<void> {
    await Promise.all(this.ids.map((id) => this.#disturb(id, { op: "fault", action: "heal" })));
    await this.restart(...this.ids);
    this.#activeFaults.onHeal();
  }

  /** The status that a replica reports; undefined if the replica does not answer. */
  async status(id: string): Promise<Status | undefined> {
    this.#requireKnown(id);
    const { result } = await this.#caller.use((caller) => caller.ask(id, { op: "status" }));
    return result.ok && result.value.kind === "status" ? result.value.status : undefined;
  }

  /**
   * The versions that a replica stores, by key; empty if the replica is stopped. Throws if a running replica
   * does not answer.
   */
  async held(replica: string, keyspace: string = this.#config.defaultKeyspace): Promise<FinalState> {
    const member = this.#requireKnown(replica);
    const view = await this.#caller.use((caller) => askHoldings(caller, [member], keyspace, []));
    const failure = view.failures.get(replica);
    // Throw if a running replica does not answer. Otherwise that replica would look empty, and if no replica
    // answered, all copies would look equal.
    if (failure !== undefined && this.#processes.isRunning(replica)) {
      throw new Error(`${replica} does not list its versions: ${failure.message}`);
    }
    return snapshotOf(view, replica, this.nowMs).state;
  }

  /**
   * Waits until the replicas of each keyspace are ready and store the same versions. Throws after `withinMs`.
   * The error names a replica that is not ready or a key that differs, and the active faults.
   */
  async assertConverged(options: { readonly withinMs?: number } = {}): Promise<void> {
    requireFields("assertConverged", options, CONVERGENCE_FIELDS);
    const { withinMs = WITHIN_MS } = options;
    let left: string | undefined;
    const isConverged = async (): Promise<boolean> => {
      left = await this.#difference();
      return left === undefined;
    };
    try {
      await this.until(isConverged, { withinMs });
    } catch (cause) {
      const still = this.#activeFaults.describe(this.nowMs, (id) => this.#away.has(id));
      throw new Error(`${left ?? "copies could not be compared"}, after ${withinMs} ms${still}`, { cause });
    }
  }

  /**
   * The history of a keyspace: the operations of its clients, and the versions that running replicas store now.
   */
  async history(keyspace: string = this.#config.defaultKeyspace): Promise<History> {
    const config = this.#keyspace(keyspace);
    const serving = [...this.#holders(config).any].filter((id) => this.#isServing(id));
    const states = await this.#states(config, serving);
    // Leave out any replica that has stopped while it was being asked, because its data is unknown, not empty.
    for (const id of serving) if (!this.#isServing(id)) states.delete(id);
    const history = this.#record.history(config, this.ids, states);
    const keys = history.operations.map(({ key }) => key);
    return { ...history, ...this.#comparison(config, states, keys) };
  }

  /**
   * Checks the history of a keyspace against a consistency model, and returns the verdict. Under the model `quorum`,
   * the running replicas must also store the same versions.
   */
  async verdict(model: Model, keyspace?: string): Promise<Verdict> {
    return judgeRunning(await this.history(keyspace), model);
  }

  /** The history and the verdict as an HTML page, to be saved in a file. */
  async timeline(model: Model, keyspace?: string): Promise<string> {
    const history = await this.history(keyspace);
    return renderTimeline(history, judgeRunning(history, model));
  }

  /**
   * Stops the replicas and removes their directory. After a failure, or with `QUARTET_KEEP=1`, it keeps the directory
   * and prints its path.
   *
   * Throws an error with the logs if a replica has exited unexpectedly. Calling `stop` again gives the same result.
   */
  stop(): Promise<void> {
    return this.#stopped ??= this.#stop();
  }

  /** Calls `stop`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #stop(): Promise<void> {
    const { deaths } = this.#processes;
    this.#caller.close();
    const logs = deaths.length > 0 ? this.logs() : "";
    if (this.#keepsDirectory || deaths.length > 0) {
      this.#processes.keepDirectory();
      process.stdout.write(`kept: ${this.directory}\n`);
    }
    await this.#processes[Symbol.asyncDispose]().finally(() => this.#watchdog.stop());
    if (deaths.length > 0) throw new Error(`a replica ended unexpectedly: ${deaths.join("; ")}\n${logs}`);
  }

  async #difference(): Promise<string | undefined> {
    for (const keyspace of this.#config.keyspaces.values()) {
      for (const id of this.#holders(keyspace).any) {
        const status = await this.status(id);
        if (!status?.ready || status.recovering) return `${id} is not ready`;
      }
      const states = await this.#states(keyspace, [...this.#holders(keyspace).any]);
      const [first] = judgeConvergence(states, this.#comparison(keyspace, states));
      if (first !== undefined) return `keyspace ${keyspace.name}: ${first.sentence}`;
    }
    return undefined;
  }

  async #disturb(id: string, request: FaultRequest): Promise<void> {
    if (!this.#isServing(id)) return;
    const { result } = await this.#caller.use((caller) => caller.ask(id, request));
    // Ignore the failure if the replica was killed in the meantime, because a stopped replica has no faults to start
    // or end.
    if (result.ok || !this.#isServing(id)) return;
    throw new Error(`${id} did not start or end a fault: ${result.failure.message}`);
  }

  #isServing(id: string): boolean {
    return !this.#away.has(id) && this.#processes.isRunning(id);
  }

  async #wipe(id: string): Promise<void> {
    await Deno.remove(this.#processes.dataDirectory(id), { recursive: true });
    this.#record.onDiskLoss(id);
  }

  #whereAndHow(call: string, options: AskOptions): {
    readonly level: NonNullable<AskOptions["level"]>;
    readonly keyspace: string;
  } {
    requireAskOptions(call, options);
    const { level, keyspace = this.#config.defaultKeyspace } = options;
    return { keyspace, level: level ?? this.#config.keyspaces.get(keyspace)?.defaultLevel ?? "QUORUM" };
  }

  #requireKnown(replica: string): Member {
    const member = this.#config.members.find(({ id }) => id === replica);
    if (member !== undefined) return member;
    throw new TypeError(`there is no replica ${replica}; there are ${this.ids.join(", ")}`);
  }

  #keyspace(name: string): KeyspaceConfig {
    const keyspace = this.#config.keyspaces.get(name);
    if (keyspace === undefined) throw new TypeError(`there is no keyspace ${name}`);
    return keyspace;
  }

  /** The versions that each of `holders` stores. */
  async #states(keyspace: KeyspaceConfig, holders: readonly string[]): Promise<Map<string, FinalState>> {
    return new Map(
      await Promise.all(holders.map(async (id) => [id, await this.held(id, keyspace.name)] as const)),
    );
  }

  /**
   * The options for comparing copies: whether tombstones may be missing, and which replicas should store each key. It
   * covers the keys in `states`, and the keys `others`.
   */
  #comparison(
    keyspace: KeyspaceConfig,
    states: ReadonlyMap<string, FinalState>,
    others: readonly string[] = [],
  ): { readonly collectsTombstones: boolean; readonly holders?: Holders } {
    const holders = this.#holders(keyspace);
    const keys = new Set([...others, ...[...states.values()].flatMap((state) => [...state.keys()])]);
    return {
      collectsTombstones: collectsTombstones(keyspace),
      ...(!holders.isUniform && { holders: new Map([...keys].map((key) => [key, holders.of(key)])) }),
    };
  }

  #holders(keyspace: KeyspaceConfig): KeyHolders {
    return new KeyHolders(keyspace, this.#config.members);
  }
}
