/** The vector clocks of the versions of one key, and which version descends from which. @module */
import { printable } from "../base/printable.ts";
import type { Settings } from "../config/cluster.ts";
import type { KeyspaceConfig } from "../config/keyspace.ts";
import type { Sibling } from "../protocol/reply.ts";
import { wallMsOf } from "../versions/stamp.ts";
import { compareVersions, descends } from "../versions/version.ts";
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
  }));
  const origins = new Set(versions.flatMap(({ origin, seen = {} }) => [origin, ...Object.keys(seen)]));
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
    const entries = Object.entries(version.seen ?? {}).sort(([, a], [, b]) => a - b).map(entryText);
    const shown = (value?.length ?? 0) > VALUE_CHARS_MAX ? `${text}…` : text;
    return [
      label,
      shown,
      on.join(" "),
      entryText([version.origin, version.stamp]),
      entries.join(", ") || "empty",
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
  const ordering = mode === "strong" ? "its log orders the writes" : "the latest write wins";
  const notes = siblings
    ? [
      "An entry of a clock says: the writer had seen the writes through this replica up to this time.",
      ...relations,
      ...full,
    ]
    : [
      `${name} keeps no siblings, so it needs no vector clocks: ${ordering}.`,
    ];
  return [{
    rows: [["version", "value", "on", "written", "vector clock"], ...rows],
    notes: rows.length === 0 ? ["No replica has this key."] : notes,
  }];
}
