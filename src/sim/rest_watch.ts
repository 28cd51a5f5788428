/**
 * Checks that a cluster comes to rest once requests have ended, by comparing its messages and disk writes with
 * those of an idle cluster (`checker/rest.ts`).
 * @module
 */
import { type Activity, judgeRest } from "../checker/rest.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import type { Finding } from "./run_judges.ts";
import type { Scenario } from "./scenario/scenario.ts";
import type { SimReplica } from "./world/sim_replica.ts";
import type { SimWorld } from "./world/sim_world.ts";

/** The parts of a run that are watched. */
export interface WatchedRun {
  readonly scenario: Scenario;
  readonly world: SimWorld;
  readonly replicas: readonly Pick<SimReplica, "start">[];
  readonly config: ClusterConfig;
}

const SECOND_MS = 1000;

/**
 * For how many seconds in a row the cluster must be at rest at the end of a run. The number is small enough for these
 * seconds to fit into the phase of the final reads.
 */
const LAST_STRETCH = 8;

/**
 * While a fault lasts, the cluster must be at rest without interruption for this share of the observed time.
 * Retries with exponential backoff pass this test: if each pause is twice the previous one, the longest pause
 * is at least a third of any period.
 */
const STRETCH_SHARE = 1 / 5;

/**
 * The longest stretch that is demanded of a cluster with an eventual keyspace. Beside a full member, each replica tries
 * to remove tombstones every `TOMBSTONE_PAUSE_MS_MAX`, and they need not do so at the same time.
 */
const EVENTUAL_STRETCH_MAX = 12;

/** The idle cluster gets this time to connect and to elect its leaders. It is then measured for `IDLE_SECONDS`. */
const IDLE_FROM_MS = 4000;
const IDLE_SECONDS = 4;

/**
 * The idle cluster uses small segments, because the simulated disk keeps them in memory, and it never fills
 * them.
 */
const IDLE_SETTINGS = { segment_bytes: 65_536, value_bytes_max: 4096 };

/** Checks that the cluster of one run comes to rest. */
export class RestWatch {
  readonly #run: WatchedRun;
  readonly #newRun: (scenario: Scenario) => WatchedRun;
  #idle: { readonly config: ClusterConfig; readonly seconds: readonly Activity[] } | undefined;

  /** `newRun` creates the idle cluster, which has a world of its own. */
  constructor(run: WatchedRun, newRun: (scenario: Scenario) => WatchedRun) {
    this.#run = run;
    this.#newRun = newRun;
  }

  /**
   * Runs for `quietMs` while the current faults stay active, and checks that the cluster comes to rest in that
   * time.
   */
  async underFaults(quietMs: number): Promise<Finding[]> {
    const { world, config } = this.#run;
    const seconds = await recordUntil(world, world.queue.nowMs + quietMs);
    const hasEventual = [...config.keyspaces.values()].some(({ mode }) => mode === "eventual");
    const share = Math.ceil(STRETCH_SHARE * seconds.length);
    const stretch = hasEventual ? Math.min(share, EVENTUAL_STRETCH_MAX) : share;
    const problem = judgeRest(seconds, { idle: await this.#idleSeconds(), stretch });
    return findingsOf("while faults last", problem);
  }

  /**
   * Checks that the cluster is at rest in `seconds`, the activity at the end of a run. If the cluster is still
   * busy, the run is extended by at most `restMs`.
   */
  async atEnd(seconds: readonly Activity[], restMs: number): Promise<Finding[]> {
    const { world } = this.#run;
    const endMs = world.queue.nowMs + restMs;
    const options = { idle: await this.#idleSeconds(), stretch: LAST_STRETCH };
    const all = [...seconds];
    while (true) {
      if (all.length >= LAST_STRETCH) {
        const problem = judgeRest(all, options);
        if (problem === undefined || world.queue.nowMs >= endMs) {
          return findingsOf("after the faults", problem);
        }
      }
      all.push(...await recordUntil(world, world.queue.nowMs + SECOND_MS));
    }
  }

  /** Measures a new cluster with the present configuration, which has never had a request or a fault. */
  async #idleSeconds(): Promise<readonly Activity[]> {
    const { scenario, config } = this.#run;
    if (this.#idle?.config === config) return this.#idle.seconds;
    const { world, replicas } = this.#newRun(idleScenario(scenario, config));
    for (const replica of replicas) replica.start();
    await world.runUntil(IDLE_FROM_MS);
    const seconds = await recordUntil(world, IDLE_FROM_MS + IDLE_SECONDS * SECOND_MS);
    this.#idle = { config, seconds };
    return seconds;
  }
}

/** Runs until `endMs`, and returns the activity of each second. */
export async function recordUntil(world: SimWorld, endMs: number): Promise<Activity[]> {
  const seconds: Activity[] = [];
  while (world.queue.nowMs < endMs) {
    seconds.push(world.activity.begin());
    await world.runUntil(Math.min(endMs, world.queue.nowMs + SECOND_MS));
  }
  world.activity.end();
  return seconds;
}

function idleScenario(scenario: Scenario, { members, content }: ClusterConfig): Scenario {
  const { keyspace = {}, settings = {} } = content as Partial<Scenario["cluster"]>;
  return {
    ...scenario,
    cluster: {
      replicas: members.length,
      spares: 0,
      withoutFile: scenario.cluster.withoutFile,
      keyspace,
      settings: { ...settings, ...IDLE_SETTINGS },
    },
    changes: [],
    network: { sites: [], nearMs: 1, farMs: 1, lossPerMille: 0, duplicatePerMille: 0, stragglerPerMille: 0 },
    disk: { syncFirstMs: 1, syncLastMs: 1, shortWritesPerMille: 0 },
    clients: { ...scenario.clients, library: false },
    clocks: [],
  };
}

function findingsOf(kind: string, problem: string | undefined): Finding[] {
  return problem === undefined
    ? []
    : [{ judge: "rest", kind, sentence: `${kind}, ${problem}`, operations: [] }];
}
