/**
 * Tracks dropped keyspaces, whose data stays on disk.
 *
 * If a keyspace is recreated, the replicas that still have its data initially count towards consistency
 * levels. Its keys then move like those of any other keyspace.
 *
 * The configuration records where the data is. Why: members that joined after the drop do not know the
 * keyspace, and could mistake it for a new keyspace.
 * @module
 */
import { type ClusterTable, configOf, droppedPlace } from "../config/agreed.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import type { KeyspaceConfig } from "../config/keyspace.ts";
import type { Agreed, Dropped } from "../protocol/agreed.ts";
import { requiredCount } from "../protocol/level.ts";
import { kindOf, settingsOf } from "./key_kinds.ts";
import { Keyspace, keyspacesOf } from "./keyspace.ts";

type AllDropped = Readonly<Record<string, Dropped>>;

/**
 * The records of the dropped keyspaces after a change, which say where the data of each lies. A keyspace that the
 * change creates again keeps its record for now, because its keys may first have to move from those replicas.
 * `stillDropped` removes the record once no move is in progress.
 */
export function droppedAfter(agreed: Agreed, next: ClusterConfig, purge: readonly string[]): AllDropped {
  const running = configOf(agreed);
  if (!running.ok) return agreed.dropped ?? {};
  // A recreated keyspace keeps its old entry during the step `copy`. Why: until the copies are complete, the
  // data is on the replicas that held it at the first drop. Some of those replicas may have left.
  const isCopying = (name: string): boolean =>
    agreed.step === "copy" && droppedPlace(agreed, name) !== undefined;
  const dropped = [...keyspacesOf(running.value).values()]
    .filter(({ name }) => !next.keyspaces.has(name) && !isCopying(name));
  const entries = dropped.map((keyspace): [string, Dropped] => {
    const { name, config, config: { partitioner, replication } } = keyspace;
    const on = config.on ?? running.value.members.map(({ id }) => id);
    return [name, {
      partitioner,
      replication,
      on,
      kind: kindOf(config),
      ...(agreed.step && { stray: true }),
    }];
  });
  const all = { ...agreed.dropped, ...Object.fromEntries(entries) };
  return { ...all, ...Object.fromEntries(purge.map((name) => [name, { ...all[name]!, purge: true }])) };
}

/**
 * The keyspaces that remain dropped once no move is in progress. Each entry records which of its replicas
 * have left the cluster.
 */
export function stillDropped(dropped: AllDropped, content: ClusterTable): Pick<Agreed, "dropped"> {
  const config = configOf({ content });
  if (!config.ok) return { dropped };
  const { keyspaces, members } = config.value;
  const entries = Object.entries(dropped).filter(([name]) => !keyspaces.has(name)).map(([name, place]) => {
    // A replica is never removed from `place.left`. Why: a replica that was removed and added again has a new
    // directory.
    const left = place.on.filter((id) =>
      place.left?.includes(id) || !members.some((member) => member.id === id)
    );
    return [name, { ...place, ...(left.length > 0 && { left }) }];
  });
  return entries.length === 0 ? {} : { dropped: Object.fromEntries(entries) };
}

/** The reason why a change cannot drop, purge or create again a keyspace; undefined if there is none. */
export function droppedProblem(
  agreed: Agreed,
  { keyspaces }: ClusterConfig,
  { purge = [], accept_loss: accepted = [] }: {
    readonly purge?: readonly string[] | undefined;
    readonly accept_loss?: readonly string[] | undefined;
  },
): string | undefined {
  const { dropped = {} } = agreed;
  const running = configOf(agreed);
  const dropping = running.ok
    ? [...keyspacesOf(running.value).values()].filter(({ name }) => !keyspaces.has(name))
    : [];
  const moving = dropping.find((keyspace) => isHandedOver(keyspace) && !purge.includes(keyspace.name));
  if (moving !== undefined) {
    return `the former replicas of keyspace "${moving.name}" are still handing it over; ` +
      "quartet client config shows what the move waits for";
  }
  const isDropped = (name: string): boolean =>
    Object.hasOwn(dropped, name) || dropping.some((each) => each.name === name);
  const wrong = purge.find((name) => keyspaces.has(name) || !isDropped(name));
  if (wrong !== undefined) return `no dropped keyspace "${wrong}" to purge`;
  for (const [name, { kind, purge }] of Object.entries(dropped)) {
    const keyspace = keyspaces.get(name);
    if (keyspace === undefined) continue;
    if (purge) {
      return `the data of keyspace "${name}" is still being deleted; quartet client config shows where`;
    }
    const remedy = `delete that data with quartet client keyspace drop ${name} --purge`;
    if (kindOf(keyspace) !== kind) {
      const settings = settingsOf(kind, kindOf(keyspace));
      return `keyspace "${name}" was dropped, and the replicas still have its data with ${settings}; ` +
        `create it with these settings, or ${remedy}`;
    }
    const loss = lossOf(agreed, keyspace);
    if (loss === undefined) continue;
    if (loss.isTotal) return `${loss.cause}; ${remedy}`;
    if (!accepted.includes(name)) {
      return `${loss.cause}; get the rest back with quartet client keyspace create and --accept-loss, or ${remedy}`;
    }
  }
  return undefined;
}

/**
 * Describes a dropped keyspace that may have lost acknowledged writes, because too many of its replicas have left
 * the cluster.
 */
export interface Loss {
  readonly cause: string;
  readonly left: readonly string[];
  /** Whether none of its replicas remains. */
  readonly isTotal: boolean;
}

/** What a keyspace has lost while it was dropped; undefined if nothing, or if it is new. */
export function lossOf({ dropped = {} }: Agreed, keyspace: KeyspaceConfig): Loss | undefined {
  const { name, mode } = keyspace;
  if (!Object.hasOwn(dropped, name)) return undefined;
  const place = dropped[name]!;
  const holders = holdersOf(place, keyspace);
  const left = holders.filter((id) => place.left?.includes(id));
  // A Raft group needs a majority. In eventual keyspaces, one surviving replica from each write quorum is
  // enough.
  const quorum = requiredCount("QUORUM", place.replication);
  const sparedCount = mode === "strong" ? place.replication - quorum : quorum - 1;
  if (left.length <= sparedCount) return undefined;
  const cause = `keyspace "${name}" was dropped, and replicas with its data have left the cluster: ${
    left.join(" ")
  }`;
  return { cause, left, isTotal: left.length === holders.length };
}

/**
 * Warnings about the copies of dropped keyspaces that the change to the given configuration would lose. Dropped
 * keyspaces do not move, so their copies are lost with any replica that is removed.
 */
export function abandonedCopies({ dropped = {} }: Agreed, { keyspaces, members }: ClusterConfig): string[] {
  const [any] = keyspaces.values();
  return Object.entries(dropped).flatMap(([name, place]) => {
    if (place.purge || keyspaces.has(name)) return [];
    const holders = holdersOf(place, { ...any!, name }).filter((id) => !place.left?.includes(id));
    const leaving = holders.filter((id) => !members.some((member) => member.id === id));
    if (leaving.length === 0) return [];
    const what = leaving.length === holders.length ? "all its data" : `its copies on ${leaving.join(" ")}`;
    return [`the dropped keyspace ${name} does not move, and loses ${what}`];
  });
}

/**
 * The replicas that stored keys of a keyspace when it was dropped. `options` only fills in the settings that do not
 * affect the placement.
 */
function holdersOf({ partitioner, replication, on, kind }: Dropped, options: KeyspaceConfig): string[] {
  const mode = kind.includes("strong") ? "strong" : "eventual";
  const keys = kind.includes("byte") ? "byte" : "text";
  const placed = new Keyspace({ ...options, mode, keys, partitioner, replication, on }, []);
  return on.filter((id) => placed.isCountedOn(id));
}

/**
 * Whether former replicas are still handing the keyspace over. False for a strong keyspace whose Raft group keeps
 * its members, even if the members of the cluster change.
 */
function isHandedOver(keyspace: Keyspace): boolean {
  const { config, formerReplicas } = keyspace;
  return config.former !== undefined &&
    (config.mode === "eventual" || formerReplicas.join() !== keyspace.replicasOfPlace(0).join());
}

/**
 * Returns `counting`, the configuration whose replicas now count towards levels, plus the dropped keyspaces that `next`
 * creates again. Each of these is placed on the replicas that have its data.
 */
export function withDropped(counting: ClusterConfig, next: ClusterConfig, agreed: Agreed): ClusterConfig {
  const again = [...next.keyspaces].flatMap(([name, keyspace]): [string, KeyspaceConfig][] => {
    const place = counting.keyspaces.has(name) ? undefined : droppedPlace(agreed, name);
    return place === undefined ? [] : [[name, { ...keyspace, ...place }]];
  });
  return again.length === 0
    ? counting
    : { ...counting, keyspaces: new Map([...counting.keyspaces, ...again]) };
}
