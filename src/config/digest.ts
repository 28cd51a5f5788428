/** What two replicas compare of their configurations when they connect. Wire format: only append. @module */
import { TraceHash } from "../base/hash.ts";
import type { ClusterConfig } from "./cluster.ts";
import { type Placed, secondPlacementOf } from "./keyspace.ts";

/** The settings that all members must share: `members`, and one entry for each keyspace. */
export type Digest = Readonly<Record<string, string>>;

/** The number of a replica's configuration, and whether that has a format. */
export interface Standing {
  readonly number: number;
  readonly upgraded: boolean;
}

/** The settings of this configuration that every member must share. Wire format: the text of an entry never changes. */
export function digestOf(config: ClusterConfig): Digest {
  const entries: [string, string][] = [["members", config.members.map((member) => member.id).join(",")]];
  for (const keyspace of config.keyspaces.values()) {
    const { name, mode, keys, partitioner, replication, siblings, on } = keyspace;
    const second = secondPlacementOf(keyspace);
    const placed = `keys=${keys} partitioner=${partitioner} replication=${replication}`;
    // Only strong keyspaces name their mode. Why: earlier versions know only eventual keyspaces, and their
    // entries have no mode.
    const strong = mode === "strong" ? `${placed} mode=strong` : placed;
    const moving = (on === undefined ? "" : ` on=${on.join()}`) +
      (second === undefined ? "" : ` also=${hashOf(second)}`);
    entries.push([`keyspace.${name}`, (siblings ? `${placed} siblings=true` : strong) + moving]);
  }
  return Object.fromEntries(entries);
}

/** Where a replica stands among the agreed configurations; undefined if it has only a file. */
export function standingOf({ agreement }: ClusterConfig): Standing | undefined {
  return agreement && { number: agreement.number, upgraded: agreement.identity !== undefined };
}

/**
 * Whether two replicas settle their differences by themselves (`replica/configuration/`), so that the handshake need
 * not compare their digests. Only replicas that have agreed on nothing but their files can be set up wrongly.
 */
export function isReconcilable(one: Standing | undefined, other: Standing | undefined): boolean {
  return one !== undefined && other !== undefined &&
    (one.upgraded || other.upgraded || one.number !== other.number);
}

function hashOf(placed: Placed): string {
  const hash = new TraceHash();
  hash.add(JSON.stringify([placed.partitioner, placed.replication, placed.on]));
  return hash.hex();
}
