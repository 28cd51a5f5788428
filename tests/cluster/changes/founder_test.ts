/** A cluster that grows from one replica, whose cluster file lists no other member. @module */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { removeReplicas } from "../../../src/testing/cluster_toml.ts";
import { LocalCluster } from "../../harness/processes.ts";

const WARNING = "the cluster file lists only r1";

Deno.test("A founder warns at each start until its file lists the new member, and then survives a lost disk", async () => {
  const keyspaces = { main: { keys: "text" } };
  await using cluster = await LocalCluster.create({ replicas: 2, keyspaces, http: true });
  const warningCount = async (id: string): Promise<number> =>
    (await cluster.log(id)).split(WARNING).length - 1;
  const restartFounder = async (...flags: string[]): Promise<void> => {
    await cluster.stop("r1");
    await cluster.start("r1", ...flags);
    await cluster.waitUp();
  };
  await removeReplicas(cluster.config, "r2");
  await cluster.start("r1");
  const { host, port, httpPort } = cluster.places[1]!;
  const [{ stderr }] = await Promise.all([
    cluster.expectExit(`member add r2 ${host}:${port} --http ${host}:${httpPort} --yes`),
    cluster.start("r2"),
  ]);
  assertStringIncludes(stderr, "if the cluster file of r1 lists only r1");
  await cluster.expectExit("setting main.replication 2");
  await cluster.expectExit("put a 1 ALL");
  assertEquals(await warningCount("r1"), 0, "the file was right at the first start");
  await restartFounder();
  await restartFounder();
  assertEquals(await warningCount("r1"), 2);
  assertEquals(await warningCount("r2"), 0, "a replica that its file does not list begins no cluster");

  const agreed = (await cluster.expectExit("config")).stdout;
  const [table] = /\[\[replica\]\]\nid = "r2"\n(.+\n?)+/.exec(agreed)!;
  await Deno.writeTextFile(cluster.config, `\n${table}`, { append: true });
  await restartFounder();
  assertEquals(
    (await cluster.expectExit("config")).stdout,
    agreed,
    "the edit changes nothing in the cluster",
  );
  await restartFounder("--rebuild");
  assertEquals((await cluster.expectExit("--coordinator r1 get a QUORUM")).stdout, "1\n");
  assertEquals(await warningCount("r1"), 2);
});
