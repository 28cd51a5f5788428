/** Writes that work in each kind of keyspace: strong, eventual, and with siblings. @module */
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
 * writes.
 */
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
    // Send a delete even if the read found nothing, because the read may have missed the latest put.
    if (write.op === "delete") await client.delete(key);
    else if (value !== undefined) await client.put(key, write.value, { context, ttl_ms: write.ttl_ms });
    // Remember that the keyspace is eventual. These calls have shown that the key and the value are valid, so only
    // the keyspace's mode can have made it refuse the transaction.
    eventual.add(owner);
    return value !== undefined;
  });
}

/**
 * Like `deletePrefix`, but deletes only the entries that match. It lists and deletes at the level of a majority, so
 * that it misses no key. Resolves to the number of entries that did not match.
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
        // Read and delete in one session, so that the delete gets a later stamp than the version that was read.
        // Otherwise it could lose to a version from a clock that is ahead.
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

/**
 * The level that reaches a majority in the client's keyspace: `QUORUM`, or `LINEARIZABLE` in a strong keyspace, which
 * refuses `QUORUM`.
 */
async function majorityLevel(client: KvClient, key: string): Promise<"QUORUM" | "LINEARIZABLE"> {
  try {
    await client.get(key, { level: "QUORUM" });
    return "QUORUM";
  } catch (error) {
    if ((error as QuartetError).code !== "malformed_request") throw error;
    return "LINEARIZABLE";
  }
}
