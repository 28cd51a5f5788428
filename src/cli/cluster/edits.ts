/** Pure functions that edit a parsed cluster file. The caller validates the result. @module */
import { readableId } from "../../base/readable_ids.ts";
import { fail, ok, type Result } from "../../base/failure.ts";
import { parseSpan } from "../../base/span_text.ts";
import type { ClusterTable } from "../../config/agreed.ts";
import { settingNames } from "../../config/cluster.ts";
import { nearestOf } from "../../base/nearest.ts";
import { parseLevel, requiredCount } from "../../protocol/level.ts";
import { EMPTYING_ADVICE } from "../text/habits.ts";

/** A new member. */
export interface NewMember {
  readonly id: string;
  readonly address: string;
  readonly http: string | undefined;
}

/** Adds a replica. */
export function withMember(
  content: ClusterTable,
  { id, address, http }: NewMember,
): Result<ClusterTable, string> {
  const members = tablesIn(content, "replica");
  if (members.some((member) => member.id === id)) return fail(`${id} is already a replica`);
  return ok({ ...content, replica: [...members, { id, address, ...(http !== undefined && { http }) }] });
}

/** Gives the replicas of `content` the addresses that they have in `present`. */
export function withAddresses(content: ClusterTable, present: readonly Partial<NewMember>[]): ClusterTable {
  const replica = tablesIn(content, "replica").map((member) => {
    const { address = member.address, http = member.http } = present.find(({ id }) => id === member.id) ?? {};
    return { ...member, address, ...(http !== undefined && { http }) };
  });
  return { ...content, replica };
}

/** Removes a replica. */
export function withoutMember(content: ClusterTable, id: string): Result<ClusterTable, string> {
  const members = tablesIn(content, "replica");
  const staying = members.filter((member) => member.id !== id);
  if (staying.length === members.length) {
    return fail(
      `"${readableId(id)}" is not a replica; known: ${members.map((member) => member.id).join(" ")}`,
    );
  }
  return ok({ ...content, replica: staying });
}

/** The keyspaces that ask for more copies than there are members, by their replication or their default level. */
export function keyspacesShortOfMembers(content: ClusterTable): string[] {
  return Object.keys(loweredKeyspaces(content));
}

/** Lowers each keyspace's replication and default level where they need more replicas than there are members. */
export function withFewerCopies(content: ClusterTable): ClusterTable {
  return { ...content, keyspace: { ...tableIn(content, "keyspace"), ...loweredKeyspaces(content) } };
}

function loweredKeyspaces(content: ClusterTable): ClusterTable {
  const count = tablesIn(content, "replica").length;
  const keyspaces = Object.entries(tableIn(content, "keyspace") as Record<string, ClusterTable>);
  return Object.fromEntries(keyspaces.flatMap(([name, table]) => {
    const level = parseLevel(String(table.default_level).trim()) ?? "QUORUM";
    const lowered = {
      ...(Number(table.replication ?? count) > count && { replication: count }),
      ...(requiredCount(level, count) > count && { default_level: count === 1 ? "ONE" : "TWO" }),
    };
    return Object.keys(lowered).length === 0 ? [] : [[name, { ...table, ...lowered }]];
  }));
}

/** Adds a keyspace with these options. */
export function withKeyspace(
  content: ClusterTable,
  name: string,
  options: ClusterTable,
): Result<ClusterTable, string> {
  const keyspaces = tableIn(content, "keyspace");
  if (Object.hasOwn(keyspaces, name)) return fail(`keyspace "${name}" already exists`);
  // A file with only one keyspace may omit `default_keyspace`. Set it now, so that the existing keyspace stays the
  // default.
  const [only, ...more] = Object.keys(keyspaces);
  const named = content.default_keyspace === undefined && more.length === 0 && { default_keyspace: only };
  return ok({ ...content, ...named, keyspace: { ...keyspaces, [name]: options } });
}

/** Removes a keyspace. */
export function withoutKeyspace(content: ClusterTable, name: string): Result<ClusterTable, string> {
  const keyspaces = tableIn(content, "keyspace");
  if (!Object.hasOwn(keyspaces, name)) {
    return fail(`no keyspace "${name}"; known: ${Object.keys(keyspaces).join(" ")}`);
  }
  const { [name]: _dropped, ...rest } = keyspaces;
  if ((content.default_keyspace ?? Object.keys(keyspaces)[0]) === name) {
    return fail(
      `${name} is the default keyspace: to drop it, first apply a file with another default_keyspace; ${EMPTYING_ADVICE}`,
    );
  }
  return ok({ ...content, keyspace: rest });
}

/** Changes a setting, or an option of a keyspace if the name has the form `main.default_level`. */
export function withSetting(content: ClusterTable, name: string, text: string): Result<ClusterTable, string> {
  const value = valueOf(name, text);
  if (name.includes(".")) {
    const [keyspace = "", option = "", ...rest] = name.split(".");
    if (keyspace === "" || option === "" || rest.length > 0) {
      return fail(`unknown setting "${name}"; write KEYSPACE.OPTION, such as main.default_level`);
    }
    const keyspaces = tableIn(content, "keyspace");
    if (!Object.hasOwn(keyspaces, keyspace)) {
      return fail(`no keyspace "${keyspace}"; known: ${Object.keys(keyspaces).join(" ")}`);
    }
    const options = { ...keyspaces[keyspace] as ClusterTable, [option]: value };
    return ok({ ...content, keyspace: { ...keyspaces, [keyspace]: options } });
  }
  if (!settingNames().includes(name)) {
    const nearest = nearestOf(name, settingNames());
    return fail(
      `unknown setting "${name}"; ` +
        (nearest === undefined ? "quartet client setting lists all settings" : `did you mean ${nearest}?`),
    );
  }
  return ok({ ...content, settings: { ...tableIn(content, "settings"), [name]: value } });
}

/**
 * Converts text from the command line to a value for the cluster file: an integer, a boolean or a string. A
 * setting in milliseconds also takes a duration such as `2s`.
 */
export function valueOf(name: string, text: string): unknown {
  const spanMs = name.endsWith("_ms") ? parseSpan(text) : undefined;
  if (spanMs !== undefined) return spanMs;
  if (/^-?\d+$/.test(text)) return Number(text);
  return text === "true" || text === "false" ? text === "true" : text;
}

function tableIn(content: ClusterTable, name: string): ClusterTable {
  return content[name] as ClusterTable | undefined ?? {};
}

function tablesIn(content: ClusterTable, name: string): readonly ClusterTable[] {
  return content[name] as readonly ClusterTable[] | undefined ?? [];
}
