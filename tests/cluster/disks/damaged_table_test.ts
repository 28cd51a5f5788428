/** Tests of tables that were damaged on a real disk, which a running replica notices. @module */
import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import type { Block } from "../../../src/storage/table/block.ts";
import { Cache } from "../../../src/base/cache.ts";
import { Table } from "../../../src/storage/table/table.ts";
import { tableNumbers } from "../../../src/storage/table/table_writer.ts";
import { DenoDisk } from "../../../src/host/deno_disk.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { flipBit } from "../../harness/damage.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest } from "../../harness/processes.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const KEY_COUNT = 600;

clusterTest("a running replica replaces a damaged table, and fetches the lost keys from the others", {
  replicas: 3,
  keyspaces: { main: { keys: "text", replication: 3 } },
  // The scrub reads all tables once a second.
  settings: { ...PATIENT, scrub_interval_ms: 1000, store_memory_bytes: 65_536 },
}, async (cluster) => {
  using client = new ClusterClient(cluster, 10_000);
  for (let i = 0; i < KEY_COUNT; i++) {
    await client.expect("r1", { op: "put", key: `k${i}`, value: `${i} `.repeat(20), level: "ALL" });
  }
  await cluster.stop("r2");
  const directory = cluster.dataDirectory("r2");
  const { file, offset } = await dataBlockIn(directory);
  // A start does not read blocks with values, and a compaction may replace the table soon after it.
  await flipBit(join(directory, file), offset);
  await cluster.start("r2");
  const isSetAside = (): Promise<boolean> => {
    const names = [...Deno.readDirSync(directory)].map(({ name }) => name);
    return Promise.resolve(names.includes(file.replace("table", "damaged")));
  };
  await eventually(isSetAside, { withinMs: 20_000, what: `r2 sets ${file} aside` });
  for (const i of [0, 1, 299, KEY_COUNT - 1]) {
    const get = { op: "get", key: `k${i}`, level: "ONE" } as const;
    await eventually(async () => {
      const result = await client.ask("r2", get);
      return result.ok && result.value.kind === "value" && result.value.value === `${i} `.repeat(20);
    }, { withinMs: 20_000, what: `r2 has k${i}` });
  }
  assertEquals((await cluster.client("wait", "converged", "--timeout", "20s")).code, 0);
});

clusterTest("concurrent reads that find the same damage cause one restart, also in a strong keyspace", {
  replicas: 3,
  keyspaces: { main: { keys: "text", mode: "strong", replication: 3 } },
  settings: { ...PATIENT, store_memory_bytes: 65_536 },
}, async (cluster) => {
  using client = new ClusterClient(cluster, 10_000);
  const keys = Array.from({ length: 200 }, (_, i) => `k${i}`);
  await Promise.all(keys.map((key) => client.expect("r1", { op: "put", key, value: key.repeat(20) })));
  const directory = cluster.dataDirectory("r2");
  const isWhole = async (key: string): Promise<boolean> => {
    const result = await client.ask("r2", { op: "get", key, level: "ONE" });
    return result.ok && result.value.kind === "value" && result.value.value === key.repeat(20);
  };
  const areWhole = async (): Promise<boolean> => (await Promise.all(keys.map(isWhole))).every((each) => each);
  await eventually(areWhole, { withinMs: 20_000, what: "r2 applies the entries" });
  await cluster.stop("r2");
  const { file, offset } = await dataBlockIn(directory);
  await flipBit(join(directory, file), offset);
  await cluster.start("r2");
  await eventually(areWhole, { withinMs: 30_000, what: "r2 has all values" });
  assertEquals(cluster.deaths, []);
});

clusterTest("a replica replaces a damaged table that it meets while it applies an entry again", {
  replicas: 3,
  keyspaces: { main: { keys: "text", mode: "strong", replication: 3 } },
  settings: PATIENT,
}, async (cluster) => {
  using client = new ClusterClient(cluster, 10_000);
  const put = async (value: string): Promise<void> => {
    await client.expect("r1", { op: "put", key: "k", value });
    await arrival(value);
  };
  const arrival = (value: string): Promise<unknown> =>
    eventually(async () => {
      const result = await client.ask("r2", { op: "get", key: "k", level: "ONE" });
      return result.ok && result.value.kind === "value" && result.value.value === value;
    }, { withinMs: 30_000, what: `r2 has the ${value} value` });
  await put("old");
  await cluster.stop("r2");
  await cluster.start("r2");
  await put("new");
  const directory = cluster.dataDirectory("r2");
  const reply = await client.expect("r2", { op: "status" });
  assert(reply.kind === "status");
  const record = new RegExp(`rmain\0k[^}]*"index":${reply.status.groups![0]!.applied},`);
  const hasCommitIndex = async (): Promise<boolean> => {
    const logs = [...Deno.readDirSync(directory)].filter(({ name }) => name.startsWith("log-"));
    const files = await Promise.all(logs.map(({ name }) => Deno.readFile(join(directory, name))));
    return files.some((bytes) => record.test(new TextDecoder("latin1").decode(bytes)));
  };
  await eventually(hasCommitIndex, { withinMs: 20_000, what: "r2 stores the commit index" });
  await cluster.kill9("r2");
  const { file, offset } = await dataBlockIn(directory);
  await flipBit(join(directory, file), offset);
  await cluster.start("r2");
  await arrival("new");
  assertEquals(cluster.deaths, []);
});

/**
 * The table of a stopped replica with the most blocks of values, and an offset in the middle of its last one.
 */
async function dataBlockIn(directory: string): Promise<{ readonly file: string; readonly offset: number }> {
  const disk = await DenoDisk.open(directory);
  let found = { file: "", offset: 0, count: 0 };
  for (const number of tableNumbers(await disk.list())) {
    const table = await Table.open(disk, number, new Cache<number, Block>(0, () => 1));
    const places = [...table.handles()].filter(({ last }) => last.startsWith("dmain\0"));
    table.close();
    const { handle: { offset, length } } = places.at(-1) ?? { handle: { offset: 0, length: 0 } };
    if (places.length > found.count) {
      found = { file: table.name, offset: offset + Math.floor(length / 2), count: places.length };
    }
  }
  return found;
}
