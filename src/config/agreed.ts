/**
 * The configuration that the replicas of a cluster agree on: the content of a cluster file. Changes to
 * the configuration are numbered.
 *
 * A change that moves keys, or adds or removes replicas, has up to two steps, during which the previous
 * content (`former`) still applies. In eventual keyspaces, both the former and the new replicas of a key
 * store the key in both steps, and anti-entropy synchronizes their copies:
 * - `copy`: the former replicas count towards consistency levels.
 * - `hand over`: the new replicas count. The former replicas may have writes that the new replicas lack, so
 *   reads at high levels also need answers from the former replicas (`Keyspace.formerQuorumOf`).
 *
 * After the last step, each replica deletes the keys that it no longer owns.
 * @module
 */
import { utf8ByteString } from "../base/bytes.ts";
import { ok, type Result } from "../base/failure.ts";
import { hash64, hexOf } from "../base/hash64.ts";
import { requiredCount } from "../protocol/level.ts";
import type { Dropped } from "../protocol/reply.ts";
import { type ClusterConfig, parseClusterConfig } from "./cluster.ts";
import type { KeyspaceConfig, Placed } from "./keyspace.ts";
import type { ConfigProblem } from "./table.ts";

/** The content of a cluster file as JSON, without the secret. */
export type ClusterTable = Readonly<Record<string, unknown>>;

/** The steps of a change that moves keys. */
export type MoveStep = "copy" | "hand over";

/** An agreed configuration. This type is a disk and wire format, so fields may only be added. */
export interface Agreed {
  readonly content: ClusterTable;
  /** The content before the change. Present only during a move. */
  readonly former?: ClusterTable;
  readonly step?: MoveStep;
  /** Replicas that are permanently lost. A move does not wait for them. */
  readonly gone?: readonly string[];
  /**
   * The keyspaces whose move has ended. A replica may delete the keys of these keyspaces that now belong only
   * to other replicas.
   */
  readonly moved?: readonly string[];
  /**
   * The dropped keyspaces, whose data stays on disk. If such a keyspace is created again, its keys move from
   * their old placement, and its entry stays until the move has ended.
   */
  readonly dropped?: Readonly<Record<string, Dropped>>;
}

/** A placement with the ids of its replicas. */
type FullyPlaced = Required<Placed>;

/** Whether two parsed cluster files or configurations are equal, ignoring the order of their fields. */
export function isSameContent(one: object, other: object): boolean {
  return sortedJson(one) === sortedJson(other);
}

/** A hash of a parsed cluster file that does not depend on the order of its fields. */
export function contentHash(content: ClusterTable): string {
  return hexOf(hash64(utf8ByteString(sortedJson(content))));
}

function sortedJson(content: object): string {
  return JSON.stringify(
    content,
    (_name, value: unknown) =>
      typeof value !== "object" || value === null || Array.isArray(value)
        ? value
        : Object.fromEntries(Object.entries(value).sort(([a], [b]) => a < b ? -1 : 1)),
  );
}

/** Derives the effective configuration of the replicas from an agreed configuration. */
export function configOf(
  { content, former, step, gone = [], moved, dropped }: Agreed,
): Result<ClusterConfig, readonly ConfigProblem[]> {
  const parsed = parseClusterConfig(content);
  if (!parsed.ok) return parsed;
  const next = parsed.value;
  if (former === undefined) return ok({ ...next, ...(moved && { moved }) });
  const old = parseClusterConfig(former);
  if (!old.ok) return old;
  const staying = old.value.members.filter(({ id }) => step === "copy" || !gone.includes(id));
  const members = new Map([...staying, ...next.members].map((member) => [member.id, member]));
  const all = [...members.keys()].sort();
  const place = (keyspace: KeyspaceConfig): KeyspaceConfig => {
    const before = old.value.keyspaces.get(keyspace.name);
    const to = placedIn(next, keyspace);
    const from = before === undefined
      ? droppedPlace({ dropped }, keyspace.name)
      : placedIn(old.value, before);
    const [counting, other] = from !== undefined && step === "copy" ? [from, to] : [to, from];
    const isMoving = other !== undefined && JSON.stringify(from) !== JSON.stringify(to);
    const isPossible = requiredCount(keyspace.defaultLevel, counting.replication) <= counting.replication;
    return {
      ...keyspace,
      ...counting,
      on: counting.on.join() === all.join() ? undefined : counting.on,
      // A strong keyspace copies nothing beforehand: the new replicas join its Raft group in the step `hand
      // over`.
      also: isMoving && (keyspace.mode === "eventual" || step === "hand over") ? other : undefined,
      isHandedOver: isMoving && step === "hand over",
      defaultLevel: isPossible ? keyspace.defaultLevel : before?.defaultLevel ?? "QUORUM",
    };
  };
  return ok({
    ...next,
    members: all.map((id) => members.get(id)!),
    formerMembers: old.value.members.map(({ id }) => id).filter((id) => !gone.includes(id)),
    keyspaces: new Map([...next.keyspaces].map(([name, keyspace]) => [name, place(keyspace)])),
  });
}

/**
 * The placement of a keyspace, with an explicit list of the members of this configuration. Why: during a
 * move, members of another configuration may run too.
 */
function placedIn(
  { members }: ClusterConfig,
  { partitioner, replication }: KeyspaceConfig,
): FullyPlaced {
  return { partitioner, replication, on: members.map(({ id }) => id) };
}

/** The placement of a dropped keyspace's data; undefined if the keyspace was not dropped. */
export function droppedPlace(
  { dropped = {} }: Pick<Agreed, "dropped">,
  name: string,
): FullyPlaced | undefined {
  if (!Object.hasOwn(dropped, name)) return undefined;
  const { partitioner, replication, on } = dropped[name]!;
  return { partitioner, replication, on };
}

/** Whether the configuration is valid and the replica `id` is not one of its members. */
export function isWithout(agreed: Agreed, id: string): boolean {
  const config = configOf(agreed);
  return config.ok && !config.value.members.some((member) => member.id === id);
}

/** The replicas that vote on the next change. While a move copies keys, the former replicas still vote. */
export function votersOf({ content, former, step }: Agreed): string[] {
  const config = configOf({ content: step === "copy" ? former! : content });
  return config.ok ? config.value.members.map(({ id }) => id) : [];
}
