/** Reads and packs the commands that write many keys. @module */
import type { WireKey } from "../protocol/request.ts";
import type { Columns, Packed, Proposal } from "./command.ts";

export type ManyWrites = Extract<Proposal, { readonly op: "put_many" | "delete_many" }>;

/**
 * The keys and the values of a command, whose deletes have no values. They may be slices, each of which keeps the
 * command's whole text in memory.
 */
export function columnsOf(command: ManyWrites): Columns {
  if (command.op === "delete_many") return { keys: command.keys, values: [] };
  if ("keys" in command) return command;
  const { text, lengths } = command;
  const keys: WireKey[] = [];
  const values: string[] = [];
  let begin = 0;
  for (let at = 0; at < lengths.length; at += 2) {
    const middle = begin + lengths[at]!;
    const end = middle + lengths[at + 1]!;
    keys.push(text.slice(begin, middle));
    values.push(text.slice(middle, end));
    begin = end;
  }
  return { keys, values };
}

/** Requires: the keys are text. */
export function packed({ keys, values }: Columns): Packed {
  const parts: string[] = [];
  for (let at = 0; at < keys.length; at++) parts.push(String(keys[at]), values[at]!);
  return { text: parts.join(""), lengths: parts.map(({ length }) => length) };
}

/** The number of keys, and the length of all keys and values. */
export function sizeOf(command: ManyWrites): { readonly count: number; readonly chars: number } {
  if ("text" in command) return { count: command.lengths.length / 2, chars: command.text.length };
  const { keys, values } = columnsOf(command);
  const chars = keys.reduce<number>(
    (sum, key, at) => sum + String(key).length + (values[at]?.length ?? 0),
    0,
  );
  return { count: keys.length, chars };
}

/** The time at which the value at this position expires; undefined if it never does. */
export function expiryIn(command: ManyWrites, at: number): number | undefined {
  if (command.op === "delete_many") return undefined;
  const ttlMs = command.ttls?.[at] ?? undefined;
  return ttlMs === undefined ? undefined : command.ttl_start! + ttlMs;
}
