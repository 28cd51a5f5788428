/**
 * Runs clients on a strong keyspace of real processes while a test repeatedly disturbs the leader. The
 * cluster records the operations for the judges. The run measures how long the service was interrupted.
 * @module
 */
import { Random } from "../../src/base/random.ts";
import type { Operation } from "../../src/checker/history/history.ts";
import { pause } from "../../src/cli/local/os_process.ts";
import type { GroupStatus } from "../../src/protocol/reply.ts";
import type { KeyRequest } from "../../src/sim/clients/record.ts";
import type { RealCluster } from "./real_cluster.ts";

/** The parameters of a run. */
export interface StrongRunOptions {
  readonly cluster: RealCluster;
  readonly seed: number;
  readonly clientCount: number;
  readonly keyCount: number;
}

/** The pause of a client between two requests, so that the replicas are not overloaded. */
const THINK_MS = 5;
/**
 * The number of successful requests before the next fault. They prove that the service is available again.
 */
const CALM_COUNT = 100;

/** Runs clients, injects faults into the leader, and measures the interruptions. */
export class StrongRun {
  readonly #options: StrongRunOptions;
  readonly #cluster: RealCluster;
  readonly #random: Random;
  /**
   * The end of each successful request, and below the start of each fault. Invariant: both lists are sorted.
   */
  readonly #okMs: number[] = [];
  readonly #blowMs: number[] = [];
  readonly #counts = { ok: 0, fail: 0, info: 0 };
  #isRunning = false;

  constructor(options: StrongRunOptions) {
    this.#options = options;
    this.#cluster = options.cluster;
    this.#random = new Random(options.seed);
  }

  /** Runs the clients while `body` runs. */
  async during(body: () => Promise<void>): Promise<void> {
    this.#isRunning = true;
    const clients = Array.from(
      { length: this.#options.clientCount },
      (_, index) => this.#runClient(index, this.#random.fork()),
    );
    try {
      // A client ends early only because of a bug. Without the race, `body` would then wait for progress
      // until a timeout.
      await Promise.race([body(), Promise.all(clients)]);
    } finally {
      this.#isRunning = false;
    }
    await Promise.all(clients);
  }

  /**
   * Injects a fault into the current leader `count` times. Before each fault, all replicas agree on a leader.
   * After each fault, waits until clients are served again.
   */
  async strike(count: number, blow: (leader: string) => Promise<void>): Promise<void> {
    for (let i = 0; i < count; i++) {
      const leader = await agreedLeader(this.#cluster);
      this.#blowMs.push(this.#cluster.nowMs);
      await blow(leader);
      await this.progress(CALM_COUNT);
    }
  }

  /** Waits until `count` more requests have succeeded. */
  async progress(count: number): Promise<void> {
    const goal = this.okCount + count;
    await this.#cluster.until(() => this.okCount >= goal, { what: `${count} more requests succeed` });
  }

  /** The number of successful requests. */
  get okCount(): number {
    return this.#okMs.length;
  }

  /** The number of requests by outcome. */
  get counts(): Readonly<Record<Operation["outcome"], number>> {
    return this.#counts;
  }

  /** For each fault, the longest time without a successful request before the next fault. */
  silencesMs(): number[] {
    return this.#blowMs.map((blowMs, index) => {
      const untilMs = this.#blowMs[index + 1] ?? Infinity;
      let longestMs = 0;
      let lastMs = blowMs;
      for (const okMs of this.#okMs) {
        if (okMs <= blowMs || okMs > untilMs) continue;
        longestMs = Math.max(longestMs, okMs - lastMs);
        lastMs = okMs;
      }
      return longestMs;
    });
  }

  async #runClient(index: number, random: Random): Promise<void> {
    const { keyCount } = this.#options;
    const { ids } = this.#cluster;
    const seen = new Map<string, string>();
    let turn = index;
    for (let round = 0; this.#isRunning; round++) {
      const key = `k${random.below(keyCount)}`;
      const request = drawRequest(random, { key, value: `${index}.${round}`, seen: seen.get(key) });
      const { outcome, value, code } = await this.#cluster.ask(request, { through: ids[turn % ids.length]! });
      this.#counts[outcome]++;
      if (outcome === "ok") this.#okMs.push(this.#cluster.nowMs);
      // A client returns to its first replica. Why: otherwise all clients could end up at one replica, and a
      // fault there would stop them all.
      if (outcome === "ok" || code === "conflict") turn = index;
      else turn++;
      if (outcome === "ok" && value !== undefined) seen.set(key, value);
      else seen.delete(key);
      await pause(THINK_MS);
    }
  }
}

/** Draws a get, a put, or a compare-and-set that expects the value that the client last saw. */
function drawRequest(
  random: Random,
  { key, value, seen }: { readonly key: string; readonly value: string; readonly seen: string | undefined },
): KeyRequest {
  const common = { keyspace: LEDGER, key, level: "LINEARIZABLE" } as const;
  if (random.chance(500)) return { op: "get", ...common };
  const expects = seen !== undefined && random.chance(500);
  return { op: "put", ...common, value, ...(expects ? { expect: { value: seen } } : {}) };
}

/** The name of the strong keyspace in these tests. */
export const LEDGER = "ledger";

/** The configuration of a cluster that has only this keyspace. */
export const LEDGER_ALONE = { [LEDGER]: { mode: "strong", keys: "text" } };

/** The group status that a replica reports; undefined if the replica does not answer. */
export async function groupOf(cluster: RealCluster, id: string): Promise<GroupStatus | undefined> {
  const status = await cluster.status(id);
  return status?.groups?.find(({ keyspace }) => keyspace === LEDGER);
}

/** Waits until all replicas are voters and report the same leader and term. Returns the id of the leader. */
export async function agreedLeader(cluster: RealCluster): Promise<string> {
  let leader: string | undefined;
  await cluster.until(async () => {
    const groups = await Promise.all(cluster.ids.map((id) => groupOf(cluster, id)));
    const [first] = groups;
    leader = first?.leader;
    return leader !== undefined &&
      groups.every((group) => group?.voter && group.leader === leader && group.term === first!.term);
  }, { what: "all replicas are voters and agree on the leader" });
  return leader!;
}

/** The median of the numbers. */
export function medianOf(numbers: readonly number[]): number {
  return [...numbers].sort((a, b) => a - b)[Math.floor(numbers.length / 2)] ?? 0;
}
