/** Finds the keyspaces that would lose their majority without some replicas. @module */
import type { ClusterConfig } from "../../config/cluster.ts";
import { keyspacesOf } from "../../placement/keyspace.ts";
import type { Status } from "../../protocol/status.ts";

/** One line for each keyspace in which some key has no majority of working replicas without `stopping`. */
export function majorityProblems(
  config: ClusterConfig,
  statuses: readonly Status[],
  stopping: readonly string[],
): string[] {
  return [...keyspacesOf(config).values()].flatMap((keyspace) => {
    const others = statuses.filter(({ id }) => !stopping.includes(id));
    const behind = behindTheLog(statuses, keyspace.name);
    const able = others.filter((status) =>
      status.ready && !status.disk_full && counts(status, keyspace.name) && !behind.includes(status.id)
    );
    for (let place = 0; place < keyspace.placeCount; place++) {
      const replicas = keyspace.replicasOfPlace(place);
      if (!replicas.some((id) => stopping.includes(id))) continue;
      const left = able.filter(({ id }) => replicas.includes(id));
      const reaches = ({ peers }: Status): number =>
        1 + peers.filter(({ id, alive }) => alive && left.some((other) => other.id === id)).length;
      if (left.some((status) => 2 * reaches(status) > replicas.length)) continue;
      const rest = left.map(({ id }) => id).join(" ") || "none";
      return [
        `${keyspace.name} needs a majority of ${
          replicas.join(" ")
        } that reach each other; left would be ${rest}`,
      ];
    }
    return [];
  });
}

/** The members that need a snapshot, because their leader no longer has the entries that they lack. */
function behindTheLog(statuses: readonly Status[], keyspace: string): string[] {
  const groups = statuses.flatMap(({ groups = [] }) => groups.filter((group) => group.keyspace === keyspace));
  const [leader] = groups.filter(({ role }) => role === "leader").sort((a, b) => b.term - a.term);
  if (leader === undefined) return [];
  return leader.members.filter(({ match = Infinity }) => match < leader.last - leader.log).map(({ id }) =>
    id
  );
}

function counts({ recovering, groups = [] }: Status, keyspace: string): boolean {
  const group = groups.find((each) => each.keyspace === keyspace);
  if (group === undefined) return !recovering;
  // A voter that is getting a snapshot has no copy, and acknowledges no write.
  return group.voter && group.leader !== undefined && group.applied > 0;
}
