/** Parses the messages of gets that travel together. Each parser returns undefined for malformed input. @module */
import type { AnswerManyMessage, Copy, ReadManyMessage } from "../../messages/copies.ts";
import { parseVersions } from "../../messages/entry.ts";
import { type Fields, flag, isCount, isFields, isName, isWireKey } from "../../protocol/fields.ts";
import { PUT_MANY_MAX } from "../../protocol/limits.ts";
import { isStamp } from "../../versions/stamp.ts";

export function parseReadMany(
  round: number,
  { keyspace, keys, digests }: Fields,
): ReadManyMessage | undefined {
  if (!isName(keyspace) || !isBatch(keys) || !keys.every(isWireKey)) return undefined;
  if (!isBatch(digests) || digests.length !== keys.length || !digests.every(isCount)) return undefined;
  return { type: "read_many", round, keyspace, keys, digests };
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
  return Array.isArray(input) && input.length <= PUT_MANY_MAX;
}
