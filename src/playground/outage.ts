/** Explains why Raft has no leader, or has lost its data, and what a new replica waits for. @module */
import { listed } from "../base/counted.ts";
import type { SimReplica } from "../sim/world/sim_replica.ts";
import { moveText } from "../view/moves.ts";

interface Cluster {
  readonly members: readonly SimReplica[];
  readonly wiped: ReadonlySet<string>;
  readonly isRefounded: boolean;
}

/**
 * Explains that no leader can be elected if at least half of the replicas have lost their votes with their disks;
 * otherwise undefined. The page works this out itself because it sees all disks, whereas a wiped replica knows only
 * which peers are live.
 */
export function lostMajority({ members, wiped }: Cluster): string | undefined {
  const lost = members.filter((each) => wiped.has(each.id) && each.groups[0]?.voter === false);
  if (2 * lost.length < members.length) return undefined;
  return `${
    listed(lost.map(({ id }) => id))
  } lost their votes with their disks, so no majority is left to elect a leader. ` +
    "If they voted anyway, acknowledged writes could vanish.";
}

export function outageOf(run: Cluster): string | undefined {
  if (!run.members.some(({ groups, isPaused }) => !isPaused && groups[0]?.role === "leader")) {
    return `No leader is running. ${lostMajority(run) ?? "Writes and LINEARIZABLE gets need one."}`;
  }
  if (!run.isRefounded) return undefined;
  return "All disks were wiped, so the replicas began a new, empty group. No protocol survives the loss of every copy.";
}

/** What the change of the members waits for, in the words of `status`. */
export function changeOf({ members }: Cluster): string | undefined {
  const known = members.flatMap(({ configStatus }) => configStatus ?? []).sort((a, b) => b.number - a.number);
  const { step, number } = known[0] ?? {};
  if (step === undefined) return undefined;
  const waiting = known.find((each) => each.number === number && each.waits_for !== undefined);
  return `A replica is being added: ${moveText(step, waiting?.waits_for)}.`;
}
