/**
 * Records the kind of each keyspace in a data directory. A replica refuses to start if the configuration
 * declares a different kind.
 *
 * Why: the replica could misread the stored data. Byte key 7 is not text key "7".
 * @module
 */
import { advised, type Problem } from "../base/problem.ts";
import { decodeText, encodeText } from "../base/bytes.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import type { KeyspaceConfig } from "../config/keyspace.ts";
import type { StoreReader, StoreWrite } from "../ports.ts";
import { decodeLayout, highestRun } from "./layout.ts";
import { dataRange, FILLED_KEY, groupRange, KEYS_KEY } from "./store_keys.ts";

/**
 * The kind of each keyspace, by name. A strong keyspace is `strong byte` or `strong text`. An eventual
 * keyspace is `byte` or `text`, followed by `single` or `siblings`. Old directories store only `byte` or
 * `text`, which matches either.
 *
 * The setting `siblings` must not change. Why: with siblings, a delete removes only the versions that its
 * client had read. Without siblings, a delete removes all older versions. Changing the setting could bring
 * back deleted values.
 */
type Kinds = Readonly<Record<string, string>>;

/** Returns an error message if the stored kinds do not match the configuration; otherwise undefined. */
export function keysProblem(stored: Uint8Array | undefined, config: ClusterConfig): Problem | undefined {
  const held = decodeKinds(stored);
  for (const keyspace of config.keyspaces.values()) {
    const { name } = keyspace;
    const kind = kindOf(keyspace);
    if (!Object.hasOwn(held, name) || held[name] === kind || hasOldKind(held[name]!, keyspace)) continue;
    return advised(
      `this data directory has keyspace "${name}" with ${
        settingsOf(held[name]!)
      }, but the configuration has ${settingsOf(kind)}`,
      "restore the old settings, or give the new keyspace another name",
    );
  }
  return undefined;
}

/**
 * The write that records the kinds of new keyspaces and upgrades entries in the old format; undefined if no
 * entry changes. Entries of keyspaces that are no longer configured are kept. Requires: this write is applied
 * before any data of the new keyspaces.
 */
export function keysWrite(stored: Uint8Array | undefined, config: ClusterConfig): StoreWrite | undefined {
  const held = decodeKinds(stored);
  const added = [...config.keyspaces.values()].filter((keyspace) =>
    !Object.hasOwn(held, keyspace.name) || hasOldKind(held[keyspace.name]!, keyspace)
  );
  if (added.length === 0) return undefined;
  const kinds = {
    ...held,
    ...Object.fromEntries(added.map((keyspace) => [keyspace.name, kindOf(keyspace)])),
  };
  return { key: KEYS_KEY, value: encodeText(JSON.stringify(kinds)) };
}

/**
 * The write that removes the stored kind of a keyspace whose data is deleted; undefined if no kind is stored for
 * it.
 */
export function kindRemoval(stored: Uint8Array | undefined, name: string): StoreWrite | undefined {
  const { [name]: kind, ...kinds } = decodeKinds(stored);
  return typeof kind === "string" ? { key: KEYS_KEY, value: encodeText(JSON.stringify(kinds)) } : undefined;
}

/**
 * The keyspaces, with their kinds, that were purged while this directory was not running. Their data must be
 * deleted before the replica serves, because a new keyspace may have the same name.
 *
 * In a directory that has never had all its data, an empty keyspace also counts as purged if the configuration
 * gives it another kind.
 */
export function purgedIn(store: StoreReader, { agreement, keyspaces }: ClusterConfig): Kinds {
  // Nothing can have been purged in configuration 0, which is just the cluster file.
  if (agreement === undefined || agreement.number === 0) return {};
  const { purged = {} } = agreement;
  const layout = store.get(FILLED_KEY);
  // The stored layout (`layout.ts`) has the number of the last configuration that the directory ran, and so shows
  // whether its data is older than the purge. A directory that has never had all its data has no layout. Its keys came
  // from the current members, and so need no purge. But it may have recorded its kinds from an outdated cluster file,
  // so compare these with the configured kinds.
  const isOld = ([name, kind]: [string, string]): boolean => {
    if (layout !== undefined) {
      return Object.hasOwn(purged, name) && highestRun(decodeLayout(layout)) < purged[name]!;
    }
    const keyspace = keyspaces.get(name);
    if (keyspace === undefined || kind === kindOf(keyspace)) return false;
    if (Object.hasOwn(purged, name)) return true;
    // The kind differs although the name was never purged, so the outdated file declared a keyspace that the
    // cluster never agreed on. Discard that keyspace only if it is empty, because nobody has consented to losing
    // its keys.
    return !hasOldKind(kind, keyspace) && !hasData(store, name);
  };
  return Object.fromEntries(Object.entries(decodeKinds(store.get(KEYS_KEY))).filter(isOld));
}

/** Whether a keyspace may have values or a Raft log in the store. */
export function hasData(store: StoreReader, name: string): boolean {
  return [dataRange(name), groupRange(name, "l")].some((range) => {
    const page = store.scan({ ...range, countMax: 1, bytesMax: 1 });
    return page.entries.length > 0 || page.next !== undefined;
  });
}

/** The names that were purged lately, and have not been used again. */
export function purgedNames({ agreement, keyspaces, dropped = {} }: ClusterConfig): string[] {
  return Object.keys(agreement?.purged ?? {}).filter((name) =>
    !keyspaces.has(name) && !Object.hasOwn(dropped, name)
  );
}

/** The properties of a keyspace that decide how its stored data is merged. */
export type Merged = Pick<KeyspaceConfig, "name" | "mode" | "siblings">;

/**
 * The keyspaces recorded in a data directory, plus any new keyspaces in `declared`. The stored kind takes
 * precedence. Why: the WAL may contain writes from before a configuration change.
 */
export function keyspacesIn(
  stored: Uint8Array | undefined,
  declared: ReadonlyMap<string, Merged>,
): ReadonlyMap<string, Merged> {
  const known = Object.entries(decodeKinds(stored)).map(([name, kind]): [string, Merged] => {
    const words = kind.split(" ");
    // The old format does not record whether the keyspace has siblings.
    const siblings = words.length === 1 ? declared.get(name)?.siblings === true : words.includes("siblings");
    return [name, { name, mode: words.includes("strong") ? "strong" : "eventual", siblings }];
  });
  return new Map([...declared, ...known]);
}

/** The kind of a keyspace. */
export function kindOf({ mode, keys, siblings }: KeyspaceConfig): string {
  if (mode === "strong") return `strong ${keys}`;
  return `${keys} ${siblings ? "siblings" : "single"}`;
}

function hasOldKind(held: string, { mode, keys }: KeyspaceConfig): boolean {
  return mode === "eventual" && held === keys;
}

/**
 * Formats a kind as the corresponding settings in `cluster.toml`. The defaults of `mode` and `siblings` are spelled
 * out only if the kind `other` has a different value for them.
 */
export function settingsOf(kind: string, other: string = kind): string {
  const words = kind.split(" ");
  const keys = `keys = "${words.includes("byte") ? "byte" : "text"}"`;
  if (words.includes("strong")) return `mode = "strong" and ${keys}`;
  const hasSiblings = words.includes("siblings");
  return [
    ...other.includes("strong") ? ['mode = "eventual"'] : [],
    keys,
    ...hasSiblings || other.includes("siblings") ? [`siblings = ${hasSiblings}`] : [],
  ].join(" and ");
}

function decodeKinds(stored: Uint8Array | undefined): Kinds {
  return stored === undefined ? {} : JSON.parse(decodeText(stored)) as Kinds;
}
