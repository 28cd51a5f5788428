/** The voters of strong keyspaces that have no copy until a snapshot has arrived. @module */
import type { Status } from "../protocol/status.ts";
import { groupsOf, hasUsableCopy, keyspacesText, leaderOf, type MemberView } from "./groups.ts";
import type { Problem } from "./problem_text.ts";

/** Returns one problem for each such replica, which covers all affected keyspaces. */
export function missingCopies(statuses: readonly Status[]): Problem[] {
  const all = [...groupsOf(statuses).values()].flatMap(votersWithoutCopy);
  return Array.from(Map.groupBy(all, ({ id }) => id), ([id, same]): Problem => {
    const names = keyspacesText(same.map(({ group }) => group.keyspace));
    return {
      kind: "no_copy",
      replicas: [id],
      text: `${id} has no copy of ${names} until it has received a snapshot`,
      remedy: "stop no other replica meanwhile",
    };
  });
}

function votersWithoutCopy(members: readonly MemberView[]): MemberView[] {
  // Ask the leader too, because a replica with a new data directory does not know that the group counts on its vote.
  const listed = leaderOf(members)?.group.members ?? [];
  const isVoter = ({ id, group }: MemberView): boolean =>
    group.voter || listed.some((member) => member.id === id && !member.learner);
  return members.filter((member) => !hasUsableCopy(member) && isVoter(member));
}
