/** Which replica holds which part of a keyspace. @module */
import type { Keyspace } from "../placement/keyspace.ts";
import type { Table } from "./table.ts";

const NOTES = {
  all: "The partitioner all gives every key the same replicas.",
  "byte-ordered": "Each replica is the primary of one range of keys, and the next ones hold the copies.",
  "consistent-hash":
    "The hash of a key is a cell on a ring of 65536. Each replica has 128 virtual nodes on the ring, and a " +
    "cell belongs to the next replicas clockwise.",
};

export function ringTables(keyspace: Keyspace, members: readonly string[]): Table[] {
  const { partitioner, mode, name } = keyspace.config;
  if (mode === "strong") {
    const group = keyspace.replicasOfCell(0).join(" ");
    return [{ rows: [], notes: [`${name} is strong: all its keys are on ${group}, which elect a leader.`] }];
  }
  const ranges: { first: number; last: number; readonly list: readonly string[] }[] = [];
  for (let cell = 0; cell < keyspace.cellCount; cell++) {
    const list = keyspace.preferenceOfCell(cell);
    if (ranges.at(-1)?.list === list) ranges.at(-1)!.last = cell;
    else ranges.push({ first: cell, last: cell, list });
  }
  const share = (isMeant: (list: readonly string[]) => boolean): string => {
    const cells = ranges.filter(({ list }) => isMeant(list)).reduce(
      (sum, { first, last }) => sum + last - first + 1,
      0,
    );
    return `${(100 * cells / keyspace.cellCount).toFixed(1)} %`;
  };
  const shares = members.map((
    id,
  ) => [id, share((list) => list[0] === id), share((list) => list.includes(id))]);
  const parts = ranges.map((
    { first, last, list },
  ) => [`${first} to ${last}`, list[0]!, list.slice(1).join(" ")]);
  const unit = partitioner === "byte-ordered" ? "keys" : "cells";
  return [
    { rows: [["replica", "primary of", "holds"], ...shares], notes: [NOTES[partitioner]] },
    ...partitioner === "all" ? [] : [{ rows: [[unit, "primary", "further copies"], ...parts] }],
  ];
}
