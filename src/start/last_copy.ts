/** Keeps `--rebuild` from giving up the last copy of a key. @module */
import { isWithout } from "../config/agreed.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import { type Keyspace, keyspacesOf } from "../placement/keyspace.ts";
import { hasData, keyspacesIn } from "../placement/key_kinds.ts";
import { dataRange, keyOfDataKey, KEYS_KEY } from "../placement/store_keys.ts";
import { entriesOf } from "../placement/store_pages.ts";
import type { Disk, StoreReader } from "../ports.ts";
import { keepingAdvice } from "../protocol/only_copies.ts";
import { giveUpLastCopy } from "../protocol/remedy.ts";
import type { Status } from "../protocol/status.ts";
import { runningConfig } from "../replica/configuration/configuration_start.ts";
import { mergeOf } from "../replica/merge.ts";
import type { Entries } from "../storage/entries.ts";
import { readStore } from "../storage/recovery/inspection.ts";
import { MANIFEST } from "../storage/manifest.ts";
import { statusesIn } from "../view/statuses.ts";
import { askStatuses } from "../view/ask_statuses.ts";
import { readStoredUnlessLost, type StartProblem } from "./find_cluster.ts";
import { namesAt, ownerAt, requireLost, type Site } from "./site.ts";
import { foreignProblem } from "./owner.ts";

const ANSWER_MS = 2000;

/**
 * Refuses `--rebuild` if a keyspace has data in the directory, and some of its keys are on no other replica that is
 * up and complete. Returns undefined if the rebuild may go on. The keyspaces in `acceptLoss` are not checked.
 */
export async function lastCopyProblem(
  { config: found, id: starting, site }: {
    readonly config: ClusterConfig;
    readonly id: string;
    readonly site: Site;
  },
  acceptLoss: readonly string[],
): Promise<StartProblem | undefined> {
  // Check the keys of the replica that owns the directory. That is not the starting replica if `--data` names the
  // wrong directory.
  const owner = await ownerAt(site);
  const id = owner?.cluster === found.cluster ? owner.id : starting;
  // Allow the rebuild of a removed replica, because the cluster no longer relies on its copies.
  const stored = await readStoredUnlessLost(site);
  if (stored !== undefined && isWithout(stored.vote.chosen.value, id)) return undefined;
  // Prefer the stored configuration unless it is older, because the cluster file may lack keyspaces and members
  // that were added by commands.
  const isKnown = stored !== undefined && stored.vote.chosen.number >= (found.agreement?.number ?? 0);
  const config = isKnown ? runningConfig({ stored, file: found }) : found;
  const peers = config.members.filter((member) => member.id !== id);
  const caller = site.callerOf(config);
  const statuses = statusesIn(await askStatuses(caller, peers, ANSWER_MS).finally(() => caller.close()))
    .filter(({ identity = config.agreement?.identity }) =>
      identity === (config.agreement?.identity ?? identity)
    );
  const checked = [...keyspacesOf(config).values()].filter(({ name }) => !acceptLoss.includes(name));
  const bare = checked.filter((keyspace) => !isCovered(keyspace, id, statuses));
  // Protect keys that have moved away too. A replica deletes them as soon as their new replicas are known to have
  // them, so the ones that are left may be nowhere else, even if those replicas are up.
  const surplus = await withSurplus(site, checked.filter((keyspace) => !bare.includes(keyspace)), id);
  // Protect dropped keyspaces too. A rebuilt replica does not fetch them, so rebuilding one replica after the other
  // would lose all their copies.
  const dropped = Object.keys(config.dropped ?? {}).filter((name) =>
    !acceptLoss.includes(name) && !config.purging?.includes(name)
  );
  // If the stored configuration is lost and no peer answers, take the keyspaces from the store. Nothing else
  // records the keyspaces that were created by commands.
  const unlisted = (stored === undefined && statuses.length === 0 ? await keyspacesInStore(site) : [])
    .filter((name) =>
      !acceptLoss.includes(name) && !config.keyspaces.has(name) && !Object.hasOwn(config.dropped ?? {}, name)
    );
  const unsafe = [...bare.map(({ name }) => name), ...dropped, ...unlisted];
  const names = [...unsafe.length === 0 ? [] : await withData(site, unsafe), ...surplus];
  if (names.length === 0) return undefined;
  if (id !== starting) return await foreignProblem(site, { cluster: found.cluster, id: starting });
  const needed = peers.map((peer) => peer.id).filter((peer) =>
    unlisted.length > 0 ||
    bare.some((keyspace) =>
      shareKeys(keyspace, id, peer) && !hasCopy(keyspace, statuses.find((each) => each.id === peer))
    )
  );
  const remedy = giveUpLastCopy(id, names, acceptLoss);
  const absent = peers.map((peer) => peer.id).filter((peer) => !statuses.some((each) => each.id === peer));
  // An operator may be rebuilding because the replica has missed deletes, so say how to keep its keys in that case.
  // This check cannot tell whether that is so, because only a running replica finds it out. So give the advice whenever
  // it could apply: if the replica has a peer, and a directory with which it can start.
  const keeping = peers.length > 0 && await isIntact(site)
    ? `If ${id} has missed deletes, and you want to keep these keys, ${keepingAdvice(absent)}. `
    : "";
  // During a move, advise letting the move end. The new replicas may be up, but still need to copy the keys from
  // this one.
  const moving = bare.some(({ name, config }) => names.includes(name) && config.former !== undefined)
    ? `These keys are moving; if ${id} can still start, start it without --rebuild, and let the move end. `
    : "";
  return { message: refusal(names, { needed, dropped, surplus, acceptLoss }, moving + keeping), remedy };
}

/**
 * The message that refuses `--rebuild`. `needed` are the peers that should have copies of these keyspaces, but have
 * not reported any. `keeping` is advice on how to keep the keys, and may be empty.
 */
function refusal(
  keyspaces: readonly string[],
  { needed, dropped, surplus, acceptLoss }: Record<
    "needed" | "dropped" | "surplus" | "acceptLoss",
    readonly string[]
  >,
  keeping: string,
): string {
  const names = keyspaces.join(", ");
  const placed = keyspaces.filter((name) => !surplus.includes(name));
  const isDropped = placed.every((name) => dropped.includes(name));
  const placedText = isDropped
    ? `${
      placed.join(", ")
    } is dropped, and is not copied from the others; to keep its keys, first create it again`
    : missingCopiesText(needed);
  const surplusText =
    `keys of ${surplus.join(", ")} have moved to other replicas, which may not have them yet; ` +
    "a start without --rebuild hands them over";
  const why = [...placed.length > 0 ? [placedText] : [], ...surplus.length > 0 ? [surplusText] : []].join(
    ". Also, ",
  );
  // Name all keyspaces in one flag, because a second `--accept-loss` is refused.
  const how = acceptLoss.length === 0 ? "add" : "replace the flag with";
  return `--rebuild would give up what may be the last copy of keys of ${names}, and has changed nothing: ` +
    `${why}. ${keeping}To give up this copy anyway, ${how} --accept-loss ${
      [...acceptLoss, ...keyspaces].join(",")
    }`;
}

/** Why no other copy is known. `needed` are the peers that should have one. */
function missingCopiesText(needed: readonly string[]): string {
  if (needed.length === 0) return "no other replica stores these keys";
  return `${needed.join(" ")} did not answer or lack data; start them and wait until they are up. ` +
    "If all replicas were restored from copies, start each with --restore instead";
}

/** Whether each key that replica `id` stores is also on another replica that is up and has a complete copy. */
function isCovered(keyspace: Keyspace, id: string, statuses: readonly Status[]): boolean {
  const whole = statuses.filter((status) => hasCopy(keyspace, status)).map((status) => status.id);
  for (let place = 0; place < keyspace.placeCount; place++) {
    const counting = keyspace.replicasOfPlace(place);
    // While keys move, `id` may store keys although it is not among the replicas whose answers count towards a level,
    // for example as their former replica. Check those keys too, because `id` may still have their only copy.
    const mayBeFormer = keyspace.config.former !== undefined && !counting.includes(id);
    const replicas = mayBeFormer ? [...keyspace.holdersOfPlace(place), ...keyspace.formerReplicas] : counting;
    if (replicas.includes(id) && !replicas.some((other) => whole.includes(other))) return false;
  }
  return true;
}

/**
 * Whether two replicas store any keys in common. While a strong keyspace moves away from replica `id`, `id` shares
 * all its keys with the keyspace's new replicas.
 */
function shareKeys(keyspace: Keyspace, id: string, peer: string): boolean {
  return keyspace.isSharedBy(id, peer) || (keyspace.formerReplicas.includes(id) && keyspace.isHeldBy(peer));
}

function hasCopy({ name, config }: Keyspace, status: Status | undefined): boolean {
  if (status === undefined || !status.ready) return false;
  if (config.mode === "eventual") {
    return !status.recovering && status.digest?.[`keyspace.${name}`] !== undefined;
  }
  return status.groups?.some(({ keyspace, voter }) => keyspace === name && voter) ?? false;
}

/** The keyspaces that have values or a Raft log in the directory; all of them if it cannot be read. */
export async function withData({ disk }: Site, keyspaces: readonly string[]): Promise<readonly string[]> {
  try {
    if (!(await disk.list()).some((name) => name === MANIFEST || /^(log|table)-/.test(name))) return [];
    return await inStore(disk, (store) => keyspaces.filter((name) => hasData(store, name)));
  } catch {
    // Assume that all keyspaces have data, because damaged files may still be the best copy that exists.
    return keyspaces;
  }
}

/** The keyspaces of which the directory has keys that belong only to other replicas; none if it cannot be read. */
async function withSurplus(site: Site, keyspaces: readonly Keyspace[], id: string): Promise<string[]> {
  const partial = keyspaces.filter((keyspace) =>
    keyspace.foreignCellsOf(id).length > 0 && !keyspace.formerReplicas.includes(id)
  );
  if (partial.length === 0 || !(await namesAt(site))?.includes(MANIFEST)) return [];
  const find = (store: StoreReader): string[] =>
    partial.filter((keyspace) => hasSurplus(store, keyspace, id)).map(({ name }) => name);
  return await inStore(site.disk, find).catch((cause) => requireLost(site, cause) ?? []);
}

function hasSurplus(store: StoreReader, keyspace: Keyspace, id: string): boolean {
  if (!keyspace.isHeldBy(id)) return hasData(store, keyspace.name);
  for (const { key } of entriesOf(store, dataRange(keyspace.name))) {
    if (!keyspace.isStoredBy(id, keyOfDataKey(key))) return true;
  }
  return false;
}

/** The keyspaces that the store has recorded; none if it is missing or lost. Throws `UnreadableError`. */
export async function keyspacesInStore(site: Site): Promise<string[]> {
  if (!(await namesAt(site))?.includes(MANIFEST)) return [];
  return await inStore(site.disk, (store) => [...keyspacesIn(store.get(KEYS_KEY), new Map()).keys()])
    .catch((cause) => requireLost(site, cause) ?? []);
}

/**
 * Whether the directory's identity file and its store can be read. Throws `UnreadableError` if a read fails for a
 * reason that says nothing about the files, such as denied access.
 */
async function isIntact(site: Site): Promise<boolean> {
  if (await ownerAt(site) === undefined) return false;
  return await inStore(site.disk, () => true).catch((cause) => requireLost(site, cause) ?? false);
}

async function inStore<T>(disk: Disk, read: (store: Entries) => T): Promise<T> {
  const store = await readStore(disk, mergeOf({ keyspaces: new Map() }));
  try {
    return read(store);
  } finally {
    for (const table of store.levels.all) table.close();
  }
}
