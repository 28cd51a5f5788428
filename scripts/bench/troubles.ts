/** The troubles that `--sick` gives to one server. @module */
import { setTimeout as sleep } from "node:timers/promises";
import { planFault, type RealFault } from "../../src/testing/real_fault.ts";
import { ClusterClient } from "../../tests/harness/cluster_client.ts";
import type { System } from "./measurement.ts";

interface Victim extends Pick<System, "places"> {
  readonly id: string;
  readonly pid: number;
  readonly forMs: number;
  /** Ends the trouble before `forMs`. */
  readonly signal: AbortSignal;
}

export interface Trouble {
  readonly name: string;
  /** Whether it needs only signals, and so also works on etcd. */
  readonly isSignal?: true;
  /** Resolves when the cluster can be stopped. */
  strike(victim: Victim): Promise<void>;
}

export const TROUBLES: readonly Trouble[] = [
  { name: "frozen", isSignal: true, strike: freeze },
  { name: "its disk hangs", strike: (victim) => delaySyncs(victim, victim.forMs) },
  { name: "cut off from its peers", strike: (victim) => inject(victim, { kind: "partition" }) },
  { name: "syncs take 300 ms", strike: (victim) => delaySyncs(victim, 300) },
  {
    name: "its links add 100 ms each way",
    strike: (victim) => inject(victim, { kind: "delay", delayMs: 100 }),
  },
  { name: "runs for 50 of each 350 ms", isSignal: true, strike: stutter },
];

async function freeze({ pid, forMs, signal }: Victim): Promise<void> {
  Deno.kill(pid, "SIGSTOP");
  // An early end rejects.
  await sleep(forMs, undefined, { signal }).catch(() => {});
  Deno.kill(pid, "SIGCONT");
}

async function stutter(victim: Victim): Promise<void> {
  for (let ms = 0; ms < victim.forMs && !victim.signal.aborted; ms += 350) {
    await freeze({ ...victim, forMs: 300 });
    await sleep(50);
  }
}

async function delaySyncs({ pid, signal }: Victim, delayMs: number): Promise<void> {
  const syncs = "fsync,fdatasync";
  const { stderr } = await new Deno.Command("strace", {
    args: [
      "-f",
      "-p",
      `${pid}`,
      "-e",
      `trace=${syncs}`,
      "-e",
      `inject=${syncs}:delay_enter=${1000 * delayMs}`,
    ],
    signal,
  }).output();
  const trace = new TextDecoder().decode(stderr);
  if (!trace.includes("sync(")) throw new Error(`strace has delayed no sync: ${trace}`);
}

async function inject({ id, places, forMs }: Victim, fault: Omit<RealFault, "replicas">): Promise<void> {
  using client = new ClusterClient({ places });
  const plan = planFault({ ...fault, replicas: [id] }, places.map((place) => place.id));
  for (const [replica, each] of plan) {
    await client.expect(replica, { op: "fault", action: "set", fault: each, for_ms: forMs });
  }
}
