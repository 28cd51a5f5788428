/** The vector clocks of the versions of one key, and which version descends from which. @module */
import { printable } from "../base/printable.ts";
import type { Settings } from "../config/cluster.ts";
import type { KeyspaceConfig } from "../config/keyspace.ts";
import type { Sibling } from "../protocol/reply.ts";
import { partsOf } from "../versions/dependence.ts";
import { wallMsOf } from "../versions/stamp.ts";
import { compareVersions, descends, directoryOrigin, type Vector } from "../versions/version.ts";
import { replicaOf } from "./steps.ts";
import type { Table } from "./table.ts";
import { momentText } from "./time.ts";

const VALUE_CHARS_MAX = 24;

export function clockTables(
  copies: readonly { readonly id: string; readonly versions: readonly Sibling[] }[],
  { name, mode, siblings }: KeyspaceConfig,
  { clockEntriesMax }: Settings,
): Table[] {
  const all = copies.flatMap(({ id, versions }) => versions.map((version) => ({ id, ...version })));
  const groups = [
    ...Map.groupBy(all.sort(compareVersions), ({ stamp, origin }) => `${stamp} ${origin}`).values(),
  ];
  const versions = groups.map((same, index) => ({
    ...same[0]!,
    label: `v${index + 1}`,
    on: same.map(({ id }) => id),
    deps: same.find(({ deps }) => deps !== undefined)?.deps,
  }));
  const hasDeps = mode === "eventual" && !siblings;
  const clockOf = ({ seen = {}, deps = {} }: Sibling): [origin: string, stamp: number][] =>
    hasDeps
      ? Object.entries(deps).map(([name, stamp]) => [partsOf(name).origin, stamp])
      : Object.entries(seen);
  const origins = new Set(
    versions.flatMap((each) => [each.origin, ...clockOf(each).map(([origin]) => origin)]),
  );
  // Show only the replica id of each origin, unless two origins have the same one because a replica has had several
  // directories. Then show all in full.
  const nameOf = new Set([...origins].map(replicaOf)).size < origins.size ? printable : replicaOf;
  const entryText = ([origin, stamp]: readonly [string, number]): string =>
    `${nameOf(origin)} ${momentText(wallMsOf(stamp), Date.now())}`;
  const rows = versions.map((version) => {
    const { label, value, on } = version;
    const text = value === undefined
      ? "(deleted)"
      : JSON.stringify([...value.slice(0, 2 * VALUE_CHARS_MAX)].slice(0, VALUE_CHARS_MAX).join(""));
    const entries = clockOf(version).sort(([, a], [, b]) => a - b).map(entryText);
    const shown = (value?.length ?? 0) > VALUE_CHARS_MAX ? `${text}…` : text;
    return [
      label,
      shown,
      on.join(" "),
      entryText([version.origin, version.stamp]),
      entries.join(", ") || (hasDeps && version.deps === undefined ? "?" : "empty"),
    ];
  });
  const relations = versions.slice(1).flatMap((later, index) => {
    const earlier = Map.groupBy(versions.slice(0, index + 1), (each) => descends(later, each));
    return Array.from(earlier, ([isDescendant, others]) => {
      const labels = others.map(({ label }) => label).join(" ");
      return isDescendant
        ? `${later.label} descends from ${labels}: it replaces what its clock includes.`
        : `${later.label} is concurrent with ${labels}: what its clock does not include stays as a sibling.`;
    });
  });
  const full = versions.filter(({ seen = {} }) => Object.keys(seen).length >= clockEntriesMax).map((
    { label },
  ) =>
    `The clock of ${label} is full (clock_entries_max = ${clockEntriesMax}). Older entries are dropped, so a value that ` +
    "it has replaced can return as a sibling."
  );
  const siblingNotes = [
    "An entry of a clock says: the writer had seen the writes through this replica up to this time.",
    ...relations,
    ...full,
  ];
  const otherNotes = hasDeps
    ? winnerNotes(versions)
    : [`${name} needs no vector clocks: its log orders the writes.`];
  const notes = siblings ? siblingNotes : otherNotes;
  return [{
    rows: [["version", "value", "on", "written", hasDeps ? "deps" : "vector clock"], ...rows],
    notes: rows.length === 0 ? ["No replica has this key."] : notes,
  }];
}

/** Explains why the last version wins in a keyspace without siblings. */
function winnerNotes(versions: readonly (Sibling & { readonly label: string })[]): string[] {
  const winner = versions.at(-1);
  const verdicts = versions.slice(0, -1).map((other) => {
    const { label, deps } = winner!;
    const pair = `${label} wins over ${other.label}`;
    if (deps === undefined) {
      return `${pair}. Replicas of 0.16.0 cannot tell whether it follows ${other.label}.`;
    }
    const seenStamp = coveringStamp(deps, other);
    const seen = seenStamp === other.stamp
      ? other.label
      : `a later write through the replica of ${other.label}`;
    if (seenStamp !== undefined) return `${pair} because it follows it: its session had seen ${seen}.`;
    const reason = Object.keys(deps).length === 0
      ? "it has declared no deps"
      : `its deps lack ${other.label}`;
    return `${pair} by its later time: ${reason}.`;
  });
  return [
    ...verdicts,
    "An entry of deps says: the writer's session had seen writes through this replica up to this time. " +
    "A session forgets the writes that all replicas have, and a replica keeps only the version that wins.",
  ];
}

/** The stamp of the entry that covers a version, if there is one. */
function coveringStamp(deps: Vector, { origin, stamp }: Sibling): number | undefined {
  return Object.entries(deps).find(([name, until]) => {
    const seen = partsOf(name);
    return seen.origin === directoryOrigin(origin) && seen.after < stamp && stamp <= until;
  })?.[1];
}
