/** Roles that a fault can name instead of replica ids, such as the current leader. @module */
import type { Random } from "../../base/random.ts";

/** The roles that a fault may list in `replicas`. The leader is the leader of the first strong keyspace. */
export const ROLES = [
  /** The leader. The fault waits until there is a leader. */
  "leader",
  /** A running replica that is neither the leader nor already chosen, if such a replica exists. */
  "follower",
  /**
   * Some running replicas other than the leader. If three or more are running, fewer than half are chosen.
   */
  "minority",
  /** Some but not all of the running replicas. If only one is running, that replica is chosen. */
  "some",
] as const;

type Role = typeof ROLES[number];

/** Whether a name is a role. */
export function isRole(name: string): name is Role {
  return (ROLES as readonly string[]).includes(name);
}

/**
 * Replaces each role with the replicas that currently have the role. Returns undefined if a role needs a
 * leader and no leader exists.
 */
export function resolveRoles(
  names: readonly string[],
  { running, leader, random }: {
    /** Ids of all running replicas. */
    readonly running: readonly string[];
    readonly leader: string | undefined;
    readonly random: Random;
  },
): readonly string[] | undefined {
  const isLed = leader !== undefined;
  if (!isLed && names.some((name) => isRole(name) && name !== "some")) return undefined;
  const targets: string[] = [];
  for (const name of names) {
    const free = random.shuffle(running.filter((id) => !targets.includes(id)));
    const others = free.filter((id) => id !== leader);
    if (name === "leader") targets.push(leader!);
    else if (name === "follower") targets.push(...others.slice(0, 1));
    else if (name === "minority") {
      targets.push(...others.slice(0, random.between(1, Math.max(1, (running.length - 1) >> 1))));
    } else if (name === "some") {
      targets.push(...free.slice(0, random.between(1, Math.max(1, free.length - 1))));
    } else targets.push(name);
  }
  return targets;
}
