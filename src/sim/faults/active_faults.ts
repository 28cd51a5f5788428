/**
 * Tracks the faults that are still active in a test. If the replicas do not converge, the error message names
 * the faults that may be the cause.
 * @module
 */

/** A fault of a simulated or real cluster. */
export interface AskedFault {
  readonly kind: string;
  readonly replicas: readonly string[];
  /**
   * The replicas at the other end of a network fault. An empty or undefined list means all other replicas.
   */
  readonly peers?: readonly string[];
  /** The duration of the fault. If 0 or undefined, the fault has no time limit. */
  readonly forMs?: number;
}

interface ActiveFault {
  readonly fault: AskedFault;
  readonly endMs: number;
}

/**
 * Describes each fault that can prevent convergence. `way` is the preposition before the names of the peers.
 */
const DESCRIPTIONS: Readonly<Record<string, { readonly as: string; readonly way?: "from" | "to" }>> = {
  kill: { as: "down" },
  stop: { as: "down" },
  power: { as: "down" },
  wipe: { as: "down" },
  rot: { as: "down" },
  restore: { as: "down" },
  edit: { as: "down" },
  pause: { as: "paused" },
  sleep: { as: "asleep" },
  partition: { as: "cut", way: "from" },
  one_way: { as: "cut one way", way: "to" },
  slow_link: { as: "slow", way: "to" },
  slow_disk: { as: "with a slow disk" },
  short_writes: { as: "with short writes" },
  full_disk: { as: "with a full disk" },
  delay: { as: "with delayed messages" },
  drop: { as: "with lost messages" },
};

/** Kinds of faults that end when the replica's process exits. */
const OF_PROCESSES = ["pause", "sleep", "delay", "drop"];

/** The active faults of one cluster. */
export class ActiveFaults {
  readonly #ids: readonly string[];
  #activeFaults: ActiveFault[] = [];

  /** `ids` lists all replicas of the cluster. */
  constructor(ids: readonly string[]) {
    this.#ids = ids;
  }

  /** Adds a fault that starts now. */
  onFault(fault: AskedFault, nowMs: number): void {
    if (DESCRIPTIONS[fault.kind]?.as === "down") this.#endProcesses(fault.replicas);
    const { forMs = 0 } = fault;
    this.#activeFaults.push({ fault, endMs: forMs > 0 ? nowMs + forMs : Infinity });
  }

  /** Removes all faults. */
  onHeal(): void {
    this.#activeFaults = [];
  }

  /**
   * The active faults that can prevent convergence, such as `; still cut: r1 from r2 r3`. Empty if there are
   * none.
   */
  describe(nowMs: number, isDown: (id: string) => boolean): string {
    const texts = this.#activeFaults.filter(({ endMs }) => endMs > nowMs).flatMap(({ fault }) => {
      const { kind, replicas, peers = [] } = fault;
      const { as, way } = DESCRIPTIONS[kind] ?? {};
      const victims = as === "down" ? replicas.filter(isDown) : replicas;
      if (as === undefined || victims.length === 0) return [];
      const others = (peers.length > 0 ? peers : this.#ids).filter((id) => !replicas.includes(id));
      return [`; still ${as}: ${victims.join(" ")}${way === undefined ? "" : ` ${way} ${others.join(" ")}`}`];
    });
    return [...new Set(texts)].join("");
  }

  #endProcesses(ids: readonly string[]): void {
    this.#activeFaults = this.#activeFaults.map(({ fault, endMs }) => {
      if (!OF_PROCESSES.includes(fault.kind)) return { fault, endMs };
      return { fault: { ...fault, replicas: fault.replicas.filter((id) => !ids.includes(id)) }, endMs };
    });
  }
}
