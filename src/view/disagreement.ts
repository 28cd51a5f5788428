/** Finds broken links, and differences between the configurations of replicas. @module */
import type { PeerStatus, Status } from "../protocol/status.ts";

/**
 * Returns warnings about differing configuration fields, and about broken links to peers that other replicas
 * can reach.
 */
export function disagreements(statuses: readonly Status[]): string[] {
  return [...differingFields(statuses), ...brokenLinks(statuses)];
}

function differingFields(statuses: readonly Status[]): string[] {
  // Once the cluster has an identity, a replica that differs only lags, and gets the configuration by itself.
  if (statuses.some(({ identity }) => identity !== undefined)) return [];
  const known = statuses.filter(({ digest }) => digest !== undefined);
  const names = new Set(known.flatMap(({ digest }) => Object.keys(digest!)));
  return [...names].flatMap((name) => {
    const holders = new Map<string, string[]>();
    for (const { id, digest } of known) {
      const value = Object.hasOwn(digest!, name) ? JSON.stringify(digest![name]) : "absent";
      holders.set(value, [...holders.get(value) ?? [], id]);
    }
    if (holders.size < 2) return [];
    const sides = [...holders].map(([value, ids]) => `${value} on ${ids.join(" ")}`).join(", ");
    return [
      `${name} is ${sides}: these replicas reject each other; use the same cluster.toml on all, then run quartet client apply`,
    ];
  });
}

function brokenLinks(statuses: readonly Status[]): string[] {
  return statuses.flatMap(({ id, peers, warnings = [] }) =>
    peers.filter((peer) => !peer.alive).flatMap((peer) => {
      // The replica's own warning is more detailed.
      if (warnings.some(({ name }) => name === `unreachable:${peer.id}`)) return [];
      const isReached = (other: PeerStatus): boolean => other.id === peer.id && other.alive;
      const witness = statuses.find((other) => other.peers.some(isReached));
      const address = witness?.peers.find(isReached)?.address;
      if (witness === undefined || address === peer.address) {
        if (peer.reached_by === undefined) return [];
        return [
          `${id} cannot reach ${peer.id}, but ${peer.reached_by.join(" ")} can: ` +
          `check the network between ${id} and ${peer.id}`,
        ];
      }
      return [
        `${id} cannot reach ${peer.id} at ${peer.address}, but ${witness.id} reaches it at ${address}: ` +
        `correct the address of ${peer.id} in the configuration of ${id}, and restart ${id}`,
      ];
    })
  );
}
