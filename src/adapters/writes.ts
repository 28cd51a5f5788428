/** Writes that work in each kind of keyspace: strong, eventual, and with siblings. @module */
import type { KvClient, QuartetError } from "../client/library/exports.ts";

/** The clients whose keyspace has refused a transaction. */
const eventual = new WeakSet<KvClient>();

/** `KvClient` has a function of this name on its prototype. It returns undefined unless the client is plain. */
const STEPS_HOOK = Symbol.for("quartet.stepsOfPlainClient");

/** The number of deletes that `deleteMatching` sends at a time. */
const DELETES_MAX = 256;

/**
 * Runs steps that a `drain` lets end once they have begun, if the client is a plain one. Any other object, such as a
 * wrapper or a mock, gets each call itself.
 */
export function asOneCall<T>(client: KvClient, steps: (client: KvClient) => Promise<T>): Promise<T> {
  // Reading the hook from the client would show it to a proxy, which could bind it to the client inside.
  const hook = Object.getOwnPropertyDescriptor(Object.getPrototypeOf(client) ?? {}, STEPS_HOOK)?.value;
  return hook?.(client, steps) ?? steps(client);
}

/** A put that also replaces siblings. Otherwise each put would add one, until the key refuses all writes. */
export async function overwrite(
  client: KvClient,
  key: string,
  value: string,
  ttl_ms?: number,
): Promise<void> {
  await asOneCall(client, async (client) => {
    const { beside } = await client.put(key, value, { ttl_ms });
    if (beside) await client.resolve(key, ([newest]) => newest === undefined ? null : value, { ttl_ms });
  });
}

/** Carries out a write if its key exists, and resolves to whether it did. Only in a strong keyspace is that atomic. */
export async function writeIfPresent(
  owner: KvClient,
  write: { op: "delete"; key: string } | { op: "put"; key: string; value: string; ttl_ms: number },
): Promise<boolean> {
  const { key } = write;
  return await asOneCall(owner, async (client) => {
    if (!eventual.has(owner)) {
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
    eventual.add(owner);
    return value !== undefined;
  });
}

/**
 * Like `deletePrefix`, but only for the entries that match. It too works at `QUORUM`, so that it misses no key.
 * Resolves to the number of entries that it has left.
 */
export async function deleteMatching(
  client: KvClient,
  prefix: string,
  matches: (entry: { key: string; value: string }) => boolean,
): Promise<number> {
  const level = await majorityLevel(client, prefix);
  const keys: string[] = [];
  let leftCount = 0;
  const flush = (): Promise<unknown> =>
    Promise.all(
      keys.splice(0).map(async (key) => {
        // The version may come from a clock that is ahead. A session that has seen it writes a later one.
        const session = client.session();
        await session.read(key, { level });
        await session.delete(key, { level });
      }),
    );
  for await (const entry of client.scan(prefix, { level })) {
    if (matches(entry)) keys.push(entry.key);
    else leftCount++;
    if (keys.length === DELETES_MAX) await flush();
  }
  await flush();
  return leftCount;
}

/** A strong keyspace refuses `QUORUM`. */
async function majorityLevel(client: KvClient, key: string): Promise<"QUORUM" | "LINEARIZABLE"> {
  try {
    await client.get(key, { level: "QUORUM" });
    return "QUORUM";
  } catch (error) {
    if ((error as QuartetError).code !== "malformed_request") throw error;
    return "LINEARIZABLE";
  }
}
