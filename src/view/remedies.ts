/** What to do about a cluster that is not healthy, the least harmful first. @module */
import { acceptLoss, rebuild, type Remedy, startWith, useAgreedFile } from "../protocol/remedy.ts";
import type { Status } from "../protocol/status.ts";
import { groupsOf, isMajorityLost, longestLog, splitGroups } from "./groups.ts";

/** `asked` has the ids of all members. */
export function remediesOf(asked: readonly string[], statuses: readonly Status[]): Remedy[] {
  const silent = asked.filter((id) => !statuses.some((status) => status.id === id));
  const withFile = (ids: readonly string[]): Remedy[] =>
    statuses.length > 0 ? ids.map((id) => useAgreedFile([id])) : [];
  // Those that do not answer may have what the others lack.
  if (silent.length > 0) {
    return [
      ...silent.map(startAgain),
      ...statuses.length > 0 ? silent.map(replaceMachine) : [],
      ...withFile(silent),
    ];
  }
  const strays = straysAmong(statuses);
  if (strays.length > 0) return [...withFile(strays), ...strays.map(rebuild)];
  const all = [
    ...statuses.flatMap(({ remedies = [] }) => remedies),
    ...[...splitGroups(statuses).values()].flatMap((sides) => sides.slice(1).flat().map(rebuild)),
    ...lostMajorities(statuses),
  ];
  const distinct = [...new Map(all.map((remedy) => [`${remedy.command} ${remedy.on}`, remedy])).values()];
  return [...distinct.filter(({ loses }) => !loses), ...distinct.filter(({ loses }) => loses)];
}

/**
 * The members that belong to another cluster of the same name: they have another identity, or before the first change
 * another file. The right cluster is the one that lists all these replicas, has their data, and is the largest.
 */
export function straysAmong(statuses: readonly Status[]): string[] {
  const isChanged = statuses.some(({ identity }) => identity !== undefined);
  // A replica without an identity joins a cluster with one by itself, unless it has founded one of its own.
  const decided = statuses.filter(({ identity, recovering, peers }) =>
    !isChanged || identity !== undefined || !recovering && peers.length + 1 !== statuses.length
  );
  const sides = Map.groupBy(decided, ({ identity, digest }) => identity ?? JSON.stringify(digest));
  const rankOf = (side: readonly Status[]): number[] => [
    Number(side[0]!.peers.length + 1 === statuses.length),
    Number(side.some(({ identity, recovering }) => identity !== undefined || !recovering)),
    side.length,
  ];
  const ranked = [...sides.values()].sort((a, b) =>
    rankOf(b).map((rank, at) => rank - rankOf(a)[at]!).find(Boolean) ?? 0
  );
  return ranked.slice(1).flat().map(({ id }) => id);
}

function startAgain(id: string): Remedy {
  return startWith([id], "", `starts ${id}; on a new machine with its address, an empty directory will do`);
}

function replaceMachine(id: string): Remedy {
  return {
    text: `gives ${id} the address of a new machine, where you then start it`,
    command: `quartet client member replace ${id} ${id} HOST:PORT --yes`,
    if_lost: id,
  };
}

function lostMajorities(statuses: readonly Status[]): Remedy[] {
  return [...groupsOf(statuses)]
    .filter(([, members]) => isMajorityLost(members, (voter) => members.some(({ id }) => id === voter)))
    .map(([keyspace, members]) => acceptLoss(longestLog(members).id, keyspace));
}
