/**
 * Repeats the events in rounds, and exits with 1 if something grows in every round. Three replicas and their clients run
 * in this process.
 *
 * A table that is full, a cache or a buffer soon has a round in which it does not grow, and is then no suspect any more.
 * A leak has none. Each owner is judged alone, so that the ups and downs of a cache do not hide a small leak.
 * @module
 */
import { connect } from "../../../../src/client/library/exports.ts";
import { eventually } from "../../../../src/testing/eventually.ts";
import { generateSecret } from "../../../../src/transport/secret_proof.ts";
import { LocalCluster, withLogs } from "../../../harness/processes.ts";
import { type Census, takeCensus } from "./census.ts";
import { type Events, eventsOf, WITHIN_MS } from "./events.ts";
import { PATIENT } from "../../../harness/cluster_file.ts";

/** How often each frequent event happens in a round. A rare one happens once. */
const REPEATS = 8;

/** A suspect is a leak after this many rounds. A run without leaks ends much sooner. */
const ROUNDS_MAX = 10;

/** An event that fails halfway leaves live data behind, so up to this many rounds with a failure do not count. */
const SPARE_ROUNDS = 20;

/** The least growth in one round that counts. */
const GROWTH_BYTES_MIN = 400;
const COUNTED = ["descriptors", "files"];

/** Buffers with a fixed limit, which often grow for several rounds. A leaked connection or store shows in other fields. */
const BUFFERS = /^(LineChannel\.#(output|buffer|received)|(Memtable|SortedRows)\.#\w+|Reclaimer\.#last)$/;

let keyCount = 0;
let failureCount = 0;

/** An event is tried until it succeeds, because requests may time out on a busy machine. */
function perform([what, event]: [string, (key: string) => Promise<unknown>]): Promise<unknown> {
  // All keys have the same length.
  const attempt = (): Promise<boolean> =>
    event(`k${1e6 + keyCount++}`).then(() => true, (cause) => {
      failureCount++;
      throw cause;
    });
  return eventually(attempt, { withinMs: WITHIN_MS, what });
}

async function playRound(cluster: LocalCluster, { frequent, rare }: Events): Promise<Census> {
  // One event of each kind at a time: all at once would wait for each other until they time out.
  for (let repeat = 0; repeat < REPEATS; repeat++) await Promise.all(Object.entries(frequent).map(perform));
  for (const event of Object.entries(rare)) await perform(event);
  return takeCensus(cluster.ids.map((id) => cluster.dataDirectory(id)));
}

/** Returns a line for each leak. */
async function findLeaks(cluster: LocalCluster, events: Events): Promise<string[]> {
  /** The amounts after each round. */
  const suspects = new Map(
    Array.from(await playRound(cluster, events), ([name, amount]) => [name, [amount]]),
  );
  let lastRound = ROUNDS_MAX;
  for (let round = 2; round <= lastRound && suspects.size > 0; round++) {
    failureCount = 0;
    const census = await playRound(cluster, events);
    if (failureCount > 0) lastRound = Math.min(lastRound + 1, ROUNDS_MAX + SPARE_ROUNDS);
    for (const [name, amounts] of suspects) {
      const amount = census.get(name) ?? 0;
      const growthMin = COUNTED.includes(name) ? 1 : GROWTH_BYTES_MIN;
      if (amount - amounts.at(-1)! >= growthMin && !BUFFERS.test(name)) amounts.push(amount);
      else suspects.delete(name);
    }
    print(
      `suspects after round ${round} (${failureCount} events failed): ${
        [...suspects.keys()].join(", ") || "none"
      }`,
    );
  }
  return Array.from(suspects, ([name, amounts]) => `${name} grows in every round: ${amounts.join(", ")}`);
}

function print(line: string): void {
  Deno.stdout.writeSync(new TextEncoder().encode(`${line}\n`));
}

const secret = generateSecret();
await using cluster = await LocalCluster.start({
  replicas: 3,
  http: true,
  inProcess: true,
  top: { secret, faults: true },
  keyspaces: {
    main: { keys: "text", replication: 3 },
    carts: { keys: "text", replication: 2, partitioner: "consistent-hash", siblings: true },
    ledger: { keys: "text", replication: 3, mode: "strong" },
  },
  settings: {
    ...PATIENT,
    tls: "preferred",
    store_memory_bytes: 256 * 1024,
    segment_bytes: 64 * 1024,
    value_bytes_max: 4096,
    tombstone_grace_ms: 50,
  },
});
await withLogs(cluster, async () => {
  await using kv = await connect({ config: cluster.config });
  const leaks = await findLeaks(cluster, await eventsOf(cluster, secret, kv));
  leaks.forEach(print);
  Deno.exitCode = leaks.length === 0 ? 0 : 1;
});
