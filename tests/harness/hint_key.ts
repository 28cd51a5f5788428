/** Makes the keys under which earlier releases have stored their hints. @module */
import type { ByteString } from "../../src/base/bytes.ts";
import type { ReplicaId } from "../../src/membership/replica_id.ts";

/** The store key of a hint. */
export function hintKey(target: ReplicaId, keyspace: string, key: ByteString): ByteString {
  return `h${target}\0${keyspace}\0${key}` as ByteString;
}
