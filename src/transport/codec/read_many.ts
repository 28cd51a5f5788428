/** Parses the messages of batched gets. Each parser returns undefined for malformed input. @module */
import type { AnswerManyMessage, Copy, ReadManyMessage } from "../../messages/reads_and_writes.ts";
import { parseVersions } from "../../messages/entry.ts";
import { type Fields, flag, isCount, isFields, isName, isWireKey } from "../../protocol/fields.ts";
import { READ_MANY_MAX } from "../../protocol/limits.ts";
import { isStamp } from "../../versions/stamp.ts";

export function parseReadMany(
  round: number,
  { keyspace, keys, digests, leaves }: Fields,
): ReadManyMessage | undefined {
  if (!isName(keyspace) || !isBatch(keys) || !keys.every(isWireKey)) return undefined;
  const isDigests = (input: unknown): input is readonly number[] =>
    isBatch(input) && input.length === keys.length && input.every(isCount);
  if (!isDigests(digests) || (leaves !== undefined && !isDigests(leaves))) return undefined;
  return { type: "read_many", round, keyspace, keys, digests, ...leaves && { leaves } };
}

export function parseAnswerMany(round: number, input: Fields): AnswerManyMessage | undefined {
  if (!isBatch(input.copies)) return undefined;
  const copies = input.copies.map(parseCopy);
  if (!copies.every((copy) => copy !== undefined)) return undefined;
  return { type: "answer_many", round, copies, ...flag(input.recovering) && { recovering: true } };
}

function parseCopy(input: unknown): boolean | Copy | undefined {
  if (typeof input === "boolean") return input;
  if (!isFields(input)) return undefined;
  const versions = parseVersions(input.versions);
  if (input.floor === undefined) return versions && { versions };
  return versions?.length === 0 && isStamp(input.floor) ? { versions, floor: input.floor } : undefined;
}

function isBatch(input: unknown): input is readonly unknown[] {
  return Array.isArray(input) && input.length <= READ_MANY_MAX;
}
