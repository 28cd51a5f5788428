/**
 * A version: one write of one key, with the causal data that orders it among other writes. Versions usually
 * have the same form in memory and in JSON, so that no conversion is needed.
 * @module
 */
import { assert } from "../base/assert.ts";
import type { ByteString } from "../base/bytes.ts";
import { isStamp, type Stamp } from "./stamp.ts";

/**
 * The origin of a write: the replica id, ".", and the epoch. After a wipe, a replica has a new origin (HAZARD H7).
 * ASCII, at most 49 characters.
 */
export type Origin = string;

/** A vector clock: each entry covers writes of one origin up to a stamp. */
export type Vector = Readonly<Record<Origin, Stamp>>;

/** One write of a key. Wire format: only append new fields. */
export interface Version {
  /** The origin and the stamp form the dot, which uniquely identifies this write of the key. */
  readonly stamp: Stamp;
  readonly origin: Origin;
  /** The value; absent in a tombstone. */
  readonly value?: string;
  /**
   * The earlier writes of this key that the writer had seen. Only this field decides whether a version
   * descends from another. The vector is transitive unless entries were dropped (`clockEntriesMax`): a vector
   * that covers a version also covers that version's `seen`.
   */
  readonly seen?: Vector;
  /**
   * The writes to any key that the writer's session had seen, with names as in `dependence.ts`. Never used to
   * resolve conflicts (HAZARD H11).
   */
  readonly deps?: Vector;
  /**
   * The wall-clock time in milliseconds at which the value expires; absent if the value never expires. In
   * eventual keyspaces, an expired version counts as a delete, and keeps this field after its value is
   * removed.
   */
  readonly expires?: number;
  /**
   * The fields of the stored record after the expiry time (`record.ts`). Fields that this build does not
   * recognise are preserved unchanged.
   */
  readonly extra?: ByteString;
}

const ORIGIN = /^[a-z0-9][a-z0-9_-]{0,31}\.[0-9a-f]{1,16}$/;
const DEPENDENCE = /^[a-z0-9][a-z0-9_-]{0,31}\.[0-9a-f]{1,16}(@[1-9a-z][0-9a-z]{0,10})?$/;

/** The origin of a replica's writes. */
export function originOf(replicaId: string, epoch: string): Origin {
  const origin = `${replicaId}.${epoch}`;
  assert(ORIGIN.test(origin), () => `invalid origin ${origin}`);
  return origin;
}

/** The number of hex digits in an epoch, and in the random suffix that `startOrigin` adds. */
const EPOCH_DIGITS = 8;

/**
 * An origin that a replica uses only until its next restart: its usual origin (`directory`), followed by `token`, a
 * random number that the replica draws at each start.
 *
 * A replica whose data directory may lack some of its own earlier writes must not write under its usual origin
 * (HAZARD H32). A causal context that names a write also covers all earlier writes of the same origin. So a client
 * that has read a new write would get a context that covers the forgotten writes too. Its next put would replace
 * them, although the client has never seen them.
 */
export function startOrigin(directory: Origin, token: number): Origin {
  return directory + token.toString(16).padStart(EPOCH_DIGITS, "0");
}

/**
 * The usual origin of the replica that made a write: `origin` without the suffix of `startOrigin`, if it has one. With
 * or without a suffix, the writes belong to the same feed.
 */
export function directoryOrigin(origin: Origin): Origin {
  return origin.length - origin.lastIndexOf(".") - 1 > EPOCH_DIGITS ? origin.slice(0, -EPOCH_DIGITS) : origin;
}

/** Whether an untrusted value is a valid origin. */
export function isOrigin(value: unknown): value is Origin {
  return typeof value === "string" && ORIGIN.test(value);
}

/** Whether an untrusted value is a valid entry name in a session's vector clock. */
export function isDependence(value: unknown): value is string {
  return typeof value === "string" && DEPENDENCE.test(value);
}

/** Whether `vector` covers the write with this origin and stamp. */
export function covers(vector: Vector | undefined, origin: Origin, stamp: Stamp): boolean {
  return vector !== undefined && Object.hasOwn(vector, origin) && vector[origin]! >= stamp;
}

/** Whether the writer of `a` had seen `b`, according to `a.seen`, or both are the same write. */
export function descends(a: Version, b: Version): boolean {
  return (a.origin === b.origin && a.stamp === b.stamp) || covers(a.seen, b.origin, b.stamp);
}

/**
 * The total order of writes: by stamp, then by origin. This order extends the causal order, because the stamp of a
 * version is greater than all stamps in its `seen` and `deps`. The result is zero only if both stamp and origin are
 * equal.
 */
export function compareVersions(
  a: { readonly stamp: Stamp; readonly origin: Origin },
  b: { readonly stamp: Stamp; readonly origin: Origin },
): number {
  if (a.stamp !== b.stamp) return a.stamp - b.stamp;
  return a.origin < b.origin ? -1 : a.origin > b.origin ? 1 : 0;
}

/** Joins two vectors: the greater stamp for each origin. */
export function joinVectors(a: Vector, b: Vector): Vector {
  const joined: Record<Origin, Stamp> = { ...a };
  for (const [origin, stamp] of Object.entries(b)) {
    if (!covers(joined, origin, stamp)) joined[origin] = stamp;
  }
  return joined;
}

/**
 * The causal context after reading these versions: a vector that covers each version, and all that its writer had
 * `seen`.
 */
export function contextOf(versions: readonly Version[]): Vector {
  let context: Vector = {};
  for (const version of versions) {
    context = joinVectors(joinVectors(context, version.seen ?? {}), { [version.origin]: version.stamp });
  }
  return context;
}

/** Maximum number of entries in a vector from untrusted input. */
const VECTOR_ENTRIES_MAX = 1024;

/**
 * Parses a vector from untrusted JSON; undefined if the vector is invalid. `isName` checks the names of the
 * vector's entries.
 */
export function parseVector(value: unknown, isName: (name: unknown) => boolean): Vector | undefined {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return undefined;
  const entries = Object.entries(value);
  if (entries.length > VECTOR_ENTRIES_MAX) return undefined;
  for (const [origin, stamp] of entries) {
    if (!isName(origin) || !isStamp(stamp)) return undefined;
  }
  return value as Vector;
}

/** Whether an untrusted value is a valid expiry time. */
export function isExpiryTime(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) > 0;
}

/** Maximum length of `extra`. A record stores the total length of expiry time and `extra` in 16 bits. */
const EXTRA_MAX = 32 * 1024;

function isExtra(value: unknown): value is ByteString {
  return typeof value === "string" && value.length <= EXTRA_MAX && /^[\0-\xff]*$/.test(value);
}

/**
 * Parses a version from untrusted JSON; undefined if the version is invalid, for example because of a lone
 * surrogate (HAZARD H25).
 */
export function parseVersion(input: unknown): Version | undefined {
  if (typeof input !== "object" || input === null) return undefined;
  const { stamp, origin, value, seen, deps, expires, extra } = input as Record<string, unknown>;
  if (!isStamp(stamp) || !isOrigin(origin)) return undefined;
  if (value !== undefined && (typeof value !== "string" || !value.isWellFormed())) return undefined;
  const seenVector = seen === undefined ? undefined : parseVector(seen, isOrigin);
  const depsVector = deps === undefined ? undefined : parseVector(deps, isDependence);
  if ((seen !== undefined && !seenVector) || (deps !== undefined && !depsVector)) return undefined;
  if (expires !== undefined && !isExpiryTime(expires)) return undefined;
  if (extra !== undefined && !isExtra(extra)) return undefined;
  return {
    stamp,
    origin,
    ...(value === undefined ? {} : { value }),
    ...(expires === undefined ? {} : { expires }),
    ...(extra === undefined ? {} : { extra }),
    ...(seenVector ? { seen: seenVector } : {}),
    ...(depsVector ? { deps: depsVector } : {}),
  };
}
