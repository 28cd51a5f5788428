/** What to do about a replica that is too old for this release. @module */

/**
 * The version of the peer protocol in release 0.2.0. That is the oldest release that can be a peer of 0.12.0, and so
 * the oldest that can be upgraded one replica at a time, by way of 0.12.0.
 */
const ROLLING_VERSION_MIN = 5;

/** The only way to upgrade from 0.1.0. */
export const STOP_ONCE = "all replicas must stop once: copy their directories, then upgrade all";

const TWO_WAYS = "upgrade the cluster to 0.12.0 first, one replica at a time, or let its moves finish, " +
  "stop all replicas, and start them with this release (see quartet help upgrade)";

/** The advice for a replica whose peer protocol is below `REPLICA_PROTOCOL_VERSION_MIN`. */
export function upgradeAdvice(version: number): string {
  return version < ROLLING_VERSION_MIN ? STOP_ONCE : TWO_WAYS;
}
