/** Tests of replicas and clients with another secret, cluster or configuration, on real sockets. @module */
import { assert, assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { StartError } from "../../../src/cli/local/replica_process.ts";
import { readStored } from "../../../src/start/find_cluster.ts";
import { siteAt } from "../../../src/start/site.ts";
import { isUnjoined } from "../../../src/replica/configuration/stored.ts";
import type { TestMember } from "../../../src/testing/cluster_toml.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest, type LocalCluster, runQuartet } from "../../harness/processes.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const SECRET = "a secret of more than sixteen characters";

/** A copy of the cluster's file with some text replaced. */
async function editedConfig(cluster: LocalCluster, edits: Readonly<Record<string, string>>): Promise<string> {
  let text = await Deno.readTextFile(cluster.config);
  for (const [from, to] of Object.entries(edits)) {
    assertStringIncludes(text, from);
    text = text.replaceAll(from, to);
  }
  const path = join(cluster.directory, `edited-${crypto.randomUUID()}.toml`);
  await Deno.writeTextFile(path, text);
  return path;
}

/** Waits until a replica has logged a line like this. */
async function expectLogged(cluster: LocalCluster, id: string, line: RegExp): Promise<void> {
  await eventually(async () => line.test(await cluster.log(id)), {
    withinMs: 20_000,
    what: `${id} logs ${line}`,
  });
}

clusterTest(
  "With a secret, clients and replicas that lack it are refused",
  { inProcess: true, replicas: 2, top: { secret: SECRET }, settings: PATIENT },
  async (cluster) => {
    assertEquals((await cluster.client("put", "1", "for friends", "ALL")).code, 0);
    const [{ host, port }] = cluster.places as readonly [TestMember, ...TestMember[]];

    const silent = await runQuartet(["client", "--connect", `${host}:${port}`, "get", "1"]);
    assertEquals([silent.code, silent.stdout], [8, ""]);
    assertMatch(
      silent.stderr,
      /^unauthorized: replica r1 requires the cluster's secret, but none is set here; /,
    );

    const wrongConfig = await editedConfig(cluster, { [SECRET]: SECRET.toUpperCase() });
    const wrong = await runQuartet(["client", "--json", "--config", wrongConfig, "put", "1", "for enemies"]);
    const { error, message, definite } = JSON.parse(wrong.stdout);
    assertEquals([wrong.code, error, definite], [8, "unauthorized", true]);
    assertStringIncludes(message, "the proof of the cluster's secret is wrong");
    assert(
      !`${silent.stderr}${wrong.stdout}${await cluster.log("r1")}`.includes(SECRET),
      "a secret is never shown",
    );

    // A replica with another secret gets no connection.
    assertEquals(await cluster.stop("r2"), "ended with exit code 0");
    const own = await Deno.readTextFile(cluster.config);
    await Deno.copyFile(wrongConfig, cluster.config);
    await cluster.start("r2");
    await expectLogged(
      cluster,
      "r2",
      /warn no link peer=r1 .*unauthorized: the proof of the cluster's secret is wrong/,
    );
    await expectLogged(cluster, "r1", /warn hello refused code=unauthorized/);
    await Deno.writeTextFile(cluster.config, own);
    assertEquals((await cluster.client("put", "1", "alone", "ALL", "--coordinator", "r1")).code, 5);
    assertEquals((await cluster.client("get", "1", "ONE", "--coordinator", "r1")).stdout, "for friends\n");
  },
);

clusterTest(
  "A replica of another cluster is refused, and both sides log the reason",
  { inProcess: true, replicas: 2 },
  async (cluster) => {
    await cluster.stop("r2");
    const other = await editedConfig(cluster, { 'cluster = "test"': 'cluster = "other"' });
    const own = await Deno.readTextFile(cluster.config);
    await Deno.copyFile(other, cluster.config);
    // The start already fails, because the data directory belongs to the first cluster.
    const directory = await assertRejects(() => cluster.start("r2"), StartError);
    assertMatch(directory.message, /belongs to replica r2 of cluster test, not to r2 of other/);
    await Deno.remove(cluster.dataDirectory("r2"), { recursive: true });
    await cluster.start("r2");
    await expectLogged(
      cluster,
      "r2",
      /warn no link peer=r1 .*wrong_cluster: replica r2 belongs to cluster .*other.*, not to cluster .*test/,
    );
    await Deno.writeTextFile(cluster.config, own);
    await expectLogged(cluster, "r1", /warn no link peer=r2 .*wrong_cluster/);
    const client = await cluster.client("--coordinator", "r2", "get", "1");
    assertEquals(client.code, 8, client.stderr);
    assertMatch(
      client.stderr,
      /^wrong_cluster: .* belongs to cluster "other", but the configuration says "test"/,
    );
  },
);

clusterTest(
  "An edited keyspace takes effect when all replicas have the edit, and the log names the field",
  {
    inProcess: true,
    replicas: 2,
    settings: PATIENT,
  },
  async (cluster) => {
    // Until a new replica has stored that it has joined, it takes its file as it is; see the next test.
    await eventually(async () => !isUnjoined(await readStored(siteAt(cluster.dataDirectory("r2")))), {
      withinMs: 20_000,
      what: "r2 has joined",
    });
    await cluster.stop("r2");
    await Deno.copyFile(
      await editedConfig(cluster, { "replication = 2": "replication = 1" }),
      cluster.config,
    );
    await cluster.start("r2");
    const warning =
      /the cluster file of r2 was edited \(keyspace\.main\.replication\), which takes effect when all/;
    await expectLogged(cluster, "r2", warning);
    await cluster.waitUp();
    assertMatch((await cluster.client("status")).stdout, warning);
    const put = async (key: string): Promise<string[]> =>
      JSON.parse((await cluster.client("--json", "put", key, "value", "ALL")).stdout).acked;
    assertEquals(await put("1"), ["r1", "r2"]);
    await cluster.stop("r1");
    await cluster.start("r1");
    await eventually(async () => {
      const { number, step } = JSON.parse((await cluster.client("--json", "config")).stdout);
      return number > 0 && step === undefined && (await put("2")).length === 1;
    }, { withinMs: 20_000, what: "the edit is in effect" });
    assertEquals((await cluster.client("get", "1")).stdout, "value\n");
  },
);

clusterTest(
  "New replicas with different definitions of a keyspace reject each other, and the log names the field",
  { inProcess: true, replicas: 2, settings: PATIENT },
  async (cluster) => {
    await cluster.stop("r2");
    await Deno.remove(cluster.dataDirectory("r2"), { recursive: true });
    const own = await Deno.readTextFile(cluster.config);
    await Deno.copyFile(
      await editedConfig(cluster, { "replication = 2": "replication = 1" }),
      cluster.config,
    );
    await cluster.start("r2");
    const field =
      /wrong_cluster.*the configurations differ in \W+keyspace\.main\W+ here \W+keys=.* replication=[12]\W.* replication=[12]\W/;
    await expectLogged(cluster, "r1", field);
    await expectLogged(cluster, "r2", field);
    await Deno.writeTextFile(cluster.config, own);
    assertEquals((await cluster.client("put", "1", "value", "ALL", "--coordinator", "r1")).code, 5);
    // `status` and `wait` report the reason too.
    const sides =
      / replication=2" on r1, ".* replication=1" on r2: these replicas reject each other; use the same cluster file on all/;
    assertMatch((await cluster.client("status")).stdout, sides);
    assertMatch((await cluster.answeredWait("up", "--timeout", "300ms")).stderr, sides);
    // With the same file, the replicas connect.
    assertEquals(await cluster.stop("r2"), "ended with exit code 0");
    await cluster.start("r2");
    await cluster.waitUp();
    assertEquals((await cluster.client("put", "1", "value", "ALL")).code, 0);
  },
);
