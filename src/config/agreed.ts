/**
 * The configuration that the replicas of a cluster agree on: the content of a cluster file. Changes to the
 * configuration are numbered.
 *
 * A change that moves keys, or adds or removes replicas, is a *move*, and keeps the previous content in `former`. In
 * the step `copy`, keys are copied to their new replicas, while requests still count the answers of the old ones. At
 * the end of that step (`joint`), requests count both. In the step `hand over`, only the new replicas count. After
 * that, each replica deletes the keys that it no longer owns. `replica/configuration/mover.ts` has the details.
 * @module
 */
import { utf8ByteString } from "../base/bytes.ts";
import { ok, type Result } from "../base/failure.ts";
import { hash64, hexOf } from "../base/hash64.ts";
import { plainWord } from "../base/typed_text.ts";
import type { Agreed } from "../protocol/agreed.ts";
import { requiredCount } from "../protocol/level.ts";
import { type ClusterConfig, parseClusterConfig, parseMembers } from "./cluster.ts";
import type { KeyspaceConfig, Placed } from "./keyspace.ts";
import type { ConfigProblem } from "./table.ts";

/** The content of a cluster file as JSON, without the secret and the other keys in `LOCAL_KEYS`. */
export type ClusterTable = Readonly<Record<string, unknown>>;

/** A placement whose list of replicas (`on`) is explicit. */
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
export function configOf(agreed: Agreed): Result<ClusterConfig, readonly ConfigProblem[]> {
  const { content, former, step, joint, leaving = [], gone = [], moved, dropped = {} } = agreed;
  const parsed = parseClusterConfig(content);
  if (!parsed.ok) return parsed;
  const kept = Object.entries(dropped).filter(([name]) => !parsed.value.keyspaces.has(name));
  const next: ClusterConfig = {
    ...parsed.value,
    ...(kept.length > 0 && {
      dropped: Object.fromEntries(kept.map(([name, { kind }]) => [name, kind])),
      purging: kept.filter(([, { purge }]) => purge).map(([name]) => name),
    }),
  };
  if (former === undefined) return ok({ ...next, ...(moved && { moved }) });
  const old = parseClusterConfig(former);
  if (!old.ok) return old;
  const earlier = parseMembers(leaving);
  if (!earlier.ok) return earlier;
  const staying = [...earlier.value, ...old.value.members].filter(({ id }) => !gone.includes(id));
  const members = new Map([...staying, ...next.members].map((member) => [member.id, member]));
  const all = [...members.keys()].sort();
  const place = (keyspace: KeyspaceConfig): KeyspaceConfig => {
    const before = old.value.keyspaces.get(keyspace.name);
    const to = placedIn(next, keyspace);
    const from = before === undefined ? droppedPlace(agreed, keyspace.name) : placedIn(old.value, before);
    const [counting, other] = from !== undefined && step === "copy" ? [from, to] : [to, from];
    const isMoving = other !== undefined && JSON.stringify(from) !== JSON.stringify(to);
    const isPossible = requiredCount(keyspace.defaultLevel, counting.replication) <= counting.replication;
    return {
      ...keyspace,
      ...counting,
      on: counting.on.join() === all.join() ? undefined : counting.on,
      // Only an eventual keyspace gets a `next` placement to copy its keys to. A strong keyspace copies nothing
      // in advance: its new replicas join the Raft group in the step `hand over`.
      next: isMoving && keyspace.mode === "eventual" && step !== "hand over" ? other : undefined,
      former: isMoving && step === "hand over" ? other : undefined,
      isJoint: isMoving && joint === true && keyspace.mode === "eventual",
      defaultLevel: isPossible ? keyspace.defaultLevel : "QUORUM",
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
 * The placement of a keyspace, with an explicit list of the members of this configuration. The default, all
 * members, would be wrong during a move, when the cluster has the members of both configurations.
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

/**
 * Whether clients must insist on TLS. Reads the raw content, so that it also works for the configuration of a
 * newer release, which `configOf` may refuse. An unknown mode counts as required, so that it never causes a token
 * to be used without TLS.
 */
export function isTlsRequired(content: ClusterTable): boolean {
  const { tls = "off" } = (content.settings ?? {}) as ClusterTable;
  return !["off", "preferred"].includes(plainWord(String(tls)));
}

/** Whether a cluster file writes the setting `tls` out. */
export function namesTls(content: ClusterTable): boolean {
  return Object.hasOwn(content.settings ?? {}, "tls");
}

/** The `[[replica]]` tables of a cluster file. Requires: the content is valid. */
export function memberTables(content: ClusterTable): readonly (ClusterTable & { readonly id: string })[] {
  return content.replica as (ClusterTable & { readonly id: string })[];
}

/**
 * The sorted ids of the members of a valid configuration. During a move they include the replicas that are
 * leaving, except those that are permanently lost.
 */
export function membersOf({ content, former, leaving = [], gone = [] }: Agreed): string[] {
  const staying = [...former === undefined ? [] : memberTables(former), ...leaving].map(({ id }) =>
    String(id)
  );
  return [
    ...new Set([...staying.filter((id) => !gone.includes(id)), ...memberTables(content).map(({ id }) => id)]),
  ]
    .sort();
}

/**
 * Whether a configuration may have resulted from changes to `first`, the initial configuration of a cluster. Its
 * `founders`, the members before its first change, must then be the members of `first`. Also true if it has no
 * `founders`, as is the case with version 0.2.0.
 */
export function mayStemFrom({ founders }: Agreed, first: Agreed): boolean {
  return founders === undefined || founders.join() === membersOf(first).join();
}

/**
 * A hash that tells apart two different configurations with the same number. They can arise if data directories were
 * restored from copies of different ages, and the replicas then agreed on a change that reused a number.
 */
export function branchOf({ content, former, step }: Agreed): string {
  return contentHash({ content, former, step });
}

/** Whether the replica `id` is no member of a valid configuration. */
export function isWithout(agreed: Agreed, id: string): boolean {
  return !membersOf(agreed).includes(id);
}

/**
 * The replicas that vote on the next change. In the step `copy` of a move, these are the members from before the move.
 * Members that an operator has declared lost (`gone`) never vote.
 */
export function votersOf({ content, former, step, gone = [] }: Agreed): string[] {
  return membersOf({ content: step === "copy" ? former! : content }).filter((id) => !gone.includes(id));
}
