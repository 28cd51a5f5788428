/** Patterns of well-formed lines: requests from clients, and messages from peers. @module */
import { LEVELS } from "../../src/protocol/level.ts";
import { REPAIR_KEYS_MAX } from "../../src/protocol/limits.ts";
import { stampOf } from "../../src/versions/stamp.ts";
import { between, drawText, list, maybe, oneOf, type Pattern, repeat, text } from "./pattern.ts";

/**
 * The value size limit of the fuzzed cluster. The limit is small. Why: lines that exceed the limit must be
 * cheap to send.
 */
export const VALUE_BYTES_MAX = 256 * 1024;
/**
 * Numeric keys from this number upwards hold values of up to `VALUE_BYTES_MAX`. All other keys hold small
 * values, to limit the size of the store.
 */
export const LARGE_KEY_FIRST = 252;
/** The maximum value size for text keys, and for numeric keys below `LARGE_KEY_FIRST`. */
export const SMALL_VALUE_BYTES_MAX = 16 * 1024;

export const SMALL_BYTE_KEY = between(0, LARGE_KEY_FIRST - 1);
export const LARGE_BYTE_KEY = between(LARGE_KEY_FIRST, 255);
export const LEVEL = oneOf(...LEVELS, "quorum");
const WORD = oneOf("", "x", "né", "😀", "～", "\0", "\u2028", "\\", '"', "a\nb", "0", "null", "{}");
const VALUE = text(
  WORD,
  WORD,
  oneOf(...Array(20).fill(repeat("v", 40)), repeat("😀", SMALL_VALUE_BYTES_MAX / 8)),
);
const FLAG: Pattern = (random) => random.chance(500);
/** A field that is true or absent. */
const MARK: Pattern = (random) => random.chance(300) || undefined;

function requestsFor(keyspace: Pattern, key: Pattern): Pattern {
  const asked = { id: oneOf(between(0, 1_000_000), text("id-", between(0, 999))), keyspace };
  const page = { after: maybe(300, key), limit: maybe(500, between(1, 256)) };
  const level = maybe(700, LEVEL);
  const get = { ...asked, op: "get", key, level, trace: MARK };
  const put = { ...get, op: "put", value: VALUE };
  return oneOf(
    ...[put, put, get, get, { ...get, op: "delete" }],
    oneOf({ ...asked, op: "inspect", ...page }, { ...asked, op: "inspect", keys: list(0, 20, key) }),
    { ...asked, op: "scan", ...page, level, prefix: maybe(300, WORD), keys_only: MARK },
    { ...asked, op: "status" },
  );
}

const EPOCH: Pattern = (random) => random.below(2 ** 20).toString(16);
const ORIGIN = text("r", between(1, 6), ".", EPOCH);
const STAMP = oneOf(
  between(1, 1000),
  (random) => stampOf(Date.now()) - random.below(2 ** 30),
  (random) => stampOf(Date.now()) + random.below(2 ** 20),
);
const VECTOR = maybe(200, (random) => ({ [drawText(random, ORIGIN)]: between(1, 9) }));
const VERSION = { stamp: STAMP, origin: ORIGIN, value: maybe(800, VALUE), seen: VECTOR, deps: VECTOR };
const VERSIONS = list(0, 3, VERSION);
const SOME_VERSIONS = list(1, 3, VERSION);
const HASH = text(...Array<Pattern>(11).fill(oneOf(..."ABCXYZabcxyz0189-_")));
const WALL_MS: Pattern = (random) => Date.now() + random.between(-100_000, 100_000);
const HEARTBEAT = { epoch: EPOCH, known_epochs: list(0, 3, EPOCH), wall_ms: WALL_MS, recovering: FLAG };
const BUCKET = between(0, 65_535);

function messagesFor(keyspace: string, key: Pattern): Pattern {
  const round = between(0, 2 ** 32 - 1);
  const page = { round, keyspace, after: maybe(500, key) };
  const entries = list(0, 3, { key, versions: VERSIONS });
  const digests = oneOf(list(0, 20, [key, STAMP, HASH]), Array(REPAIR_KEYS_MAX).fill([key, 1, HASH]));
  const write = oneOf([keyspace, key, STAMP, VALUE], [keyspace, key, STAMP], [keyspace, key, SOME_VERSIONS]);
  const writes = oneOf([write], [write, write]);
  const superseded = { index: between(0, 3), stamp: STAMP, origin: ORIGIN };
  const compare: Pattern = (random) => {
    const [ranges, parts] = [random.pick([[], [0], [0, 1, 2]]), random.pick([1, 16])];
    const hashes = text(...Array<Pattern>(ranges.length * parts).fill(HASH));
    return { type: "compare", round, keyspace, width: oneOf(65_536, 256, 16), parts, ranges, hashes };
  };
  return oneOf(
    { type: "heartbeat", ...HEARTBEAT },
    { type: "heartbeat_ack", ...HEARTBEAT },
    { type: "write", round, cause: oneOf("put", "repair", "hint"), origin: ORIGIN, entries: writes },
    { type: "written", round, superseded: maybe(300, [superseded]), recovering: MARK },
    { type: "refused", round, code: oneOf("disk_full", "overloaded"), message: WORD },
    { type: "read", round, keyspace, key },
    { type: "read_many", round, keyspace, keys: [key], digests: [round] },
    { type: "answer_many", round, copies: [FLAG, { versions: VERSIONS }], recovering: MARK },
    { type: "answer", round, versions: VERSIONS, recovering: MARK },
    { type: "fill", ...page },
    { type: "scan", ...page, limit: between(1, 256), prefix: maybe(200, WORD), keys_only: MARK },
    { type: oneOf("filled", "scanned"), round, entries, more: FLAG },
    compare,
    { type: "compared", round, differ: list(0, 4, BUCKET), lacking: list(0, 4, BUCKET) },
    { type: "list", ...page, spans: [BUCKET, 65_536], until: maybe(300, key), digests, dry_run: MARK },
    { type: "listed", round, entries, wants: list(0, 4, key), last: maybe(300, key) },
    { type: "give", round, keyspace, entries: list(0, 3, { key, versions: SOME_VERSIONS }) },
    { type: "given", round, entries },
    { type: "passed", round, differing: between(0, 999), agreed: FLAG, took_ms: between(0, 99_999) },
  );
}

const TEXT_KEY = text("key ", between(0, 63), " ", WORD);
/** A well-formed client request. */
export const REQUEST = oneOf(requestsFor(undefined, SMALL_BYTE_KEY), requestsFor("items", TEXT_KEY));
/** A well-formed peer message. */
export const MESSAGE = oneOf(messagesFor("main", SMALL_BYTE_KEY), messagesFor("items", TEXT_KEY));
