/**
 * The opaque tokens that a client copies from a reply to its next request. Wire format: only append.
 *
 * ```
 * session  stamp as 16 digits [ "-" vector ] [ "~" logs [ "~" time ] ]  the session's writes and reads
 * context  hash of the key as 16 hex digits "-" vector     versions of one key that the client read or wrote
 * vector   origin ":" stamp in base 36, joined by ","; for sessions, names as in versions/dependence.ts
 * logs     strong keyspace ":" index in base 36, joined by ","
 * time     the latest expiry time of a key that the session saw expire, in ms, base 36
 * ```
 * A session token starts with its stamp, so that later tokens of a session are greater as strings.
 * @module
 */
import { utf8ByteString } from "../base/bytes.ts";
import { hash64, hexOf } from "../base/hash64.ts";
import { partsOf } from "../versions/dependence.ts";
import { isStamp, type Stamp } from "../versions/stamp.ts";
import { isDependence, isOrigin, joinVectors, type Vector } from "../versions/version.ts";
import { KEYSPACES_MAX, TOKEN_CHARS_MAX } from "./limits.ts";

/** Maximum number of entries in the vector of a token. */
export const TOKEN_ORIGINS_MAX = 128;

/**
 * Maximum total length of the entry names in a token's vector. The length is limited because a write stores the vector
 * with its value, and both must fit in one segment of the write-ahead log.
 */
export const TOKEN_NAMES_MAX = TOKEN_ORIGINS_MAX * 49;

/**
 * The placeholder origin in a session vector for writes whose origins did not fit into the token. A real origin has the
 * form `id.epoch`, and its epoch is longer than `0`, so the names cannot collide. The entry does not say which writes
 * it stands for, so a get is guaranteed to be fresh only if all replicas of the key answer.
 */
const UNNAMED = "unnamed.0";

/** A token always has room for this many characters of `logs`, and for more if its vector is short. */
const LOGS_CHARS_MIN = 8 * 1024;

/**
 * The maximum length of one encoded entry of `logs`, including its comma. So `LOGS_CHARS_MIN` has room for at least 180
 * strong keyspaces. For a keyspace whose entry may have been dropped, a follower cannot tell whether it has all that
 * the session has seen, so the session's gets at `ONE` go to the leader.
 */
const LOG_CHARS_MAX = 45;

/** The writes that a client has made or read in a session. */
export interface Session {
  /** The session's next write gets a greater stamp than this one. Initially 0. */
  readonly stamp: Stamp;
  /**
   * The writes that the session depends on, as a vector clock. An entry named `origin` covers the writes of that origin
   * up to its stamp, and one named `origin@after` only those after the stamp `after` (`versions/dependence.ts`).
   */
  readonly vector: Vector;
  /**
   * For each strong keyspace, the index of the last log entry that the session depends on. A token may have
   * no room for all of them (`mayLackLog`).
   */
  readonly logs?: Readonly<Record<string, number>>;
  /**
   * The latest expiry time of any key that the session has seen expire. In eventual keyspaces, the session's
   * gets treat keys that expire at or before this time as expired, regardless of the replica's clock.
   */
  readonly expiredMs?: number;
}

/** An empty session. */
const NEW_SESSION: Session = { stamp: 0, vector: {} };

const STAMP_DIGITS = 16;

export function encodeSession({ stamp, vector, logs = {}, expiredMs }: Session): string {
  const head = String(stamp).padStart(STAMP_DIGITS, "0");
  const seen = Object.keys(vector).length === 0 ? "" : `-${encodeVector(vector)}`;
  const time = expiredMs === undefined ? "" : `~${expiredMs.toString(36)}`;
  if (time === "" && Object.keys(logs).length === 0) return `${head}${seen}`;
  const entries = encodeVector(logs);
  const room = TOKEN_CHARS_MAX - `${head}${seen}~${time}`.length;
  const fitting = entries.length <= room ? entries : entries.slice(0, entries.lastIndexOf(",", room));
  return `${head}${seen}~${fitting}${time}`;
}

/**
 * Whether the token may have dropped the session's log index for this strong keyspace for lack of space.
 * Indexes are dropped only when the encoded `logs` is long, and `logs` stays long afterwards.
 */
export function mayLackLog({ logs = {} }: Session, keyspace: string): boolean {
  return !Object.hasOwn(logs, keyspace) && encodeVector(logs).length > LOGS_CHARS_MIN - LOG_CHARS_MAX;
}

/** Parses a session token; "" is a new session. Undefined if the token is invalid. */
export function parseSession(token: string): Session | undefined {
  if (token === "") return NEW_SESSION;
  const [, digits, entries, logEntries, time] =
    /^(\d{16})(?:-([^~]+))?(?:~([^~]*))?(?:~([0-9a-z]{1,9}))?$/.exec(token) ?? [];
  const stamp = Number(digits);
  const vector = entries === undefined ? {} : parseVector(entries, isDependence);
  const logs = !logEntries ? {} : parseLogs(logEntries);
  if (vector === undefined || logs === undefined) return undefined;
  if (stamp !== 0 && !isStamp(stamp)) return undefined;
  if (logEntries === "" && time === undefined) return undefined;
  if (!Object.values(vector).every((each) => each <= stamp)) return undefined;
  return {
    stamp,
    vector,
    ...(logEntries && { logs }),
    ...(time !== undefined && { expiredMs: parseInt(time, 36) }),
  };
}

/**
 * Merges two session tokens into a token that covers the writes of both; undefined if either token is
 * invalid.
 */
export function joinSessions(a: string, b: string): string | undefined {
  const first = parseSession(a);
  const second = parseSession(b);
  if (first === undefined || second === undefined) return undefined;
  const expiredMs = Math.max(first.expiredMs ?? 0, second.expiredMs ?? 0);
  return encodeSession({
    stamp: Math.max(first.stamp, second.stamp),
    vector: cutSession(joinVectors(first.vector, second.vector)),
    logs: joinVectors(first.logs ?? {}, second.logs ?? {}),
    ...(expiredMs > 0 && { expiredMs }),
  });
}

/** Keeps the latest entries of a context's vector. Returns the same vector if all fit into a token. */
export function cutContext(vector: Vector): Vector {
  if (isShort(vector)) return vector;
  return Object.fromEntries(latestOf(vector).slice(0, TOKEN_ORIGINS_MAX));
}

/**
 * Shortens the vector of a session to fit into a token. A vector that already fits is returned unchanged. Otherwise the
 * entries of each origin are merged into one, which covers all its writes up to the greatest of their stamps. If there
 * are still too many entries, a single `UNNAMED` entry replaces those with the lowest stamps.
 */
export function cutSession(vector: Vector): Vector {
  if (isShort(vector)) return vector;
  const folded: Record<string, Stamp> = {};
  for (const name in vector) {
    const { origin } = partsOf(name);
    folded[origin] = Math.max(folded[origin] ?? 0, vector[name]!);
  }
  const latest = latestOf(folded);
  if (latest.length <= TOKEN_ORIGINS_MAX) return folded;
  const kept = latest.slice(0, TOKEN_ORIGINS_MAX - 1);
  return { [UNNAMED]: latest[kept.length]![1], ...Object.fromEntries(kept) };
}

function isShort(vector: Vector): boolean {
  const names = Object.keys(vector);
  return names.length <= TOKEN_ORIGINS_MAX && names.join("").length <= TOKEN_NAMES_MAX;
}

/** The entries of a vector, latest first. */
function latestOf(vector: Vector): [string, Stamp][] {
  return Object.entries(vector).sort(([, a], [, b]) => b - a);
}

/** Encodes the context token of a key, which is given in its wire form. */
export function encodeContext(keyspace: string, key: string | number, vector: Vector): string {
  return `${keyHash(keyspace, key)}-${encodeVector(vector)}`;
}

/**
 * Parses a context token; "" is an empty context. Undefined if the token is invalid or belongs to another
 * key.
 */
export function parseContext(token: string, keyspace: string, key: string | number): Vector | undefined {
  if (token === "") return {};
  const [, hash, entries] = /^([0-9a-f]{16})-(.*)$/.exec(token) ?? [];
  return hash === keyHash(keyspace, key) ? parseVector(entries!, isOrigin) : undefined;
}

function keyHash(keyspace: string, key: string | number): string {
  return hexOf(hash64(utf8ByteString(`${keyspace}\0${key}`)));
}

function encodeVector(vector: Vector): string {
  return Object.keys(vector).sort().map((origin) => `${origin}:${vector[origin]!.toString(36)}`).join(",");
}

function parseVector(text: string, isName: (name: string) => boolean): Vector | undefined {
  if (text === "") return {};
  const vector = parseNumbers(text, TOKEN_ORIGINS_MAX, (name, stamp) => isName(name) && isStamp(stamp));
  return vector !== undefined && isShort(vector) ? vector : undefined;
}

function parseLogs(text: string): Readonly<Record<string, number>> | undefined {
  return parseNumbers(
    text,
    KEYSPACES_MAX,
    (keyspace, index) => KEYSPACE.test(keyspace) && Number.isSafeInteger(index),
  );
}

const KEYSPACE = /^[a-z0-9][a-z0-9_-]{0,31}$/;

function parseNumbers(
  text: string,
  countMax: number,
  isRight: (name: string, number: number) => boolean,
): Record<string, number> | undefined {
  const entries = text.split(",");
  if (entries.length > countMax) return undefined;
  const numbers: Record<string, number> = {};
  for (const entry of entries) {
    const [, name = "", digits] = /^([^:]+):([0-9a-z]{1,11})$/.exec(entry) ?? [];
    const number = parseInt(digits ?? "", 36);
    if (!isRight(name, number) || Object.hasOwn(numbers, name)) return undefined;
    numbers[name] = number;
  }
  return numbers;
}
