/**
 * The replicas of a key, computed from the configuration or from a replica's configuration digest.
 * @module
 */
import type { ReplicaAddress } from "../../client/tcp_link.ts";
import type { KeyspaceConfig } from "../../config/keyspace.ts";
import { PARTITIONERS } from "../../membership/partitioner.ts";
import { Keyspace } from "../../placement/keyspace.ts";
import { EVENTUAL_LEVELS, type Level, LEVELS, STRONG_LEVELS } from "../../protocol/level.ts";
import type { Status } from "../../protocol/status.ts";
import type { WireKey } from "../../protocol/request.ts";

/** A replica's configuration digest: one string for the members, and one for each keyspace. */
export type Digest = NonNullable<Status["digest"]>;

/** The settings of a keyspace that are needed to place its keys. */
export type PlacementConfig =
  & Pick<KeyspaceConfig, "name" | "keys" | "partitioner" | "replication" | "on">
  /** The mode; `eventual` if absent. */
  & Partial<Pick<KeyspaceConfig, "mode">>;

/** Creates a `Keyspace` that is only used to place keys. All other settings get placeholder values. */
export function keyspaceOf(placement: PlacementConfig, members: readonly ReplicaAddress[]): Keyspace {
  const rest = {
    mode: placement.mode ?? "eventual",
    defaultLevel: "ONE",
    readRepair: "off",
    hintedHandoff: false,
    antiEntropy: false,
    siblings: false,
    siblingsMax: 1,
    coordination: "asked",
    leaderLease: false,
  } as const;
  return new Keyspace({ ...placement, ...rest }, members);
}

/** The replicas of each key of a keyspace. */
export class KeyHolders {
  /** The replicas that hold copies of some keys. */
  readonly any: ReadonlySet<string>;
  readonly #keyspace: Keyspace;
  readonly #sets = new Map<readonly string[], ReadonlySet<string>>();

  constructor(placement: PlacementConfig, members: readonly ReplicaAddress[]) {
    this.#keyspace = keyspaceOf(placement, members);
    this.any = new Set(members.map(({ id }) => id).filter((id) => this.#keyspace.isHeldBy(id)));
  }

  /** Whether the partitioner is `all`, so that every key has the same replicas. */
  get isUniform(): boolean {
    return this.#keyspace.config.partitioner === "all";
  }

  /** The replicas of `key`. Returns the set `any` if the key is not valid in the keyspace. */
  of(key: WireKey): ReadonlySet<string> {
    const parsed = this.#keyspace.parseKey(key);
    if (!parsed.ok) return this.any;
    const replicas = this.#keyspace.replicasOf(parsed.value);
    const known = this.#sets.get(replicas) ?? new Set(replicas);
    this.#sets.set(replicas, known);
    return known;
  }
}

/** The keyspaces that a digest describes. */
export function keyspacesIn(digest: Digest = {}): { readonly name: string; readonly text: string }[] {
  return Object.entries(digest).flatMap(([field, text]) =>
    field.startsWith("keyspace.") ? [{ name: field.slice("keyspace.".length), text }] : []
  );
}

/**
 * The placement of a keyspace according to a digest. Undefined if the digest lacks the keyspace or cannot be
 * parsed, or if no keyspace is named and the keyspaces have different placements.
 */
export function placementIn(
  digest: Digest | undefined,
  keyspace: string | undefined,
): PlacementConfig | undefined {
  const placements = keyspacesIn(digest).flatMap(({ name, text }) => {
    const placement = (keyspace ?? name) === name ? parsePlacement(name, text) : undefined;
    return placement === undefined ? [] : [placement];
  });
  const forms = new Set(
    placements.map((placement) => JSON.stringify({ ...placement, name: "", keys: "", mode: "" })),
  );
  return forms.size === 1 ? placements[0] : undefined;
}

function parsePlacement(name: string, text: string): PlacementConfig | undefined {
  const [, keys, partitionerText, copies, strong, on] =
    /^keys=(byte|text) partitioner=(\S+) replication=(\d{1,3})(?: siblings=true)?( mode=strong)?(?: on=(\S+))?(?: also=\S+)?$/
      .exec(text) ?? [];
  const partitioner = PARTITIONERS.find((each) => each === partitionerText);
  if (partitioner === undefined || (keys !== "byte" && keys !== "text")) return undefined;
  const mode = strong === undefined ? {} : { mode: "strong" as const };
  const placed = on === undefined ? {} : { on: on.split(",") };
  return { name, ...mode, keys, partitioner, replication: Number(copies), ...placed };
}

/** The levels that a get may ask for in a keyspace of this mode; all levels if the mode is unknown. */
export function levelsOf(mode: KeyspaceConfig["mode"] | undefined): readonly Level[] {
  if (mode === undefined) return LEVELS;
  return mode === "strong" ? STRONG_LEVELS : EVENTUAL_LEVELS;
}
