/**
 * The kind of each keyspace in a data directory. A replica does not start if the configuration declares
 * another kind, because it could misread the stored data: for example, byte key 7 is not text key "7".
 * @module
 */
import { decodeText, encodeText } from "../base/bytes.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import type { KeyspaceConfig } from "../config/keyspace.ts";
import type { StoreWrite } from "../ports.ts";
import { KEYS_KEY } from "./store_keys.ts";

/**
 * The kind of each keyspace, by name. Strong keyspaces have `strong byte` or `strong text`. Eventual
 * keyspaces have `byte` or `text`, with `single` or `siblings`.
 *
 * The setting `siblings` must not change. Why: with siblings a delete removes only the versions that its
 * writer had read, and without siblings it removes all older versions. After a change deleted values could
 * reappear. Old directories have only `byte` or `text`, which allows both.
 */
type Kinds = Readonly<Record<string, string>>;

/** The problem if the directory does not match the configuration; otherwise undefined. */
export function keysProblem(stored: Uint8Array | undefined, config: ClusterConfig): string | undefined {
  const held = decodeKinds(stored);
  for (const keyspace of config.keyspaces.values()) {
    const { name } = keyspace;
    const kind = kindOf(keyspace);
    if (!Object.hasOwn(held, name) || held[name] === kind || hasOldKind(held[name]!, keyspace)) continue;
    return `this data directory has keyspace "${name}" with ${
      settingsOf(held[name]!)
    }, but the configuration has ${
      settingsOf(kind)
    }; restore the old settings, or give the new keyspace another name`;
  }
  return undefined;
}

/**
 * The write that records new keyspaces and updates records in the old form; undefined if nothing changes.
 * Keyspaces that the configuration does not declare stay in the record. Requires: the write precedes the data
 * of the new keyspaces.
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

/** The properties of a keyspace that decide how its stored data is merged. */
export type Merged = Pick<KeyspaceConfig, "name" | "mode" | "siblings">;

/**
 * The keyspaces of a data directory, and new ones in `declared`. The stored kind takes precedence. Why: the
 * directory's log may have writes from before a change of the configuration.
 */
export function keyspacesIn(
  stored: Uint8Array | undefined,
  declared: ReadonlyMap<string, Merged>,
): ReadonlyMap<string, Merged> {
  const known = Object.entries(decodeKinds(stored)).map(([name, kind]): [string, Merged] => {
    const words = kind.split(" ");
    // An old record does not say whether there are siblings.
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

/** The settings of a kind in `cluster.toml`. */
export function settingsOf(kind: string): string {
  const words = kind.split(" ");
  const keys = `keys = "${words.includes("byte") ? "byte" : "text"}"`;
  if (words.includes("strong")) return `mode = "strong" and ${keys}`;
  return words.includes("siblings") ? `${keys} and siblings = true` : keys;
}

function decodeKinds(stored: Uint8Array | undefined): Kinds {
  return stored === undefined ? {} : JSON.parse(decodeText(stored)) as Kinds;
}
