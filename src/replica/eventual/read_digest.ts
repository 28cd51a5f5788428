/**
 * The digests and the size limit of a `read_many`, which the sender and the receiver must compute alike.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import type { Settings } from "../../config/cluster.ts";
import { GET_MANY_CHARS_MAX } from "../../protocol/limits.ts";
import { digestOf, type KeyspaceLeaves } from "../merkle/leaves.ts";

/** The bytes that a message reserves for everything but keys and records: digests, other numbers and punctuation. */
const SLACK_BYTES = 16 * 1024;

/** Records are compared key by key, so the digest need not cover the key. */
const NO_KEY = "" as ByteString;

/**
 * The digest of a record. It has 53 bits, so that JSON carries it as a number, and is 0 only if there is no
 * record. Wire format.
 */
export function readDigest(record: Uint8Array | undefined): number {
  if (record === undefined) return 0;
  const { high, low } = digestOf(NO_KEY, record);
  return shortened(high, low);
}

/**
 * The digest of the Merkle leaf of a key's cell (its group of keys). Two replicas with equal leaves have the same
 * records in that cell, so a peer with the same digest need not read its copy. The coordinator sends this digest only
 * for keys that it has a record of: for a missing key, it needs the peer's full answer, which says up to which stamp
 * the key is known to be deleted (`floor` in `AnswerMessage`). Wire format.
 */
export function leafDigest(leaves: KeyspaceLeaves, key: ByteString): number {
  const cell = leaves.space.cellOf(key);
  return shortened(leaves.high(cell), leaves.low(cell));
}

function shortened(high: number, low: number): number {
  return (high >>> 11) * 2 ** 32 + low || 1;
}

/** The most bytes of keys or records in one message. JSON escaping can turn one byte into six. */
export function readManyBytesMax({ lineBytesMax }: Settings): number {
  return Math.min(GET_MANY_CHARS_MAX, (lineBytesMax - SLACK_BYTES) / 6);
}
