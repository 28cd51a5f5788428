/**
 * Warns if an adapter was given a keyspace that it cannot use. A warning is needed because Keyv and rate limiters may
 * hide the errors of single calls.
 * @module
 */
import type { KvClient, QuartetError } from "../client/library/exports.ts";
import { isTemporary } from "../client/library/retry_policy.ts";
import { warn } from "../client/warning.ts";

/**
 * Returns a function for the adapter to call at each use. Its first call checks the keyspace in the background. Later
 * calls repeat the check only if it has failed temporarily.
 *
 * `unlessStrong` is the text of a warning about what goes wrong in an eventual keyspace. Without it, any mode is
 * accepted.
 */
export function keyspaceCheck(
  adapter: string,
  { client, prefix, unlessStrong }: { client: KvClient; prefix: string; unlessStrong?: string },
): () => void {
  let isDue = true;
  async function check(): Promise<void> {
    const refusal = await refusalOf(client.get(prefix));
    if (refusal !== undefined) {
      return warn(
        `${adapter} cannot store anything: ${refusal}; give it a client for a keyspace with text keys`,
      );
    }
    if (unlessStrong === undefined) return;
    if (await refusalOf(client.transaction({ if: [{ key: prefix, exists: true }] })) === undefined) return;
    warn(`${adapter}: ${unlessStrong} in an eventual keyspace; give it a client for a strong one`);
  }
  return () => {
    if (!isDue) return;
    isDue = false;
    check().catch(({ failure }: Partial<QuartetError>) =>
      isDue = failure !== undefined && isTemporary(failure)
    );
  };
}

/** Why the keyspace has refused a call; undefined if it has not. Rejects after any other failure. */
async function refusalOf(call: Promise<unknown>): Promise<string | undefined> {
  try {
    await call;
    return undefined;
  } catch (error) {
    const { code, message } = error as QuartetError;
    if (code === "malformed_request" || code === "unknown_keyspace") return message;
    throw error;
  }
}
