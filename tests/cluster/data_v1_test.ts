/**
 * Starts a cluster on the data directories in `testdata/data-v1.tar.gz`, which commit 3b0eaf2 wrote. The
 * archive also contains `expected.json`, with the last known content of each key.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { fromFileUrl, join } from "@std/path";
import { Caller } from "../../src/client/caller.ts";
import { TcpLink } from "../../src/client/tcp_link.ts";
import { PATIENT } from "../harness/cluster_toml.ts";
import { eventually } from "../harness/eventually.ts";
import { LocalCluster, runCommand } from "../harness/processes.ts";

const ARCHIVE = fromFileUrl(new URL("testdata/data-v1.tar.gz", import.meta.url));
const TEXT = { keys: "text", partitioner: "consistent-hash", replication: 3 };

/** The last known content of a key. */
interface Expected {
  readonly keyspace: string;
  readonly key: string;
  readonly value?: string;
  readonly siblings?: readonly string[];
  readonly deleted?: true;
}

Deno.test("Directories of format 1 are read completely, in every kind of keyspace", async () => {
  await using cluster = await LocalCluster.create({
    top: { cluster: "lab" },
    keyspaces: {
      main: { keys: "byte", partitioner: "all", replication: 4 },
      ranges: { keys: "byte", partitioner: "byte-ordered", replication: 3 },
      items: TEXT,
      carts: { ...TEXT, siblings: true },
      ledger: { mode: "strong", keys: "text", replication: 3 },
    },
    settings: { ...PATIENT, value_bytes_max: 65_536, segment_bytes: 131_072 },
  });
  const unpacked = await runCommand("tar", ["xzf", ARCHIVE, "-C", cluster.directory]);
  assertEquals(unpacked.code, 0, unpacked.stderr);
  const kept = join(cluster.directory, "data-v1");
  await Deno.mkdir(join(cluster.directory, "data"), { recursive: true });
  for (const id of cluster.ids) await Deno.rename(join(kept, id), cluster.dataDirectory(id));
  await cluster.startAll();

  const { epochs, expected } = JSON.parse(await Deno.readTextFile(join(kept, "expected.json")));
  const caller = new Caller({
    link: new TcpLink({ cluster: "lab" }),
    replicas: cluster.places,
    areAllMembers: true,
    timeoutMs: 5000,
  });
  try {
    for (const id of cluster.ids) {
      const { result } = await caller.ask(id, { op: "status" });
      assert(result.ok && result.value.kind === "status");
      assertEquals([result.value.status.epoch, result.value.status.recovering], [epochs[id], false]);
    }
    const found = async ({ keyspace, key }: Expected): Promise<unknown> => {
      const level = keyspace === "ledger" ? "LINEARIZABLE" : "ALL";
      const named = keyspace === "main" || keyspace === "ranges" ? Number(key) : key;
      const { result } = await caller.request({ op: "get", keyspace, key: named, level });
      if (!result.ok) return result.failure.code === "not_found" ? { deleted: true } : result.failure;
      assert(result.value.kind === "value");
      const { value, siblings } = result.value;
      if (keyspace !== "carts") return { value };
      return { siblings: siblings?.map((each) => each.value).toSorted() ?? [value] };
    };
    // The group of the strong keyspace elects a leader first.
    const ledger = expected.find(({ keyspace }: Expected) => keyspace === "ledger")!;
    await eventually(async () => Object.hasOwn(await found(ledger) as object, "value"), {
      withinMs: 20_000,
      what: "the strong keyspace answers",
    });
    let count = 0;
    for (const { keyspace, key, ...last } of expected as Expected[]) {
      // This keyspace is from a replica outside this cluster.
      if (keyspace === "kv") continue;
      assertEquals(await found({ keyspace, key }), last, `${key} in ${keyspace}`);
      count++;
    }
    assertEquals(count, 639);
  } finally {
    caller.close();
  }
});
