/**
 * Starts clusters on data directories that releases wrote: `testdata/data-v1.tar.gz` is from commit 3b0eaf2, and
 * `testdata/data-f54faa71.tar.gz` from that commit. `expected.json` in each archive has the last known content of
 * each key.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { fromFileUrl, join } from "@std/path";
import type { Transaction } from "../../src/protocol/request.ts";
import { unless, WHY_NOT_LINUX } from "../harness/abilities.ts";
import { ClusterClient } from "../harness/cluster_client.ts";
import { LocalCluster, runCommand, withLogs } from "../harness/processes.ts";

const TEXT = { keys: "text", partitioner: "consistent-hash", replication: 3 };

/** The last known content of a key. */
interface Expected {
  readonly keyspace: string;
  readonly key: string;
  readonly value?: string;
  /** The bytes of a binary value. */
  readonly hex?: string;
  readonly stamp?: number;
  readonly expires_ms?: number;
  readonly siblings?: readonly string[];
  readonly deleted?: true;
}

/** The content of `expected.json`. */
interface Release {
  readonly epochs: Readonly<Record<string, string>>;
  readonly expected: readonly Expected[];
  readonly configuration?: { readonly number: number; readonly content: unknown };
  /** Transactions that were carried out, with their answers. */
  readonly repeats?: readonly {
    readonly keyspace: string;
    readonly request: Partial<Transaction>;
    readonly succeeded: boolean;
    readonly values: readonly (string | null)[];
  }[];
}

/** Unpacks an archive as the directory `data` of the cluster. */
async function unpack(name: string, { directory }: LocalCluster): Promise<string> {
  const archive = fromFileUrl(new URL(`testdata/${name}.tar.gz`, import.meta.url));
  const { code, stderr } = await runCommand("tar", ["xzf", archive, "--no-same-owner", "-C", directory]);
  assertEquals(code, 0, stderr);
  await Deno.rename(join(directory, name), join(directory, "data"));
  return join(directory, "data");
}

/** Reads a key from all its copies, and returns the fields that `expected` has. */
async function found(client: ClusterClient, expected: Expected): Promise<unknown> {
  const { keyspace, key } = expected;
  const level = keyspace === "ledger" || keyspace === "bank" ? "LINEARIZABLE" : "ALL";
  const named = keyspace === "main" || keyspace === "ranges" ? Number(key) : key;
  const result = await client.ask("r1", { op: "get", keyspace, key: named, level });
  if (!result.ok) {
    return result.failure.code === "not_found" ? { keyspace, key, deleted: true } : result.failure;
  }
  assert(result.value.kind === "value");
  const { value, siblings, receipt: { version } } = result.value;
  const content = expected.hex !== undefined
    ? { hex: Uint8Array.fromBase64(value!).toHex() }
    : keyspace === "carts"
    ? { siblings: siblings?.map((each) => each.value).toSorted() ?? [value] }
    : { value };
  return {
    ...{ keyspace, key, ...content },
    ...(expected.stamp !== undefined && { stamp: version?.stamp }),
    ...(version?.expires_ms !== undefined && { expires_ms: version.expires_ms }),
  };
}

/** Checks that the replicas have kept their directories, and returns the number of keys that are as expected. */
async function countRead(
  client: ClusterClient,
  { epochs, expected }: Release,
  ids: string[],
): Promise<number> {
  for (const id of ids) {
    const { epoch, recovering } = await client.status(id);
    assertEquals([epoch, recovering], [epochs[id], false]);
  }
  // The keyspace kv is from a replica outside the cluster.
  const own = expected.filter(({ keyspace }) => keyspace !== "kv");
  for (const each of own) assertEquals(await found(client, each), each);
  return own.length;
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
    settings: { value_bytes_max: 65_536, segment_bytes: 131_072 },
  });
  const data = await unpack("data-v1", cluster);
  const release: Release = JSON.parse(await Deno.readTextFile(join(data, "expected.json")));
  await withLogs(cluster, async () => {
    await cluster.startAll();
    using client = new ClusterClient(cluster, 10_000, "lab");
    assertEquals(await countRead(client, release, cluster.ids), 639);
  });
});

Deno.test(
  unless(
    WHY_NOT_LINUX,
    "Directories of format 4 are read completely, with their configuration and their transactions",
  ),
  async () => {
    await using cluster = await LocalCluster.create({ replicas: 5 });
    const data = await unpack("data-f54faa71", cluster);
    // The cluster had the default addresses, at which another cluster may run here. The ports stay.
    const moved = async (path: string): Promise<string> =>
      (await Deno.readTextFile(join(data, path))).replaceAll("127.0.0.1:", `${cluster.places[0]!.host}:`);
    for (const path of cluster.ids.map((id) => `${id}/configuration.json`)) {
      await Deno.writeTextFile(join(data, path), await moved(path));
    }
    // This file is older than the agreed configuration, and lacks r5.
    await Deno.writeTextFile(cluster.config, await moved("cluster.toml"));
    const release: Release = JSON.parse(await moved("expected.json"));
    await withLogs(cluster, async () => {
      await Promise.all(cluster.ids.map((id) => cluster.start(id)));
      await cluster.waitUp();
      const { number, content } = JSON.parse((await cluster.client("--json", "config")).stdout);
      assertEquals({ number, content }, release.configuration);
      using client = new ClusterClient(cluster, 10_000, "lab");
      // A repeated transaction gets its first answer. The keys below show that it did not happen again.
      for (const { keyspace, request, succeeded, values } of release.repeats!) {
        const reply = await client.expect("r1", {
          op: "txn",
          keyspace,
          if: [],
          then: [],
          else: [],
          ...request,
        });
        assert(reply.kind === "transacted");
        assertEquals([reply.succeeded, reply.results.map(({ value }) => value ?? null)], [succeeded, values]);
      }
      assertEquals(await countRead(client, release, cluster.ids), 1055);
    });
  },
);
