/** `--restore` and `--rebuild` on real directories (H32). @module */
import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { StartError } from "../../../src/cli/local/replica_process.ts";
import { BIRTH_FILE } from "../../../src/replica/directory/lineage.ts";
import { unless, WHY_NOT_LINUX } from "../../harness/abilities.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest, runCommand } from "../../harness/processes.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const KEYSPACES = {
  main: { keys: "text", replication: 1, partitioner: "consistent-hash" },
  ledger: { keys: "text", mode: "strong" },
};

clusterTest(
  "H32: copies that were made one after the other refuse --rebuild, and have all keys after --restore",
  {
    replicas: 2,
    keyspaces: KEYSPACES,
    settings: { ...PATIENT, tombstone_grace_ms: 100, anti_entropy_interval_ms: 200 },
  },
  async (cluster) => {
    const keys = Array.from({ length: 10 }, (_, index) => `k${index}`);
    const script = async (keyspace: string, lines: readonly string[]): Promise<string> => {
      const { code, stdout, stderr } = await cluster.clientWithInput(
        lines.join("\n"),
        "--keyspace",
        keyspace,
      );
      assertEquals(code, 0, stderr);
      return stdout;
    };
    await script("main", keys.map((key) => `put ${key} v`));
    await cluster.stop("r1");
    const r1 = cluster.dataDirectory("r1");
    assertEquals((await runCommand("cp", ["-a", r1, `${r1}.copy`])).code, 0);
    await cluster.startAll();
    await script("ledger", ["put only-in-r2 v"]);
    await script("main", keys.map((key) => `delete never-${key}`));
    using client = new ClusterClient(cluster);
    await eventually(async () => (await client.status("r2")).counters.tombstones_collected! > 0, {
      withinMs: 30_000,
      what: "r2 has collected a tombstone",
    });
    await Promise.all(cluster.ids.map((id) => cluster.stop(id)));
    await Deno.remove(r1, { recursive: true });
    await Deno.rename(`${r1}.copy`, r1);

    await Promise.all(cluster.ids.map((id) => cluster.start(id)));
    await eventually(
      async () =>
        (await cluster.client("wait", "up", "--timeout", "500ms")).stderr.includes(
          "start each once with --restore",
        ),
      {
        withinMs: 30_000,
        what: "wait says what to do",
      },
    );
    assertStringIncludes((await cluster.client("status")).stdout, "r1 has missed deletes");
    await cluster.stop("r1");
    const refused = await assertRejects(() => cluster.start("r1", "--rebuild"), StartError, "exit code 64");
    assertStringIncludes(refused.message, "last copy of keys of main, and has changed nothing");

    await cluster.stop("r2");
    await Promise.all(cluster.ids.map((id) => cluster.start(id, "--restore")));
    await cluster.waitUp();
    assertEquals(await script("main", keys.map((key) => `get ${key}`)), "v\n".repeat(keys.length));
    assertEquals(await script("ledger", ["get only-in-r2"]), "v\n");
  },
);

clusterTest(
  "--rebuild empties a directory that is a link, and gives up a last copy only with --accept-loss",
  {
    replicas: 1,
  },
  async (cluster) => {
    assertEquals((await cluster.client("put", "7", "v")).code, 0);
    await cluster.stop("r1");
    const [link, volume] = [cluster.dataDirectory("r1"), `${cluster.directory}/volume`];
    await Deno.rename(link, volume);
    await Deno.symlink(volume, link);
    await assertRejects(() => cluster.start("r1", "--rebuild"), StartError, "add --accept-loss main");
    await cluster.start("r1", "--rebuild", "--accept-loss", "main");
    await cluster.waitUp();
    assertStringIncludes((await cluster.client("get", "7")).stderr, "does not exist");
    assert((await Deno.lstat(link)).isSymlink);
    const [old] = [...Deno.readDirSync(volume)].filter(({ name }) => name.startsWith("old-"));
    assert((await Deno.stat(`${volume}/${old!.name}/manifest`)).isFile);
  },
);

clusterTest(
  unless(WHY_NOT_LINUX, "H32: a copy of a running replica that is written over its directory is noticed"),
  { replicas: 3, keyspaces: KEYSPACES, settings: PATIENT },
  async (cluster) => {
    const r3 = cluster.dataDirectory("r3");
    const birth = await Deno.readFile(join(r3, BIRTH_FILE));
    for (const id of ["r1", "r3"]) await cluster.stop(id);
    await Deno.writeFile(join(r3, BIRTH_FILE), birth);
    await cluster.start("r3");
    using client = new ClusterClient(cluster);
    assertStringIncludes((await client.status("r3")).reason ?? "", `remove the file "${BIRTH_FILE}"`);
  },
);
