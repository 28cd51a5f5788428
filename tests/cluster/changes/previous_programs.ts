/** Programs that use the library and `quartet.py` of the previous release while a test upgrades their cluster. @module */
import { assert, assertEquals } from "@std/assert";
import { fromFileUrl } from "@std/path";
import type { Installation } from "../../harness/last_release.ts";
import type { LocalCluster } from "../../harness/processes.ts";
import { urlsOf } from "../../harness/python.ts";

const KEYS = Array.from({ length: 20 }, (_, number) => `library/${number}`);

/**
 * Fills, reads and deletes a range in the keyspaces `ledger` and `items`, in both languages, until `signal` is aborted.
 * Rejects if any call fails or gives a wrong answer.
 */
export async function runPreviousPrograms(
  installation: Installation,
  cluster: LocalCluster,
  signal: AbortSignal,
): Promise<void> {
  const ends = await Promise.allSettled([
    runLibrary(installation, cluster, signal),
    runPython(installation, cluster, signal),
  ]);
  for (const end of ends) if (end.status === "rejected") throw end.reason;
}

async function runLibrary(
  installation: Installation,
  { config }: LocalCluster,
  signal: AbortSignal,
): Promise<void> {
  const { connect } = await installation.library();
  await using client = await connect({ config, timeout_ms: 60_000 });
  const ledger = client.keyspace("ledger");
  for (let count = 1; !signal.aborted; count++) {
    for (const kv of [ledger, client.keyspace("items")]) {
      await Promise.all(KEYS.map((key) => kv.put(key, `${count}`)));
      assertEquals(await Promise.all(KEYS.map((key) => kv.get(key))), KEYS.map(() => `${count}`));
      assertEquals(await kv.count("library/"), KEYS.length);
      assertEquals(await kv.deletePrefix("library/"), KEYS.length);
    }
    assertEquals(await ledger.increment("library-rounds"), count);
  }
}

async function runPython(
  installation: Installation,
  cluster: LocalCluster,
  signal: AbortSignal,
): Promise<void> {
  const child = new Deno.Command("python3", {
    args: [fromFileUrl(new URL("testdata/rounds.py", import.meta.url)), ...urlsOf(cluster)],
    env: { PYTHONPATH: installation.pythonPath },
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const ended = child.output();
  await new Promise((resolve) => signal.addEventListener("abort", resolve));
  await child.stdin.close();
  const { success, stdout, stderr } = await ended;
  assert(success && stdout.length > 0, new TextDecoder().decode(stderr));
}
