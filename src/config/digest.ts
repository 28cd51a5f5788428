/**
 * The digest of a configuration, which two replicas compare when they connect. It is a wire format, so entries
 * may only be added.
 *
 * @module
 */
import { TraceHash } from "../base/hash.ts";
import type { ClusterConfig } from "./cluster.ts";
import { type Placed, secondPlacementOf } from "./keyspace.ts";

/** The settings that all members must share: `members`, and one entry for each keyspace. */
export type Digest = Readonly<Record<string, string>>;

/**
 * How far a replica's agreed configuration has advanced. `number` grows with each change. `upgraded` is true once the
 * configuration has the field `identity`, which a cluster's first change adds.
 */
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

/** The `Standing` of an agreed configuration; undefined if the configuration was only read from a file. */
export function standingOf({ agreement }: ClusterConfig): Standing | undefined {
  return agreement && { number: agreement.number, upgraded: agreement.identity !== undefined };
}

/**
 * Whether two replicas can resolve differences in their configurations by themselves (`replica/configuration/`),
 * so that the handshake need not compare their digests. They can if either has seen an agreed change. Before
 * that, each has only its own cluster file, and a difference means that the files do not match.
 */
export function isReconcilable(one: Standing | undefined, other: Standing | undefined): boolean {
  if (one === undefined || other === undefined) return false;
  return one.upgraded || other.upgraded || one.number !== other.number;
}

function hashOf(placed: Placed): string {
  const hash = new TraceHash();
  hash.add(JSON.stringify([placed.partitioner, placed.replication, placed.on]));
  return hash.hex();
}
