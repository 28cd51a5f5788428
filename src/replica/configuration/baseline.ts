/**
 * Merges the edits of the operator's cluster file with the agreed configuration.
 *
 * The whole cluster file applies only to a directory that has not joined a cluster yet. Later only its *edits* apply:
 * its differences from a stored baseline, `StoredConfiguration.file`. Edits of members, keyspaces and placement are a
 * *pending edit*, which has no effect until it is agreed. All other edits take effect on this replica when it starts.
 * @module
 */
import { type ClusterTable, configOf, contentHash, memberTables, namesTls } from "../../config/agreed.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import {
  agreedValue,
  type Edit,
  editGroups,
  editsBetween,
  placingEdits,
  unmetEdits,
  withEdits,
  withoutUnusedKeys,
} from "../../config/edits.ts";
import type { VoterState } from "../../consensus/register.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Known } from "../../messages/configuration.ts";
import type { Agreed } from "../../protocol/agreed.ts";
import { laterEdits, valuesAfter } from "./later_edits.ts";
import type { StoredConfiguration } from "./stored.ts";

const PAST_MAX = 1000;

/** The settings and options in which the file of a new directory differs from the cluster that it joins. */
export function firstEdits(joined: Known | undefined, { content, isFromEnvironment }: ClusterConfig): Edit[] {
  if (joined === undefined || isFromEnvironment) return [];
  const edits = editsBetween(joined.value.content, content);
  const placing = placingEdits(edits);
  return edits.filter((edit) =>
    edit.value !== undefined && edit.path[0] !== "replica" && !placing.includes(edit)
  );
}

/** Returns `content` with the member `id` as `source` has it. */
export function withMemberOf(source: ClusterTable, content: ClusterTable, id: ReplicaId): ClusterTable {
  const own = memberTables(source).find((member) => member.id === id);
  return {
    ...content,
    replica: memberTables(content).map((member) => member.id === id ? own ?? member : member),
  };
}

/** Applies the cluster file at a start. An edit that was made after the last change of its field is never outdated. */
export function withFile(before: StoredConfiguration, content: ClusterTable): StoredConfiguration {
  const stored = withFileUnlessOutdated(before, content);
  const values = recordedValues(before);
  if (values.length === 0) return stored;
  const later = laterEdits(values, editsBetween(before.file, content)).map(({ path }) => path.join());
  const reopened = editsBetween(stored.file, before.file).filter(({ path }) => later.includes(path.join()));
  const { file } = withoutAgreed({ ...stored, file: withEdits(stored.file, reopened) }, content);
  // Record the edits that have ended here too. Otherwise an edit that was ignored once would be ignored each time.
  const ended = editsBetween(before.file, file);
  const fileRecord = { number: before.vote.chosen.number, values: valuesAfter(values, ended, content) };
  return { ...stored, file, fileRecord };
}

function recordedValues({ fileRecord, vote }: StoredConfiguration): readonly Edit[] {
  return fileRecord?.number === vote.chosen.number ? fileRecord.values : [];
}

function withFileUnlessOutdated(stored: StoredConfiguration, content: ClusterTable): StoredConfiguration {
  if (stored.past?.includes(contentHash(content))) return { ...stored, file: content };
  return withEdited(withoutOutdated(withoutDefaultTls(stored, content), content), content);
}

/**
 * Cancels an edit that only writes the default `tls = "off"` out, if the cluster has turned TLS on by a command. The
 * file means what it meant before. As an edit, the line would make this replica accept the secret without encryption,
 * and cut it off from its peers.
 */
function withoutDefaultTls(stored: StoredConfiguration, file: ClusterTable): StoredConfiguration {
  const off = { path: ["settings", "tls"], value: "off" };
  const saysOff = (content: ClusterTable): boolean => unmetEdits(content, [off]).length === 0;
  const { content } = stored.vote.chosen.value;
  const isTurnedOn = namesTls(content) && !saysOff(content);
  const isWrittenOut = !namesTls(stored.file) && saysOff(file);
  return isTurnedOn && isWrittenOut ? { ...stored, file: withEdits(stored.file, [off]) } : stored;
}

/**
 * Cancels the edits of the cluster file that only repeat an agreed change, by applying them to `stored.file`, the
 * baseline with which the file is compared. For example, a command drops a keyspace, an operator deletes it from the
 * file, and another command creates it again. The next start is the first to see the edit, and must not drop the
 * keyspace a second time.
 */
function withoutOutdated(stored: StoredConfiguration, file: ClusterTable): StoredConfiguration {
  const wasAgreed = (edit: Edit): boolean => stored.pastEdits?.includes(editHash(edit)) === true;
  const outdated = editGroups(editsBetween(stored.file, file)).filter((group) =>
    essentialEdits(group).every(wasAgreed)
  );
  return { ...stored, file: withEdits(stored.file, outdated.flat()) };
}

/**
 * The edits that identify the change to one table. For a removed table, that is only the removal itself, because the
 * fields that the table had do not matter.
 */
function essentialEdits(group: readonly Edit[]): readonly Edit[] {
  return group[0]!.value === undefined ? group.slice(0, 1) : group;
}

function editHash(edit: Edit): string {
  return contentHash({ path: edit.path, value: agreedValue(edit) });
}

function withEdited(before: StoredConfiguration, content: ClusterTable): StoredConfiguration {
  const edits = editsBetween(before.file, content);
  if (edits.length === 0) return before;
  const stored = { ...before, past: [], pastEdits: [] };
  const { vote, vote: { chosen } } = stored;
  if (chosen.value.identity !== undefined) return withoutAgreed(stored, content);
  // Before the cluster's first change, write the edits that need no agreement straight into the stored configuration.
  // Until that change, the replicas may have different contents under the same configuration number.
  // An edit that enables `leader_lease` is the exception, and remains an edit that is not agreed yet. The previous release
  // does the same, and all members must treat the same file alike.
  const local = localEdits(chosen.value, edits).filter(({ path, value }) =>
    path[2] !== "leader_lease" || !value
  );
  const value = { ...chosen.value, content: withEdits(chosen.value.content, local) };
  return withoutAgreed({ ...stored, vote: { ...vote, chosen: { ...chosen, value } } }, content);
}

/**
 * Returns `stored` with a newer configuration. An edit of the cluster file stops counting as an edit if the new
 * configuration contains it, or has changed the same field to another value. `file` is the cluster file as it was at
 * the start, and `presentFile` as it is now, if that is known.
 */
export function withLearned(
  stored: StoredConfiguration,
  vote: VoterState<Agreed>,
  file: ClusterTable,
  presentFile?: ClusterTable,
): StoredConfiguration {
  const { number, value: { content } } = vote.chosen;
  const agreed = editsBetween(stored.vote.chosen.value.content, content);
  const changed = agreed.map(({ path }) => path.join());
  const ended = editsBetween(stored.file, file).filter(({ path }) => changed.includes(path.join()));
  const past = [...new Set([...stored.past ?? [], contentHash(content)])].slice(-PAST_MAX);
  const hashes = editGroups(agreed).flatMap(essentialEdits).map(editHash);
  const pastEdits = [...new Set([...stored.pastEdits ?? [], ...hashes])].slice(-PAST_MAX);
  const values = valuesAfter(recordedValues(stored), agreed, presentFile);
  const { fileRecord: _, ...kept } = stored;
  const learned = {
    ...kept,
    vote,
    past,
    pastEdits,
    ...(values.length > 0 && { fileRecord: { number, values } }),
  };
  return withoutAgreed({ ...learned, file: withEdits(stored.file, ended) }, file);
}

function withoutAgreed(stored: StoredConfiguration, file: ClusterTable): StoredConfiguration {
  const edits = editsBetween(stored.file, file);
  const { content } = stored.vote.chosen.value;
  const open = editsBetween(content, withoutUnusedKeys(withEdits(content, edits))).map(({ path }) =>
    path.join()
  );
  return { ...stored, file: withEdits(stored.file, edits.filter(({ path }) => !open.includes(path.join()))) };
}

/**
 * The edits of the cluster file that are not agreed yet: its differences from the stored baseline, `stored.file`.
 *
 * A cluster on loopback may have chosen other ports for itself (`config/local.ts`). These ports are compared with the
 * agreed ports instead of the baseline. The baseline of a new directory already has the chosen ports, so their
 * difference from the agreed ones would otherwise go unnoticed.
 */
export function openEdits({ stored, file }: { stored: StoredConfiguration; file: ClusterConfig }): Edit[] {
  const { content } = stored.vote.chosen.value;
  const before = (file.local?.chosen ?? []).reduce(
    (each, { id }) => withMemberOf(content, each, id),
    stored.file,
  );
  return editsBetween(before, file.content);
}

/** The edits that take effect on one replica alone; none if they do not fit the agreed configuration. */
export function localEdits({ content }: Agreed, edits: readonly Edit[]): Edit[] {
  const placing = placingEdits(edits);
  const local = edits.filter((edit) => !placing.includes(edit));
  return configOf({ content: withEdits(content, local) }).ok ? local : [];
}
