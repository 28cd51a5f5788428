/** Describes a change of the agreed configuration, before the change is made and while keys move. @module */
import { type ClusterConfig, placeText } from "../../config/cluster.ts";
import type { KeyspaceConfig } from "../../config/keyspace.ts";
import { copiedShare, type CopyProgress, type PlannedCopy } from "../../placement/move_estimates.ts";
import { keyspacesOf } from "../../placement/keyspace.ts";
import { digestOf } from "../../config/digest.ts";
import type { ConfigStatus } from "../../protocol/agreed.ts";
import { durationText } from "../../view/time.ts";
import { keyspacesIn } from "./holders.ts";
import { bytesText } from "../../view/machines.ts";
import { moveText } from "../../view/moves.ts";

/** Options of a keyspace that do not affect the placement of its keys. */
const OPTIONS = [
  "defaultLevel",
  "readRepair",
  "hintedHandoff",
  "antiEntropy",
  "siblingsMax",
  "coordination",
  "leaderLease",
] as const;

/** A planned change. */
export interface ChangePlan {
  /** Descriptions of the changes, including the percentage of keys that each replica must copy. */
  readonly changes: string[];
  /** The strong keyspaces that have no majority without the lost replicas. */
  readonly leaderless: string[];
}

/**
 * Compares the current configuration with the next one. `gone` lists replicas that are permanently lost. `counting` is
 * the configuration whose replicas count towards consistency levels: normally `before`, but while an earlier change is
 * still copying keys, the configuration from before that change.
 */
export function planOf(
  before: ClusterConfig,
  after: ClusterConfig,
  { gone = [], counting = before, dropped = {}, purge = [], led = [] }: {
    readonly gone?: readonly string[];
    readonly counting?: ClusterConfig;
    readonly dropped?: ConfigStatus["dropped"];
    readonly purge?: readonly string[];
    /** The strong keyspaces that have a leader without the lost replicas. */
    readonly led?: readonly string[];
  } = {},
): ChangePlan {
  const [olds, news] = [before, after].map(({ members }) => members.map(({ id }) => id)) as [
    string[],
    string[],
  ];
  const joining = news.filter((id) => !olds.includes(id));
  const leaving = olds.filter((id) => !news.includes(id));
  const changes = [
    ...joining.map((id) => `${id} joins`),
    ...leaving.map((id) => gone.includes(id) ? `${id} is gone` : `${id} leaves`),
    ...gone.filter((id) => !leaving.includes(id)).map((id) => `${id} is forgotten`),
    ...after.members.flatMap((member) => {
      const was = placeText(before.members.find(({ id }) => id === member.id) ?? member);
      return was === placeText(member) ? [] : [`${member.id}: address ${was} → ${placeText(member)}`];
    }),
    ...keyspaceChanges(before, after, purge),
    ...Object.keys(dropped).filter((name) => after.keyspaces.has(name) && !before.keyspaces.has(name)).map((
      name,
    ) =>
      `keyspace ${name} was dropped earlier, and its old data returns; keyspace drop ${name} --purge deletes it`
    ),
    ...purge.map((name) => `the data of keyspace ${name} is deleted on all replicas, for good`),
    ...shareLines(before, after),
  ];
  for (const [name, value] of Object.entries(after.settings)) {
    const old = before.settings[name as keyof ClusterConfig["settings"]];
    if (old !== value) changes.push(`${snakeCase(name)}: ${old} → ${value}`);
  }
  if (changes.length === 0 && JSON.stringify(before) !== JSON.stringify(after)) {
    changes.push("other parts of the file change");
  }
  // Count only the lost replicas that are members of `counting`. A replica that is still joining does not count
  // towards any consistency level, so losing it loses no data.
  const lost = gone.filter((id) => counting.members.some((member) => member.id === id));
  return { changes, leaderless: withoutMajority(counting, lost, led) };
}

function keyspaceChanges(before: ClusterConfig, after: ClusterConfig, purge: readonly string[]): string[] {
  const old = new Map(keyspacesIn(digestOf(before)).map(({ name, text }) => [name, text]));
  const changes = keyspacesIn(digestOf(after)).flatMap(({ name, text }) => {
    const was = old.get(name);
    old.delete(name);
    if (was === undefined) return [`keyspace ${name} is new: ${text}`];
    const placed = was === text ? [] : [`keyspace ${name}: ${was} → ${text}`];
    return [...placed, ...optionChanges(before.keyspaces.get(name)!, after.keyspaces.get(name)!)];
  });
  return [
    ...changes,
    ...[...old.keys()].map((name) =>
      `keyspace ${name} is removed${purge.includes(name) ? "" : "; its data stays on disk"}`
    ),
  ];
}

function optionChanges(before: KeyspaceConfig, after: KeyspaceConfig): string[] {
  return OPTIONS.filter((name) => before[name] !== after[name]).map((name) =>
    `keyspace ${before.name}: ${snakeCase(name)} ${before[name]} → ${after[name]}`
  );
}

/** One line per eventual keyspace with keys to copy, giving the percentage that each replica copies. */
function shareLines(before: ClusterConfig, after: ClusterConfig): string[] {
  const former = keyspacesOf(before);
  return [...keyspacesOf(after).values()].flatMap((keyspace) => {
    const old = former.get(keyspace.name);
    if (old === undefined || keyspace.config.mode === "strong") return [];
    const shares = after.members.flatMap(({ id }) => {
      const share = copiedShare(id, old, keyspace);
      return share === 0 ? [] : [`${id} ${Math.max(1, Math.round(100 * share))} %`];
    });
    return shares.length === 0 ? [] : [`copies of the keys of ${keyspace.name}: ${shares.join(", ")}`];
  });
}

/**
 * If the change adds members, one warning for each keyspace with a single copy. Adding members does not raise the
 * replication factor, although the operator may expect the cluster to survive a lost disk now.
 */
export function singleCopyLines(before: ClusterConfig, { members, keyspaces }: ClusterConfig): string[] {
  if (members.length <= before.members.length) return [];
  return [...keyspaces.values()].filter(({ replication }) => replication === 1).map(({ name }) =>
    `keyspace ${name} keeps a single copy of each key, so a lost disk loses keys; ` +
    `raise that afterwards: quartet client setting ${name}.replication ${Math.min(3, members.length)}`
  );
}

/** One line per replica that will copy keys, with the estimated amount of data and duration. */
export function plannedCopyLines(copies: readonly PlannedCopy[]): string[] {
  return copies.map(({ replica, keys, bytes, keys_per_second, bytes_per_second, takes_ms, at_least }) => {
    const rate = `${keys_per_second} keys/s (${bytesText(bytes_per_second)}/s)`;
    const about = at_least ? "at least" : "about";
    return `${replica} copies ${about} ${keys} keys (${bytesText(bytes)}), in ${about} ${
      durationText(takes_ms)
    } at ${rate}`;
  });
}

/** The state of a key move that is in progress. */
export interface MoveView extends Pick<Required<ConfigStatus>, "step"> {
  /** The reason why the current step of the move has not ended; absent if unknown. */
  readonly waits_for?: string;
  readonly copies: readonly CopyProgress[];
}

/** Describes the current step of a move, what the step waits for, and each replica's copy progress. */
export function moveLines({ step, waits_for, copies }: MoveView): string[] {
  return [moveText(step, waits_for), ...copyLines(copies)];
}

/** One line for each replica that copies keys, with its progress. */
export function copyLines(copies: readonly CopyProgress[]): string[] {
  return copies.map(({ replica, keys, bytes, copied_keys, copied_bytes, bytes_per_second, left_ms }) => {
    const rest = left_ms === undefined
      ? ""
      : `, at ${bytesText(bytes_per_second)}/s; about ${durationText(left_ms)} left`;
    const size = `${bytesText(copied_bytes)} of ${bytesText(bytes)}`;
    return `${replica} has copied ${copied_keys} of about ${keys} keys (${size})${rest}`;
  });
}

function withoutMajority(before: ClusterConfig, gone: readonly string[], led: readonly string[]): string[] {
  return [...keyspacesOf(before).values()].filter((keyspace) => {
    const replicas = keyspace.replicasOfCell(0);
    const staying = replicas.filter((id) => !gone.includes(id));
    return keyspace.config.mode === "strong" && !led.includes(keyspace.name) &&
      2 * staying.length <= replicas.length;
  }).map(({ name }) => name);
}

function snakeCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}
