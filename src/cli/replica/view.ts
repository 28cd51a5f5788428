/**
 * A view lists the members of a cluster that was started without a cluster file. Members exchange their
 * views, and the latest view wins.
 * @module
 */
import { idOf } from "./view_start.ts";

/** The members of a cluster. */
export interface View {
  /** The timestamp of the change that created the view, or 0 for the initial view. The latest view wins. */
  readonly at_ms: number;
  /** The HTTP addresses of the members, in the order of their ids. */
  readonly members: readonly string[];
  /** Maximum number of members that hold copies; by default, all members. */
  readonly copies?: number;
}

/** Maximum number of members that `parseView` accepts. */
const MEMBERS_MAX = 1024;

/** Creates a view, with the members deduplicated and sorted by id. */
export function viewOf(atMs: number, members: readonly string[], copies: number | undefined): View {
  const sorted = [...new Set(members)].sort((a, b) => idOfAddress(a) < idOfAddress(b) ? -1 : 1);
  return { at_ms: atMs, members: sorted, ...(copies !== undefined && { copies }) };
}

/** The members that hold copies. */
export function holdersOf({ members, copies = members.length }: View): readonly string[] {
  return members.slice(0, copies);
}

/**
 * The intermediate view of a change, in which the holders of both the old and the new view store data. Why:
 * the new holders copy the data while the old holders still serve requests.
 */
export function bridgeBetween(before: View, after: View): View {
  const { members } = viewOf(0, [...before.members, ...after.members], undefined);
  const holders = [...holdersOf(before), ...holdersOf(after)];
  const copies = Math.max(...holders.map((address) => members.indexOf(address))) + 1;
  return viewOf(after.at_ms, members, after.copies === undefined ? undefined : copies);
}

/** Whether both views have the same members and the same replication factor. */
export function isSameView(one: View, other: View): boolean {
  return one.members.join() === other.members.join() && holdersOf(one).length === holdersOf(other).length;
}

/** A view from parsed JSON; undefined if the value is not a valid view. */
export function parseView(input: unknown): View | undefined {
  if (typeof input !== "object" || input === null) return undefined;
  const { at_ms, members, copies } = input as Record<string, unknown>;
  const isList = Array.isArray(members) && members.length > 0 && members.length <= MEMBERS_MAX &&
    members.every((member) => typeof member === "string");
  if (!isList || !isCount(at_ms) || copies !== undefined && !(isCount(copies) && copies > 0)) {
    return undefined;
  }
  return viewOf(at_ms, members, copies);
}

function isCount(input: unknown): input is number {
  return typeof input === "number" && Number.isSafeInteger(input) && input >= 0;
}

/** The id of the member at an address. */
export function idOfAddress(address: string): string {
  const colon = address.lastIndexOf(":");
  return idOf({
    host: address.slice(0, colon).replace(/^\[|\]$/g, ""),
    port: Number(address.slice(colon + 1)),
  });
}
