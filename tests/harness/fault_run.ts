/**
 * Injects random faults into a cluster of real processes while a test's clients use it. A seed determines the
 * faults, but not their effects, because the timing of the processes varies.
 * @module
 */
import { Random } from "../../src/base/random.ts";
import type { RealCluster } from "../../src/testing/real_cluster.ts";
import type { RealFault } from "../../src/testing/real_fault.ts";
import { pause } from "./pause.ts";

/** The seed of tests on real processes; `deno task test` draws it. */
export const SEED = Number(Deno.env.get("QUARTET_SEED") ?? Date.now() % 1_000_000);

/** The least duration of a run, which has each of its faults once. `QUARTET_FAULT_SECONDS=300` makes long runs. */
const SECONDS = Number(Deno.env.get("QUARTET_FAULT_SECONDS") ?? 0);

/** One fault to inject. */
interface Strike {
  readonly cluster: RealCluster;
  readonly random: Random;
  /** All replicas. The fault affects the first ones. */
  readonly ids: readonly string[];
  readonly forMs: number;
}

/** Each fault resolves when it has ended. */
const FAULTS = {
  kill: (strike: Strike) => kill(strike, 1),
  /** With two replicas down, some levels are unavailable and others still work. */
  kill_two: (strike: Strike) => kill(strike, 2),
  /** Unlike `pause`, this stops the whole process, with its timers and sockets. */
  sigstop: async ({ cluster, ids, forMs }: Strike) => {
    const pid = cluster.pid(ids[0]!);
    Deno.kill(pid, "SIGSTOP");
    await pause(forMs);
    Deno.kill(pid, "SIGCONT");
  },
  pause: (strike: Strike) => lasting(strike, { kind: "pause" }),
  isolate: (strike: Strike) => lasting(strike, { kind: "partition" }),
  partition: (strike: Strike) => lasting(strike, { kind: "partition", replicas: strike.ids.slice(0, 2) }),
  one_way: (strike: Strike) =>
    lasting(strike, { kind: "one_way", peers: strike.ids.slice(1, strike.random.pick([2, Infinity])) }),
  delay: (strike: Strike) => lasting(strike, { kind: "delay", delayMs: strike.random.pick([5, 50, 300]) }),
  drop: (strike: Strike) => lasting(strike, { kind: "drop", perMille: strike.random.pick([50, 200, 500]) }),
};

export interface FaultRunOptions {
  /**
   * The loops run side by side. Each injects its faults one at a time, in random order. Requires: only one loop
   * has faults of processes.
   */
  readonly loops: readonly (readonly (keyof typeof FAULTS)[])[];
  /**
   * Resolves when the clients have been served some more. Each fault waits for this, so that a run proves as much
   * on a slow machine as on a fast one (H24).
   */
  readonly served: () => Promise<void>;
}

/** Injects the faults. If a keyspace is strong, most of them hit its leader. */
export async function runFaults(cluster: RealCluster, { loops, served }: FaultRunOptions): Promise<void> {
  const endMs = cluster.nowMs + 1000 * SECONDS;
  await served();
  await Promise.all(loops.map(async (kinds, index) => {
    const random = Random.of(SEED, `faults ${index}`);
    do {
      for (const [count, kind] of random.shuffle(kinds).entries()) {
        const first = random.chance(700) || count === 0 ? await leaderOf(cluster) : [];
        const ids = [...new Set([...first, ...random.shuffle(cluster.ids)])];
        await FAULTS[kind]({ cluster, random, ids, forMs: random.between(300, 2000) });
        await served();
      }
    } while (cluster.nowMs < endMs);
  }));
}

/** The replica that leads the first strong keyspace; empty if there is none at the moment. */
async function leaderOf(cluster: RealCluster): Promise<string[]> {
  const statuses = await Promise.all(cluster.ids.map((id) => cluster.status(id)));
  return cluster.ids.filter((_, index) => statuses[index]?.groups?.[0]?.role === "leader").slice(0, 1);
}

async function kill({ cluster, ids, forMs }: Strike, count: number): Promise<void> {
  await cluster.fault({ kind: "kill", replicas: ids.slice(0, count) });
  await pause(forMs / 2);
  await cluster.restart(...ids.slice(0, count));
}

async function lasting(
  { cluster, ids, forMs }: Strike,
  fault: Partial<RealFault> & Pick<RealFault, "kind">,
): Promise<void> {
  await cluster.fault({ replicas: ids.slice(0, 1), forMs, ...fault });
  await pause(forMs);
}
