/**
 * Parses keys and their versions, which many messages between replicas contain. Wire format: only append.
 * @module
 */
import { SIBLINGS_TOGETHER_MAX } from "../protocol/limits.ts";
import type { WireKey } from "../protocol/request.ts";
import { parseVersion, type Version } from "../versions/version.ts";
import { isFields, isWireKey } from "../protocol/fields.ts";

/** Parses the versions of one key; undefined if the input is malformed. */
export function parseVersions(input: unknown): readonly Version[] | undefined {
  if (!Array.isArray(input) || input.length > SIBLINGS_TOGETHER_MAX) return undefined;
  const versions: Version[] = [];
  for (const item of input) {
    const version = parseVersion(item);
    if (version === undefined) return undefined;
    versions.push(version);
  }
  return versions;
}

/** Parses up to `countMax` keys with their versions; undefined if the input is malformed. */
export function parseEntries(input: unknown, countMax: number): readonly KeyVersions[] | undefined {
  if (!Array.isArray(input) || input.length > countMax) return undefined;
  const entries: KeyVersions[] = [];
  for (const item of input) {
    if (!isFields(item) || !isWireKey(item.key)) return undefined;
    const versions = parseVersions(item.versions);
    if (versions === undefined) return undefined;
    entries.push({ key: item.key, versions });
  }
  return entries;
}

/** A key with some or all of its versions. */
export interface KeyVersions {
  readonly key: WireKey;
  readonly versions: readonly Version[];
}
