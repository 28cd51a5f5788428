/** Settings and edits for the `cluster.toml` of a test cluster. @module */

/**
 * Settings for tests in which no live replica may be taken for dead. Why: on a busy machine, a replica may get no CPU
 * for longer than the default failure timeout.
 */
export const PATIENT_PEERS = { failure_timeout_ms: 3000 };

/**
 * Like `PATIENT_PEERS`, but also with long timeouts for requests. For tests that do not wait for a request to time
 * out.
 */
export const PATIENT = { failure_timeout_ms: 4000, request_timeout_ms: 10_000, staleness_bound_ms: 30_000 };

/** Takes replicas out of a file that `writeClusterToml` has written. */
export async function removeReplicas(configFile: string, ...ids: string[]): Promise<void> {
  const tables = (await Deno.readTextFile(configFile)).split("\n\n");
  const kept = tables.filter((table) => !ids.some((id) => table.startsWith(`[[replica]]\nid = "${id}"`)));
  await Deno.writeTextFile(configFile, kept.join("\n\n"));
}
