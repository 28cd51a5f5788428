/** What to do about a cluster that is not healthy, the least harmful first. @module */
import { acceptLoss, type Remedy, startWith, useAgreedFile } from "../protocol/remedy.ts";
import type { Status } from "../protocol/status.ts";
import { groupsOf, isMajorityLost } from "./groups.ts";

/** `silent` has the members that do not answer. While there are any, they may have what the others lack. */
export function remediesOf(silent: readonly string[], statuses: readonly Status[]): Remedy[] {
  if (silent.length > 0) return [...silent.map(startAgain), ...silent.map(replaceMachine)];
  const all = [
    ...differingFiles(statuses),
    ...statuses.flatMap(({ remedies = [] }) => remedies),
    ...lostMajorities(statuses),
  ];
  const distinct = [...new Map(all.map((remedy) => [`${remedy.command} ${remedy.on}`, remedy])).values()];
  return [...distinct.filter(({ loses }) => !loses), ...distinct.filter(({ loses }) => loses)];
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

/** Before the first change only the files say who holds a key, and replicas with different ones reject each other. */
function differingFiles(statuses: readonly Status[]): Remedy[] {
  const digests = new Set(statuses.map(({ digest }) => JSON.stringify(digest)));
  const isUnchanged = statuses.every(({ identity }) => identity === undefined);
  return digests.size > 1 && isUnchanged ? [useAgreedFile(statuses.map(({ id }) => id))] : [];
}

function lostMajorities(statuses: readonly Status[]): Remedy[] {
  return [...groupsOf(statuses)].filter(([, members]) => isMajorityLost(members)).map(([keyspace, members]) =>
    acceptLoss(members.reduce((one, other) => other.group.last > one.group.last ? other : one).id, keyspace)
  );
}
