/**
 * Injects random faults into a cluster of real processes. One loop injects faults into processes, another
 * into connections, each one fault at a time. A seed determines the faults, but not their effects, because
 * the timing of the processes varies.
 * @module
 */
import { Random } from "../../src/base/random.ts";
import { eventually } from "./eventually.ts";
import type { RealCluster } from "./real_cluster.ts";
import type { RealFault } from "./real_fault.ts";

/** One fault, its duration, and the pause after it. */
export interface Blow {
  readonly kind: BlowKind;
  readonly fault: RealFault;
  readonly forMs: number;
  readonly restMs: number;
}

/**
 * The faults of each loop. `kill` is listed twice, so it is twice as frequent. Why: crashes are the most
 * important test for acknowledged writes.
 */
export const HANDS = {
  processes: ["kill", "pause", "kill"],
  lines: ["partition", "isolate", "one_way", "delay", "drop"],
} as const;

/** The name of a kind of fault. */
export type BlowKind = typeof HANDS[keyof typeof HANDS][number];

/** The additional time that a wait may take on a busy machine. */
const SLACK_MS = 60_000;

/** Long enough for the replicas to notice the fault, and for puts that reach only some replicas. */
const LAST_BLOW_MS = 3000;

/** Draws faults without end, in rounds. Each round has all `kinds` in random order. */
export function* drawBlows(
  random: Random,
  kinds: readonly BlowKind[],
  ids: readonly string[],
): Generator<Blow, never> {
  for (;;) {
    for (const kind of random.shuffle(kinds)) {
      yield {
        kind,
        fault: drawFault(random, kind, random.shuffle(ids)),
        forMs: random.between(300, kind === "kill" ? 2000 : 3000),
        restMs: random.between(300, 2000),
      };
    }
  }
}

/** Draws the details of a fault. `shuffled` contains all replicas; the fault affects the first ones. */
function drawFault(random: Random, kind: BlowKind, shuffled: readonly string[]): RealFault {
  const [victim, other] = [shuffled[0]!, shuffled[1]!];
  switch (kind) {
    case "kill":
      // With two replicas down, some consistency levels are unavailable and others still work.
      return { kind, replicas: random.chance(150) ? [victim, other] : [victim] };
    case "pause":
      return { kind, replicas: [victim] };
    case "partition":
      return { kind, replicas: shuffled.slice(0, 2), peers: shuffled.slice(2) };
    case "isolate":
      return { kind: "partition", replicas: [victim] };
    case "one_way":
      return { kind, replicas: [victim], peers: random.chance(500) ? [other] : shuffled.slice(1) };
    case "delay":
      return { kind, replicas: [victim], delayMs: random.pick([5, 50, 300]) };
    case "drop":
      return { kind, replicas: [victim], perMille: random.pick([50, 200, 500]) };
  }
}

/** Injects the faults, and counts them. */
export class FaultRun {
  readonly #cluster: RealCluster;
  readonly #random: Random;
  /** The number of faults of each kind. */
  readonly counts = new Map<BlowKind, number>();
  /** The number of processes that were killed. */
  killCount = 0;

  constructor(cluster: RealCluster, seed: number) {
    this.#cluster = cluster;
    this.#random = new Random(seed);
  }

  /**
   * Injects faults for at least `seconds`, and until each kind has occurred. At the end, one replica is down
   * and the others are partitioned. The caller must heal the cluster.
   */
  async run(seconds: number): Promise<void> {
    const endMs = performance.now() + seconds * 1000;
    await Promise.all(Object.values(HANDS).map((kinds) => this.#runHand(kinds, endMs)));
    const [victim, ...others] = this.#random.shuffle(this.#cluster.ids);
    this.#count("kill", 1);
    this.#count("partition");
    await this.#cluster.fault({ kind: "kill", replicas: [victim!] });
    await this.#cluster.partition(others.slice(0, 2), others.slice(2));
    await lasting(LAST_BLOW_MS);
  }

  async #runHand(kinds: readonly BlowKind[], endMs: number): Promise<void> {
    const blows = drawBlows(this.#random.fork(), kinds, this.#cluster.ids);
    for (let count = 0; performance.now() < endMs || count < kinds.length; count++) {
      const { kind, fault, forMs, restMs } = blows.next().value;
      this.#count(kind, kind === "kill" ? fault.replicas.length : 0);
      if (kind === "kill") {
        await this.#cluster.fault(fault);
        await lasting(forMs);
        await this.#cluster.restart(...fault.replicas);
      } else {
        await this.#cluster.fault({ ...fault, forMs });
        await lasting(forMs);
      }
      await lasting(restMs);
    }
  }

  #count(kind: BlowKind, killed = 0): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    this.killCount += killed;
  }
}

async function lasting(ms: number): Promise<void> {
  const endMs = performance.now() + ms;
  await eventually(() => performance.now() >= endMs, {
    withinMs: ms + SLACK_MS,
    what: `${ms} ms have passed`,
  });
}
