/**
 * Draws keyspaces and settings at random. The possible keys and values come from the tables in `config/`, so a
 * newly added key is covered automatically. The configuration parser decides which values fit together: a value
 * that it refuses is drawn again.
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { Random } from "../../base/random.ts";
import { type ClusterConfig, SETTING_KEYS } from "../../config/cluster.ts";
import { KEYSPACE_KEYS } from "../../config/keyspace.ts";
import { needsRestart } from "../../config/live.ts";
import type { Domain, Range } from "../../config/table.ts";
import { requiredCount } from "../../protocol/level.ts";
import { configOf, replicaName } from "./scenario.ts";

/** A table of `cluster.toml`. */
export type Values = Readonly<Record<string, unknown>>;

/** The members, keyspaces and settings of a cluster. */
export interface Tables {
  readonly members: readonly string[];
  readonly keyspace: Readonly<Record<string, Values>>;
  readonly settings: Values;
}

/** The constraints on all configurations that are drawn for one seed. */
export interface DrawLimits {
  /** Whether some values are drawn from their whole permitted ranges, instead of the narrower usual bounds. */
  readonly extremes: boolean;
  /** The fewest copies of an eventual keyspace. Unless this is 1, a strong keyspace has at least three. */
  readonly copiesMin: number;
  /** The values that the options of the seed prescribe, by configuration key. These keys are not drawn. */
  readonly fixed: Values;
}

type Bounds = Pick<Range, "min" | "max">;

/** The configuration keys that make up a keyspace's kind. They cannot change until the keyspace is purged. */
export const KIND_KEYS = ["mode", "keys", "siblings"];

/** The settings that are never drawn. `tls` is left out, because the simulated network has no TLS. */
const UNDRAWN = ["tls"];

/**
 * Upper limits that apply even to extreme draws. The simulated disk may keep every segment in memory at its
 * full size.
 */
const CEILINGS: Readonly<Record<string, number>> = { segment_bytes: 1_048_576 };

/**
 * The bounds for draws that are not extreme. By default, a time or a rate stays near its default value, and any
 * other number may take its whole range. The keys here have other bounds, because a run lasts less than a
 * minute and has little data, but should still reach limits, flush memtables and collect tombstones.
 */
const USUAL: Readonly<Record<string, Partial<Bounds>>> = {
  request_timeout_ms: { min: 500 },
  read_repair_interval_ms: { min: 0 },
  election_timeout_ms: { min: 500, max: 1000 },
  clock_skew_max_ms: { min: 5000, max: 60_000 },
  hint_age_max_ms: { min: 3000 },
  hints_per_second: { min: 10 },
  anti_entropy_interval_ms: { min: 200 },
  anti_entropy_keys_per_second: { min: 100 },
  tombstone_grace_ms: { min: 200 },
  // Raise the bound, because anti-entropy at the slowest drawn settings cannot meet the default.
  staleness_bound_ms: { min: 3_600_000, max: 86_400_000 },
  scrub_interval_ms: { min: 10_000, max: 20_000 },
  segment_bytes: { max: 131_072 },
  store_memory_bytes: { max: 131_072 },
  // With lower values of these two settings, many requests would be refused.
  value_bytes_max: { min: 4096, max: 16_384 },
  siblings_max: { min: 12 },
  // With fewer entries, the vector clocks of siblings could not cover all members of a cluster.
  clock_entries_max: { min: 8 },
};

/** With `extremes`, the chance that a value is drawn from its whole permitted range. */
const EXTREME_PER_MILLE = 300;

/** Chance that a change gives another value to the partitioner, to another key of a keyspace, and to a setting. */
const PARTITIONER_CHANGE_PER_MILLE = 650;
const KEY_CHANGE_PER_MILLE = 400;
const SETTING_CHANGE_PER_MILLE = 250;

/**
 * Chance that a change may include settings that need a restart. Most changes avoid them, because a restart
 * would hide stale state that a live change has left behind.
 */
const RESTART_PER_MILLE = 400;

const ATTEMPTS = 4;

/**
 * A cluster that is at least as large as that of any seed. Drawn settings must be valid for this cluster too,
 * because a later change may add members and keyspaces.
 */
const LARGEST = { replicas: 8, spares: 0, keyspace: { any: {} } };

/** The settings of `after` that differ from those of `before`. */
export function editsOf(before: Tables, after: Tables): Values {
  return Object.fromEntries(
    Object.entries(after.settings).filter(([key, value]) => before.settings[key] !== value),
  );
}

/**
 * Draws the configurations of one seed. Each method returns a valid configuration, except that the result of
 * `first` has no keyspaces.
 */
export class ConfigDraw {
  readonly #random: Random;
  readonly #limits: DrawLimits;

  constructor(random: Random, limits: DrawLimits) {
    this.#random = random;
    this.#limits = limits;
  }

  /** The fewest members that can hold these keyspaces. */
  membersMin({ keyspace }: Tables): number {
    return Math.max(...Object.values(keyspace).map(({ mode }) => this.#copiesMin(mode)));
  }

  /** A cluster with all settings drawn. */
  first(replicas: number): Tables {
    const members = Array.from({ length: replicas }, (_, index) => replicaName(index));
    const settings = Object.fromEntries(
      Object.entries(SETTING_KEYS).filter(([key]) => !UNDRAWN.includes(key))
        .map(([key, domain]) => [key, this.#limits.fixed[key] ?? usualDefault(key, domain)]),
    );
    const tables = this.#withSettings({ members, keyspace: LARGEST.keyspace, settings }, 1000, () => true);
    return { ...tables, keyspace: {} };
  }

  /** Gives some settings other values. */
  withOtherSettings(tables: Tables): Tables {
    const mayRestart = this.#random.chance(RESTART_PER_MILLE);
    const before = parsed(tables)!;
    const fits = (after: ClusterConfig): boolean =>
      mayRestart || !needsRestart(before, after, tables.members[0]!);
    return this.#withSettings(tables, SETTING_CHANGE_PER_MILLE, fits);
  }

  /** Declares a keyspace, in place of any with its name. The keys without a `given` value are drawn. */
  withKeyspace(tables: Tables, name: string, given: Values): Tables {
    let next: Tables = { ...tables, keyspace: { ...tables.keyspace, [name]: {} } };
    const wanted = (key: string): unknown => this.#limits.fixed[key] ?? given[key];
    // Set the given values first, because they restrict the values of the other keys. A given key that is
    // invalid for this keyspace, as many are for a strong one, is left out.
    const keys = Object.keys(KEYSPACE_KEYS);
    for (const key of keys.filter((key) => wanted(key) !== undefined)) {
      next = this.#withKey(next, name, key, () => wanted(key));
    }
    for (const key of keys.filter((key) => wanted(key) === undefined)) {
      const table = next.keyspace[name]!;
      next = this.#withKey(next, name, key, () => this.#drawKey(next, table, key));
    }
    assert(parsed(next) !== undefined, "a drawn keyspace is valid");
    return next;
  }

  /** In each keyspace, draws new values for some of the configuration keys in `keys`. */
  withOtherKeys(tables: Tables, keys: readonly string[] = Object.keys(KEYSPACE_KEYS)): Tables {
    const changing = keys.filter((key) => !KIND_KEYS.includes(key) && this.#limits.fixed[key] === undefined);
    let next = tables;
    for (const [name, table] of Object.entries(tables.keyspace)) {
      for (const key of changing.filter((key) => this.#random.chance(changePerMille(key)))) {
        next = this.#withKey(next, name, key, () => this.#drawKey(tables, table, key));
      }
    }
    return next;
  }

  /**
   * Replaces the members, and lowers each replication factor that exceeds their number. Requires: there are at
   * least `membersMin` members.
   */
  withMembers(tables: Tables, members: readonly string[]): Tables {
    const keyspace = Object.entries(tables.keyspace).map(([name, table]) => {
      const { replication = tables.members.length } = table;
      return [name, { ...table, replication: Math.min(Number(replication), members.length) }];
    });
    return { ...tables, members, keyspace: Object.fromEntries(keyspace) };
  }

  #withSettings(tables: Tables, perMille: number, fits: (config: ClusterConfig) => boolean): Tables {
    const keys = Object.keys(tables.settings).filter((key) => this.#limits.fixed[key] === undefined);
    let next = tables;
    for (const key of this.#random.shuffle(keys).filter(() => this.#random.chance(perMille))) {
      const edited = (): Tables => ({
        ...next,
        settings: { ...next.settings, [key]: this.#drawValue(key, SETTING_KEYS[key]!) },
      });
      next =
        firstValid(edited, (config, { settings }) => fits(config) && configOf({ ...LARGEST, settings }).ok) ??
          next;
    }
    return next;
  }

  #withKey(tables: Tables, name: string, key: string, drawValue: () => unknown): Tables {
    const edited = (): Tables => ({
      ...tables,
      keyspace: { ...tables.keyspace, [name]: { ...tables.keyspace[name], [key]: drawValue() } },
    });
    // Accept the value only if the cluster has enough members for the keyspace's mode, and the default level
    // can still be met with the fewest copies that a later change may leave.
    const fits = ({ keyspaces, members }: ClusterConfig): boolean => {
      const { defaultLevel, mode } = keyspaces.get(name)!;
      const copiesMin = this.#copiesMin(mode);
      return copiesMin <= members.length && requiredCount(defaultLevel, copiesMin) <= copiesMin;
    };
    return firstValid(edited, fits) ?? tables;
  }

  /**
   * Draws a value for a key of a keyspace. A key with a list of allowed values gets a value other than its
   * present one.
   */
  #drawKey({ members }: Tables, table: Values, key: string): unknown {
    const domain: Domain = KEYSPACE_KEYS[key as keyof typeof KEYSPACE_KEYS];
    if (key === "replication") {
      const min = this.#copiesMin(table["mode"]);
      return this.#random.pick([min, this.#random.between(min, members.length)]);
    }
    if (!("allowed" in domain) || table[key] === undefined) return this.#drawValue(key, domain);
    return this.#random.pick(domain.allowed.filter((value) => value !== table[key]));
  }

  #drawValue(key: string, domain: Domain): unknown {
    const random = this.#random;
    // If only two values are allowed, list the default twice to make it more likely.
    if ("allowed" in domain) {
      return random.pick([...domain.allowed, ...domain.allowed.length > 2 ? [] : [domain.fallback]]);
    }
    const isExtreme = this.#limits.extremes && random.chance(EXTREME_PER_MILLE);
    const bounds = isExtreme
      ? { min: domain.min, max: CEILINGS[key] ?? domain.max }
      : usualBounds(key, domain);
    return within(bounds, random.pick([bounds.min, bounds.max, ...drawMagnitudes(random, bounds)]));
  }

  #copiesMin(mode: unknown): number {
    const { copiesMin } = this.#limits;
    return mode === "strong" && copiesMin > 1 ? 3 : copiesMin;
  }
}

function changePerMille(key: string): number {
  return key === "partitioner" ? PARTITIONER_CHANGE_PER_MILLE : KEY_CHANGE_PER_MILLE;
}

/**
 * Draws two candidates: a power of two, and an arbitrary number. For both, each order of magnitude between the
 * bounds is equally likely.
 */
function drawMagnitudes(random: Random, { min, max }: Bounds): number[] {
  const exponentOf = (value: number): number => value.toString(2).length - 1;
  const power = (last: number): number => 2 ** random.between(exponentOf(min), exponentOf(last));
  const below = power(max - 1);
  const least = Math.max(min, below);
  return [power(max), least + Math.floor((Math.min(max, 2 * below) - least) * random.below(1000) / 1000)];
}

function usualBounds(key: string, { fallback, min, max }: Range): Bounds {
  const isTiming = /_ms$|_per_second$/.test(key);
  return { ...isTiming ? { min: Math.ceil(0.75 * fallback), max: fallback } : { min, max }, ...USUAL[key] };
}

function usualDefault(key: string, domain: Domain): unknown {
  return "allowed" in domain ? domain.fallback : within(usualBounds(key, domain), domain.fallback);
}

function within({ min, max }: Bounds, value: number): number {
  return Math.max(min, Math.min(max, value));
}

function firstValid(
  draw: () => Tables,
  fits: (config: ClusterConfig, tables: Tables) => boolean,
): Tables | undefined {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const tables = draw();
    const config = parsed(tables);
    if (config !== undefined && fits(config, tables)) return tables;
  }
  return undefined;
}

function parsed({ members, keyspace, settings }: Tables): ClusterConfig | undefined {
  const config = configOf({ replicas: members.length, spares: 0, keyspace, settings }, [{ members }]);
  return config.ok ? config.value : undefined;
}
