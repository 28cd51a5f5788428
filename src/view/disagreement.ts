/** Finds broken links, and differences between the configurations of replicas. @module */
import type { PeerStatus, Status } from "../protocol/status.ts";
import { cuts, HEAL_ADVICE, type Injected, injectedIn } from "./injected.ts";
import { type Problem, problemText } from "./problem_text.ts";

/**
 * Returns warnings about differing configuration fields, and about broken links to peers that other replicas
 * can reach.
 */
export function disagreements(statuses: readonly Status[]): string[] {
  return [...differingFields(statuses), ...brokenLinks(statuses, injectedIn(statuses))].map(problemText);
}

export function differingFields(statuses: readonly Status[]): Problem[] {
  // Report nothing once the replicas have agreed on a change of the configuration; the first change sets `identity`. A
  // replica that differs then only lags, and will fetch the agreed configuration by itself.
  if (statuses.some(({ identity }) => identity !== undefined)) return [];
  const known = statuses.filter(({ digest }) => digest !== undefined);
  const names = new Set(known.flatMap(({ digest }) => Object.keys(digest!)));
  return [...names].flatMap((name): Problem[] => {
    const holders = new Map<string, string[]>();
    for (const { id, digest } of known) {
      const value = Object.hasOwn(digest!, name) ? JSON.stringify(digest![name]) : "absent";
      holders.set(value, [...holders.get(value) ?? [], id]);
    }
    if (holders.size < 2) return [];
    const sides = [...holders].map(([value, ids]) => `${value} on ${ids.join(" ")}`).join(", ");
    const groups = [...holders.values()].sort((a, b) => a.length - b.length);
    return [{
      kind: "files_differ",
      replicas: groups.slice(0, -1).flat(),
      text: `${name} is ${sides}: these replicas reject each other`,
      remedy: statuses.some(({ start }) => start?.file === false)
        ? "start all with the same VIEW and K"
        : "use the same cluster file on all, then run quartet client apply",
    }];
  });
}

export function brokenLinks(statuses: readonly Status[], injected: readonly Injected[]): Problem[] {
  return statuses.flatMap(({ id, peers, warnings = [] }) =>
    peers.filter((peer) => !peer.alive).flatMap((peer): Problem[] => {
      // Skip the link if the replica warns about it itself, because that warning is more detailed.
      if (warnings.some(({ name }) => name === `unreachable:${peer.id}`)) return [];
      const isReached = (other: PeerStatus): boolean => other.id === peer.id && other.alive;
      const witness = statuses.find((other) => other.peers.some(isReached));
      const address = witness?.peers.find(isReached)?.address;
      const link = { from: id, to: peer.id, peer };
      const ends = { replicas: [id, peer.id], links: [link] };
      if (witness === undefined || address === peer.address) {
        if (peer.reached_by === undefined) return [];
        const text = `${id} cannot reach ${peer.id}, but ${peer.reached_by.join(" ")} can`;
        const isInjected = injected.some((fault) => cuts(fault, link));
        const remedy = isInjected ? HEAL_ADVICE : `check the network between ${id} and ${peer.id}`;
        return [{ kind: "cut", ...ends, text, remedy }];
      }
      return [{
        kind: "address",
        ...ends,
        text: `${id} cannot reach ${peer.id} at ${peer.address}, but ${witness.id} reaches it at ${address}`,
        remedy: `correct the address of ${peer.id} in the configuration of ${id}, and restart ${id}`,
      }];
    })
  );
}
