/**
 * The stored form of a record in the log of a feed (`feed_log.ts`): keys of one write batch, and the readers that
 * may lack them. Disk format: only append.
 *
 * ```
 * logged   JSON [keyspace, key, "target target …", keyspace, key, …] | (u8 10 | record)?
 * ```
 * The first two fields name one write, and each later pair names another write. The versions (`record`) are
 * present only in records from earlier quartet versions, if the coordinator had no copy of the key. Such a
 * record names only one write. `record` is not part of the JSON. Why: a byte may take six bytes in JSON, so
 * the largest value would not fit into a log segment.
 * @module
 */
import { type ByteString, decodeText, encodeShortText } from "../../base/bytes.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";

/** A key that was written. */
export interface LoggedKey {
  readonly keyspace: string;
  readonly key: ByteString;
}

/** The content of a record in the log of a feed. */
export interface Logged {
  /** The keys that were written. Invariant: not empty. */
  readonly writes: readonly LoggedKey[];
  readonly targets: readonly ReplicaId[];
  /**
   * The written versions, to be sent to `targets`. Only earlier releases stored them, if the coordinator had no copy of
   * the key.
   */
  readonly record?: Uint8Array;
}

/** The byte between the JSON and the versions. The JSON contains no newline. */
const NEWLINE = 10;

export function encodeLogged({ writes, targets, record }: Logged): Uint8Array {
  const fields = [writes[0]!.keyspace, writes[0]!.key, targets.join(" ")];
  for (let i = 1; i < writes.length; i++) fields.push(writes[i]!.keyspace, writes[i]!.key);
  const head = encodeShortText(JSON.stringify(fields));
  if (!record) return head;
  const bytes = new Uint8Array(head.length + 1 + record.length);
  bytes.set(head);
  bytes[head.length] = NEWLINE;
  bytes.set(record, head.length + 1);
  return bytes;
}

/** Decodes a record. Requires: bytes from `encodeLogged`. */
export function decodeLogged(bytes: Uint8Array): Logged {
  const newline = bytes.indexOf(NEWLINE);
  const head = newline < 0 ? bytes : bytes.subarray(0, newline);
  const [keyspace, key, targets, ...others] = JSON.parse(decodeText(head)) as string[];
  const fields = [keyspace!, key!, ...others];
  const writes: LoggedKey[] = [];
  for (let i = 0; i < fields.length; i += 2) {
    writes.push({ keyspace: fields[i]!, key: fields[i + 1] as ByteString });
  }
  return {
    writes,
    targets: targets!.split(" "),
    ...(newline < 0 ? {} : { record: bytes.slice(newline + 1) }),
  };
}
