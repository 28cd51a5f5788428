/** Reads and writes that work in each kind of keyspace: strong, eventual, and with siblings. @module */
import type { KvClient, QuartetError } from "../client/library/exports.ts";

/** The clients whose keyspace has refused a transaction, and so is known to be eventual. */
const eventual = new WeakSet<KvClient>();

/**
 * The key of a function on the prototype of `KvClient` that runs steps as one call. That function returns undefined
 * unless the client is *plain*: not a proxy, and without replaced methods.
 */
const STEPS_HOOK = Symbol.for("quartet.stepsOfPlainClient");

/** The number of deletes that `deleteMatching` sends at a time. */
const DELETES_MAX = 256;

/**
 * Runs several steps as one call, so that a `drain` that begins meanwhile waits for all of them. This works only for
 * a plain client (see `STEPS_HOOK`). With any other object, such as a wrapper or a mock, each step is an ordinary
 * call of that object.
 */
export function asOneCall<T>(client: KvClient, steps: (client: KvClient) => Promise<T>): Promise<T> {
  // Read the hook from the prototype. If it were read from the client, a proxy could bind it to the client inside,
  // and the steps would bypass the proxy.
  const hook = Object.getOwnPropertyDescriptor(Object.getPrototypeOf(client) ?? {}, STEPS_HOOK)?.value;
  return hook?.(client, steps) ?? steps(client);
}

/**
 * A put that also replaces the key's siblings. With plain puts, each would add a sibling, until the key refused all
 * writes. If the value is too large, the key is deleted, so that a cache does not go on serving the outdated value.
 */
export async function overwrite(
  client: KvClient,
  key: string,
  value: string,
  ttl_ms?: number,
): Promise<void> {
  await asOneCall(client, async (client) => {
    try {
      const { beside } = await client.put(key, value, { ttl_ms });
      if (beside) await client.resolve(key, ([newest]) => newest === undefined ? null : value, { ttl_ms });
    } catch (error) {
      if ((error as QuartetError).code === "too_large") await client.delete(key);
      throw error;
    }
  });
}

/** A get for values that `overwrite` writes. The last write wins, so of several siblings it returns the newest. */
export function newestValue(client: KvClient, key: string): Promise<string | undefined> {
  return asOneCall(client, async (client) => {
    try {
      return await client.get(key);
    } catch (error) {
      if ((error as QuartetError).code !== "conflict") throw error;
      return (await client.read(key)).value;
    }
  });
}

/** Deletes a key, and resolves to whether it existed. Only in a strong keyspace is that atomic. */
export async function deleteIfPresent(owner: KvClient, key: string): Promise<boolean> {
  return await asOneCall(owner, async (client) => {
    if (!eventual.has(owner)) {
      try {
        return (await client.transaction({ if: [{ key, exists: true }], then: [{ op: "delete", key }] }))
          .succeeded;
      } catch (error) {
        if ((error as QuartetError).code !== "malformed_request") throw error;
      }
    }
    const { value } = await client.read(key);
    // Send a delete even if the read found nothing, because the read may have missed the latest put.
    await client.delete(key);
    // Remember that the keyspace is eventual. These calls have shown that the key is valid, so only the keyspace's
    // mode can have made it refuse the transaction.
    eventual.add(owner);
    return value !== undefined;
  });
}

/**
 * Like `deletePrefix`, but deletes only the entries that match. It lists and deletes at the level of a majority, so
 * that it misses no key.
 */
export async function deleteMatching(
  client: KvClient,
  prefix: string,
  matches: (entry: { key: string; value: string }) => boolean,
): Promise<void> {
  const level = await majorityLevel(client, prefix);
  const keys: string[] = [];
  const flush = (): Promise<unknown> =>
    Promise.all(
      keys.splice(0).map(async (key) => {
        // Read and delete in one session, so that the delete gets a later stamp than the version that was read.
        // Otherwise it could lose to a version from a clock that is ahead.
        const session = client.session();
        await session.read(key, { level });
        await session.delete(key, { level });
      }),
    );
  for await (const entry of client.scan(prefix, { level })) {
    if (matches(entry)) keys.push(entry.key);
    if (keys.length === DELETES_MAX) await flush();
  }
  await flush();
}

/**
 * The level that reaches a majority in the client's keyspace: `QUORUM`, or `LINEARIZABLE` in a strong keyspace, which
 * refuses `QUORUM`.
 */
async function majorityLevel(client: KvClient, key: string): Promise<"QUORUM" | "LINEARIZABLE"> {
  try {
    await client.read(key, { level: "QUORUM" });
    return "QUORUM";
  } catch (error) {
    if ((error as QuartetError).code !== "malformed_request") throw error;
    return "LINEARIZABLE";
  }
}
