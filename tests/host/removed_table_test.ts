/** Tests of a damaged table that was set aside, on a real disk. @module */
import { readConfigFile } from "../../src/config/file/config_file.ts";
import { Host } from "../../src/host/host.ts";
import { HostLog } from "../../src/host/log.ts";
import { ClusterClient } from "../harness/cluster_client.ts";
import { writeClusterToml } from "../../src/testing/cluster_toml.ts";
import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { pause } from "../harness/pause.ts";

/** The replica looks for missing files once a second. */
const LOOKS_MS = 1500;

Deno.test("A damaged table that was set aside may be removed while the replica runs", async () => {
  const directory = await Deno.makeTempDir({ prefix: "hunt" });
  const { configFile, places } = writeClusterToml(directory, { replicas: 1 });
  const config = await readConfigFile(configFile);
  if (!config.ok) throw new Error(config.failure.join());
  const log = new HostLog(join(directory, "log"));
  const lost: string[] = [];
  const dataDirectory = join(directory, "r1");
  const options = {
    config: config.value,
    id: "r1",
    dataDirectory,
    log,
    halt: (cause: unknown) => void lost.push(String(cause)),
    onLost: (text: string) => void lost.push(text),
  };
  await using ends = new AsyncDisposableStack();
  ends.defer(() => Deno.remove(directory, { recursive: true }));
  ends.defer(() => log.close());
  const client = ends.use(new ClusterClient({ places }));
  const first = await Host.start(options);
  await first.ready;
  await client.expect("r1", { op: "put", key: 7, value: "hello" }).finally(() => first.stop());
  const table = [...Deno.readDirSync(dataDirectory)].map(({ name }) => name).find((name) =>
    name.startsWith("table-")
  )!;
  // The start replaces the table, as after damage in one of its blocks.
  const second = await Host.start({ ...options, damaged: [table] });
  ends.defer(() => second.stop());
  await second.ready;
  await Deno.remove(join(dataDirectory, table.replace("table", "damaged")));
  await pause(LOOKS_MS);
  const get = await client.ask("r1", { op: "get", key: 7 });
  assertEquals([get.ok ? "ok" : get.failure.message, lost], ["ok", []]);
});
