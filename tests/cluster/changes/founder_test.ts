/** A cluster that grows from one replica, whose cluster file lists no other member. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { dirname, join } from "@std/path";
import { LocalCluster, runQuartetProcess } from "../../harness/processes.ts";
import { removeReplicas } from "../../harness/cluster_file.ts";

/** Adds the table that a refusal names to the cluster file. */
async function obey(refusal: string, { config }: LocalCluster): Promise<void> {
  const lines = refusal.split("[[replica]] table with the lines ")[1]!.match(/\w+ = "[^"]+"/g)!;
  const text = await Deno.readTextFile(config);
  await Deno.writeTextFile(config, `${text.trimEnd()}\n\n[[replica]]\n${lines.join("\n")}\n`);
}

function create(): Promise<LocalCluster> {
  const keyspaces = { main: { keys: "text" }, ledger: { keys: "text", mode: "strong" } };
  return LocalCluster.create({ replicas: 2, keyspaces, http: true });
}

function addLine({ places }: LocalCluster): string {
  const { host, port, httpPort } = places[1]!;
  return `member add r2 ${host}:${port} --http ${host}:${httpPort} --yes`;
}

Deno.test("A founder grows and starts only with a file that lists another member, and survives a lost disk", async () => {
  await using cluster = await create();
  await removeReplicas(cluster.config, "r2");
  await cluster.start("r1");
  const { host, httpPort } = cluster.places[0]!;
  const url = `http://${host}:${httpPort}/v1/keyspaces/ledger/keys/a`;
  const first = await fetch(url, { method: "PUT", body: "1", headers: { "content-type": "text/plain" } });
  assert(
    first.ok,
    `a strong keyspace serves as soon as the replica is ready: ${await first.text()}`,
  );
  await cluster.expectExit("keyspace drop ledger --purge --yes");
  await obey((await cluster.expectExit(addLine(cluster), 2)).stderr, cluster);
  await Promise.all([cluster.expectExit(addLine(cluster)), cluster.start("r2")]);
  await cluster.expectExit("setting main.replication 2");
  await cluster.expectExit("put a 1 ALL");
  const agreed = (await cluster.expectExit("config")).stdout;

  await cluster.stop("r1");
  await removeReplicas(cluster.config, "r2");
  const start = ["replica", "--config", cluster.config, "--id", "r1", "--data", cluster.dataDirectory("r1")];
  for (const flags of [[], ["--restore"], ["--rebuild", "--accept-loss", "main"]]) {
    const { code, stderr } = await runQuartetProcess([...start, ...flags]);
    assertEquals(code, 64, stderr);
    assertStringIncludes(stderr, "the cluster file of r1 lists only r1");
  }
  const check = await runQuartetProcess([...start, "--check"]);
  assertEquals(check.code, 64, check.stdout);
  await obey(check.stdout, cluster);
  await cluster.start("r1");
  await cluster.waitUp();
  assertEquals(
    (await cluster.expectExit("config")).stdout,
    agreed,
    "the edit changes nothing in the cluster",
  );
  await cluster.stop("r1");
  await cluster.start("r1", "--rebuild");
  await cluster.waitUp();
  assertEquals((await cluster.expectExit("--coordinator r1 get a QUORUM")).stdout, "1\n");
});

Deno.test("A local cluster of one grows by the advice of its refusals, and --local then runs the new member", async () => {
  await using cluster = await create();
  await removeReplicas(cluster.config, "r2");
  const data = dirname(cluster.dataDirectory("r1"));
  const local = (word: string): ReturnType<typeof runQuartetProcess> =>
    runQuartetProcess(["replica", "--local", word, "--config", cluster.config, "--data", data]);
  try {
    assertEquals((await local("start")).code, 0);
    const { stderr } = await cluster.expectExit(addLine(cluster), 2);
    assertStringIncludes(stderr, `of r2 in ${join(data, "r2")}`);
    await obey(stderr, cluster);
    await Promise.all([cluster.expectExit(addLine(cluster)), cluster.start("r2")]);
    await cluster.expectExit("setting main.replication 2");
    await cluster.expectExit("put a 1 ALL");
    await cluster.stop("r2");
    await local("stop");

    // A local cluster that has grown without the table.
    await removeReplicas(cluster.config, "r2");
    const refused = await local("start");
    assertStringIncludes(refused.stderr, "hand each member and its data to --local");
    await obey(refused.stderr, cluster);
    assertEquals((await local("start")).code, 0);
    await cluster.waitUp();
    assertEquals((await cluster.expectExit("--coordinator r2 get a ALL")).stdout, "1\n");
  } finally {
    await local("stop");
  }
});

Deno.test("An unchanged cluster of one that restarts with a second member in its file asks for apply, and then grows", async () => {
  await using cluster = await create();
  const whole = await Deno.readTextFile(cluster.config);
  await removeReplicas(cluster.config, "r2");
  await cluster.start("r1");
  await cluster.expectExit("put a 1");
  await cluster.stop("r1");
  await Deno.writeTextFile(cluster.config, whole);
  await Promise.all([cluster.start("r1"), cluster.start("r2")]);
  assertStringIncludes(await cluster.log("r1"), "takes effect when you run quartet client apply");
  await cluster.expectExit("--timeout 60s apply --yes");
  await cluster.waitUp();
  assertEquals((await cluster.expectExit("--coordinator r2 get a")).stdout, "1\n");
});
