/** The last release beside a cluster whose data format it cannot read. @module */
import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { FORMAT } from "../../../src/protocol/format.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { requiredInCi, unless } from "../../harness/abilities.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { Installation, LAST_RELEASE, whyNoRelease } from "../../harness/last_release.ts";
import { WHY_NO_NEW_FORMAT } from "../../harness/next_format.ts";
import { LocalCluster, withLogs } from "../../harness/processes.ts";

const KEYSPACES = { ledger: { keys: "text", mode: "strong" } };

const REFUSED = "The last release cannot take part in a new cluster of this one";

Deno.test(
  WHY_NO_NEW_FORMAT === undefined
    ? requiredInCi(await whyNoRelease(LAST_RELEASE), REFUSED)
    : unless(WHY_NO_NEW_FORMAT, REFUSED),
  async () => {
    await using installation = await Installation.make(LAST_RELEASE);
    await installation.install("present");
    await using cluster = await LocalCluster.create({
      replicas: 3,
      keyspaces: KEYSPACES,
      launcher: installation.launcher,
    });
    await withLogs(cluster, async () => {
      await cluster.startAll();
      using client = new ClusterClient(cluster, 10_000);
      for (const id of cluster.ids) assertEquals((await client.status(id)).format, FORMAT);
      await cluster.stop("r3");
      await installation.assertRefuses(cluster, "r3");
      await Deno.remove(join(cluster.dataDirectory("r3"), "configuration.json"));
      await installation.assertRefuses(cluster, "r3");
      // An empty directory learns nothing from a cluster that has never changed, so only its peers can refuse it.
      await Deno.remove(cluster.dataDirectory("r3"), { recursive: true });
      await installation.install("last");
      await cluster.start("r3");
      await eventually(async () => (await cluster.log("r3")).includes(`the cluster has format ${FORMAT}`), {
        withinMs: 20_000,
        what: "r3 logs why it is refused",
      });
      assertEquals((await client.status("r1")).peers.map(({ alive }) => alive), [true, false]);
      await cluster.stop("r3");
      assertEquals((await cluster.client("setting", "hints_per_second", "77")).code, 0);
      await Deno.remove(cluster.dataDirectory("r3"), { recursive: true });
      await installation.assertRefuses(cluster, "r3");
    });
  },
);
