/** The recent changes that a clean stop saves, on a real disk. @module */
import { assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { HISTORY_FILE } from "../../../src/storage/identity.ts";
import { clusterTest, runQuartet } from "../../harness/processes.ts";

const OPTIONS = {
  replicas: 1,
  http: true,
  keyspaces: { main: { keys: "text", mode: "strong", replication: 1 } },
};

clusterTest(
  "A cursor outlasts a stop, starts that fail at a taken port, and a setting",
  OPTIONS,
  async (cluster) => {
    await cluster.expectExit("put a 1");
    const { stderr } = await cluster.expectExit("watch --after 0 --limit 1");
    const cursor = /continue with --after (\S+)/.exec(stderr)![1];
    await cluster.expectExit("delete a");
    // The state reaches the disk within a second. Until then the log alone would deliver the delete.
    await cluster.expectExit("watch --for 1500ms");
    await cluster.stop("r1");
    const data = join(cluster.directory, "data/r1");
    assertStringIncludes(Deno.readTextFileSync(join(data, HISTORY_FILE)), "quartet changes 1 ");
    const verified = await runQuartet(["replica", "verify", "--data", data]);
    assertEquals([verified.code, verified.stdout.includes("crash")], [0, false]);
    const { host: hostname, port, httpPort } = cluster.places[0]!;
    for (const taken of [port, httpPort!]) {
      using _ = Deno.listen({ hostname, port: taken });
      await assertRejects(() => cluster.start("r1"));
    }
    await cluster.start("r1");
    await assertRejects(() => Deno.stat(join(data, HISTORY_FILE)), Deno.errors.NotFound);
    await cluster.expectExit("setting value_bytes_max 100000");
    assertMatch(
      (await cluster.expectExit(`watch --after ${cursor} --limit 1 --for 20s`)).stdout,
      /^.*\tdelete\ta\n$/,
    );
  },
);
