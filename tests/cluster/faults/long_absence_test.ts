/**
 * A replica is away while each key is written ten times, and the writer is killed twice.
 * `QUARTET_MISSED_KEYS=100000` makes the long run, with a million puts.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { print } from "../../../scripts/print.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest, type LocalCluster, runQuartet } from "../../harness/processes.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const KEYS = Number(Deno.env.get("QUARTET_MISSED_KEYS") ?? 1100);
const ROUNDS = 10;
/** Puts in flight. */
const LANES = 128;
/** Each round has another order of the keys. The strides are primes that do not divide `KEYS`. */
const STRIDES = [7, 11, 13, 17, 19, 23, 29, 31, 37, 41];

/** Writes each key once through r1. */
async function writeRound(client: ClusterClient, round: number): Promise<void> {
  let next = 0;
  const lane = async (): Promise<void> => {
    while (next < KEYS) {
      const key = `key ${next++ * STRIDES[round]! % KEYS}`;
      await client.expect("r1", { op: "put", key, value: `round ${round}`, level: "TWO" });
    }
  };
  await Promise.all(Array.from({ length: LANES }, lane));
}

/** The number of keys in the log of a stopped replica's feed. */
async function loggedCount(cluster: LocalCluster, id: string): Promise<number> {
  const { code, stdout, stderr } = await runQuartet([
    "replica",
    "dump",
    "--data",
    cluster.dataDirectory(id),
    "--entries",
    "--json",
  ]);
  assertEquals(code, 0, stderr);
  const records = stdout.split("\n").filter((line) => line.includes('"kind":"owed"'));
  return records.reduce((count, line) => count + 1 + (JSON.parse(line).others?.length ?? 0), 0);
}

for (const antiEntropy of [false, true]) {
  clusterTest(
    `A replica that missed ${ROUNDS} writes of ${KEYS} keys gets each key once; anti_entropy = ${antiEntropy}`,
    {
      replicas: 3,
      keyspace: { keys: "text", anti_entropy: antiEntropy, read_repair: "off" },
      settings: { ...PATIENT, hint_count_max: KEYS },
    },
    async (cluster) => {
      const counter = async (client: ClusterClient, id: string, name: string): Promise<number> =>
        (await client.status(id)).counters[name] ?? 0;
      // With an empty r3, each peer would send a first page before r3 refuses the second pass.
      const first = await cluster.client("put", "key 0", "before", "ALL");
      assertEquals(first.code, 0, first.stderr);
      await cluster.kill9("r3");
      let loggedMax = 0;
      for (let round = 0; round < ROUNDS; round++) {
        using client = new ClusterClient(cluster);
        await writeRound(client, round);
        assertEquals(await counter(client, "r1", "hints_dropped"), 0);
        if (round !== 3 && round !== 7) continue;
        await cluster.kill9("r1");
        loggedMax = Math.max(loggedMax, await loggedCount(cluster, "r1"));
        await cluster.start("r1");
        await cluster.waitUp("r1", "r2");
      }
      using client = new ClusterClient(cluster);
      const peers = async (): Promise<readonly number[]> =>
        (await client.status("r1")).peers.map(({ hints }) => hints);
      await eventually(async () => `${await peers()}` === `0,${KEYS}`, {
        withinMs: 30_000,
        what: "r1 has one hint for each key",
      });
      const { hint_bytes } = (await client.status("r1")).peers[1]!;
      // Records are shortened on the next tick, so the log may also have the obsolete keys of a moment.
      assert(loggedMax >= KEYS && loggedMax <= 2 * KEYS + 1000, `${loggedMax} keys in the log`);
      const sentCount = async (): Promise<number> =>
        await counter(client, "r1", "hints_delivered") +
        await counter(client, "r1", "anti_entropy_keys_sent") +
        await counter(client, "r2", "anti_entropy_keys_sent");
      const before = await sentCount();
      const beginMs = performance.now();
      await cluster.start("r3");
      await eventually(async () => `${await peers()}` === "0,0", {
        withinMs: 60_000,
        what: "r1 has no hints",
      });
      const tookMs = Math.round(performance.now() - beginMs);
      const sent = await sentCount() - before;
      print(
        `${ROUNDS * KEYS} puts: at most ${loggedMax} keys in the log, hint_bytes ${hint_bytes}; ` +
          `${sent} keys sent in ${tookMs} ms`,
      );
      assertEquals(sent, KEYS);
      const { code, stderr } = await cluster.client("wait", "converged", "--timeout", "30s");
      assertEquals(code, 0, stderr);
    },
  );
}
