/**
 * The store keys of the outcomes of exactly-once writes, and a reader for them. `raft_store.ts` describes the
 * format.
 * @module
 */
import { type ByteString, decodeText, utf8ByteString } from "../../../base/bytes.ts";
import type { OutcomeRecord } from "../../../messages/group.ts";
import { groupKey } from "../../../placement/store_keys.ts";
import type { StoreReader } from "../../../ports.ts";
import type { ReadOutcome } from "./once.ts";

export function outcomeKey(
  keyspace: string,
  { client, sequence }: Pick<OutcomeRecord, "client" | "sequence">,
): ByteString {
  return groupKey(keyspace, `o${utf8ByteString(client)}\0${sequence}`);
}

export function outcomeReader(keyspace: string, store: StoreReader): ReadOutcome {
  return (place) => {
    const bytes = store.get(outcomeKey(keyspace, place));
    return bytes && JSON.parse(decodeText(bytes));
  };
}
