/** Tests of replicas with a lost or damaged data directory. @module */
import { assert, assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { StartError } from "../../../src/cli/local/replica_process.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { flipBit, newestLog } from "../../harness/damage.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest, type LocalCluster } from "../../harness/processes.ts";
import { PATIENT_PEERS } from "../../harness/cluster_file.ts";

const VALUES = Object.fromEntries(Array.from({ length: 256 }, (_, key) => [String(key), `value ${key}`]));

async function putAll(client: ClusterClient, coordinator: string, level: "ALL" | "THREE"): Promise<void> {
  await Promise.all(
    Object.entries(VALUES).map(([key, value]) =>
      client.expect(coordinator, { op: "put", key, value, level })
    ),
  );
}

/** Waits until a replica has been filled, and checks that it has the same data as the others. */
async function expectFilled(cluster: LocalCluster, client: ClusterClient, id: string): Promise<void> {
  await cluster.waitUp();
  assertEquals(await client.values(id), VALUES);
  const { code, stderr } = await cluster.client("wait", "converged", "--timeout", "10s");
  assertEquals(code, 0, stderr);
  assert((await client.status(id)).counters.keys_filled! >= 256);
}

clusterTest("H7: a replica that lost its directory counts towards no level until it is filled", {
  // Hints and anti-entropy are off. Why: the wiped replica must get all data by filling.
  keyspace: { hinted_handoff: false, read_repair: "off", anti_entropy: false },
  settings: PATIENT_PEERS,
}, async (cluster) => {
  using client = new ClusterClient(cluster);
  const { epoch } = await client.status("r3");
  await putAll(client, "r1", "ALL");
  await cluster.kill9("r3");
  await client.expect("r1", { op: "put", key: 0, value: VALUES["0"]!, level: "THREE" });
  await Deno.remove(cluster.dataDirectory("r3"), { recursive: true });
  // The filling cannot finish while r4 is paused, because r3 needs the keys of every other replica.
  await cluster.pause("r4");
  await cluster.start("r3");
  const status = await client.status("r3");
  assertEquals([status.recovering, status.ready], [true, true]);
  assert(status.epoch !== epoch, "a new directory is a new epoch");
  await cluster.kill9("r2");
  await eventually(async () => {
    const { peers } = await client.status("r1");
    return peers.every(({ id, alive, recovering }) => id === "r3" ? alive && recovering : !alive);
  }, { withinMs: 10_000, what: "r1 sees r3 alone, as recovering" });

  // Two replicas are live, but r3 does not count towards the level.
  const refused = await cluster.client("get", "5", "TWO");
  assertEquals(refused.code, 5, refused.stderr);
  assertStringIncludes(refused.stderr, "TWO needs 2 of the");
  assertEquals((await cluster.client("put", "5", "lost", "TWO", "--coordinator", "r3")).code, 5);
  assertStringIncludes((await cluster.client("status")).stdout, "recovering");
  // Why: on a busy machine, the timeout may pass before the replicas have answered.
  const missing = await eventually(async () => {
    const result = await cluster.client("wait", "up", "--timeout", "300ms", "--replica", "r1,r3");
    assertStringIncludes(result.stderr, "r3 is recovering");
    return result;
  }, { withinMs: 10_000, what: "wait names the replica that is recovering" });
  assertEquals(missing.code, 6);

  cluster.resume("r4");
  await cluster.start("r2");
  await expectFilled(cluster, client, "r3");
  assert(!(await client.status("r3")).recovering);
  await Promise.all([cluster.kill9("r1"), cluster.kill9("r2")]);
  await eventually(async () => (await cluster.client("get", "5", "TWO", "--coordinator", "r3")).code === 0, {
    withinMs: 10_000,
    what: "r3 counts towards levels again",
  });
});

clusterTest(
  "A replica with damaged data names the file and the offset, and --rebuild refills it from the others",
  { settings: PATIENT_PEERS },
  async (cluster) => {
    using client = new ClusterClient(cluster);
    await putAll(client, "r2", "ALL");
    const { epoch } = await client.status("r2");
    await cluster.kill9("r2");
    const directory = cluster.dataDirectory("r2");
    const log = await newestLog(directory);
    await flipBit(log.path, log.frames[1]!.offset + 30);

    const failure = await assertRejects(() => cluster.start("r2"), StartError);
    assertStringIncludes(failure.message, "r2 ended with exit code 9");
    assertStringIncludes(failure.message, `${log.path} is damaged at byte ${log.frames[1]!.offset}`);
    assertStringIncludes(failure.message, "start with --rebuild to refill it from the other replicas");
    // The first start changed nothing, so the second one fails in the same way.
    await assertRejects(() => cluster.start("r2"), StartError, "exit code 9");

    await cluster.start("r2", "--rebuild");
    await expectFilled(cluster, client, "r2");
    assert((await client.status("r2")).epoch !== epoch);
    const aside = [...Deno.readDirSync(join(directory, ".."))].filter(({ name }) => name.startsWith("r2."));
    assertMatch(aside.map(({ name }) => name).join(" "), /r2\.\d{4}-\d\d-\d\dT/);
    assertMatch(await cluster.log("r2"), /warn data directory set aside from=\S+ to=\S+/);
  },
);
