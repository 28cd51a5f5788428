/** Writes that work in each kind of keyspace: strong, eventual, and with siblings. @module */
import type { KvClient, QuartetError } from "../client/library/exports.ts";

/** The clients whose keyspace has refused a transaction. */
const eventual = new WeakSet<KvClient>();

/** A put that also replaces siblings. Otherwise each put would add one, until the key refuses all writes. */
export async function overwrite(
  client: KvClient,
  key: string,
  value: string,
  ttl_ms?: number,
): Promise<void> {
  const { beside } = await client.put(key, value, { ttl_ms });
  if (beside) await client.resolve(key, ([newest]) => newest === undefined ? null : value, { ttl_ms });
}

/** Carries out a write if its key exists, and resolves to whether it did. Only in a strong keyspace is that atomic. */
export async function writeIfPresent(
  client: KvClient,
  write: { op: "delete"; key: string } | { op: "put"; key: string; value: string; ttl_ms: number },
): Promise<boolean> {
  const { key } = write;
  if (!eventual.has(client)) {
    try {
      return (await client.transaction({ if: [{ key, exists: true }], then: [write] })).succeeded;
    } catch (error) {
      if ((error as QuartetError).code !== "malformed_request") throw error;
    }
  }
  const { value, context } = await client.read(key);
  // A read may miss the latest put, so a delete is sent in any case.
  if (write.op === "delete") await client.delete(key);
  else if (value !== undefined) await client.put(key, write.value, { context, ttl_ms: write.ttl_ms });
  // The key and the value are valid, so the transaction was refused because of the keyspace.
  eventual.add(client);
  return value !== undefined;
}
