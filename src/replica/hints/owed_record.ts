/**
 * The stored form of an owed record, which lists writes and the replicas that may lack them. Disk format:
 * only append.
 *
 * The coordinator stores the record together with its own copies (HAZARD H8). The record is removed once all
 * replicas have acknowledged the writes. Otherwise hints replace the record, within the hint limits.
 *
 * ```
 * owed   JSON [keyspace, key, "target target …", keyspace, key, …] | (u8 10 | record)?
 * ```
 * The first two fields name one write, and each later pair names another write. The versions (`record`) are
 * present only in owed records from earlier quartet versions, if the coordinator had no copy of the key. Such
 * an owed record names only one write. `record` is not part of the JSON. Why: a byte may take six bytes in
 * JSON, so the largest value would not fit into a log segment.
 * @module
 */
import { type ByteString, decodeText, encodeShortText } from "../../base/bytes.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";

/** A key that was written. */
export interface OwedKey {
  readonly keyspace: string;
  readonly key: ByteString;
}

/** An owed record. */
export interface Owed {
  /** The keys that were written. Invariant: not empty. */
  readonly writes: readonly OwedKey[];
  readonly targets: readonly ReplicaId[];
  /** The versions for the targets, if the coordinator had no copy of the key. */
  readonly record?: Uint8Array;
}

/** The byte between the JSON and the versions. The JSON contains no newline. */
const NEWLINE = 10;

/** Encodes an owed record. */
export function encodeOwed({ writes, targets, record }: Owed): Uint8Array {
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

/** Decodes an owed record. Requires: bytes from `encodeOwed`. */
export function decodeOwed(bytes: Uint8Array): Owed {
  const newline = bytes.indexOf(NEWLINE);
  const head = newline < 0 ? bytes : bytes.subarray(0, newline);
  const [keyspace, key, targets, ...others] = JSON.parse(decodeText(head)) as string[];
  const fields = [keyspace!, key!, ...others];
  const writes: OwedKey[] = [];
  for (let i = 0; i < fields.length; i += 2) {
    writes.push({ keyspace: fields[i]!, key: fields[i + 1] as ByteString });
  }
  return {
    writes,
    targets: targets!.split(" "),
    ...(newline < 0 ? {} : { record: bytes.slice(newline + 1) }),
  };
}
