/** The verdict on real replicas, in `status` and in the metrics, and the files for Prometheus. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { manualPage } from "../../../src/manual/manual.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest, runCommand } from "../../harness/processes.ts";
import { PATIENT_PEERS } from "../../harness/cluster_file.ts";

const ALERTS = new URL("../../../src/manual/files/alerts.yml", import.meta.url);

const OPTIONS = { inProcess: true, replicas: 3, http: true, top: { faults: true }, settings: PATIENT_PEERS };

clusterTest(
  "health: status --check and the metrics agree on a cut and on a slow peer",
  OPTIONS,
  async (cluster) => {
    const metricsOf = async (index: number): Promise<string> => {
      const { host, httpPort } = cluster.places[index]!;
      return await (await fetch(`http://${host}:${httpPort}/metrics`)).text();
    };
    const until = (text: string, code: number) =>
      eventually(async () => {
        const checked = await cluster.client("status", "--check");
        return checked.code === code && checked.stdout.includes(text) && checked.stdout;
      }, { withinMs: 40_000, what: `status says ${text}` });
    await until("healthy: 3 of 3", 0);
    const rules = await Deno.readTextFile(ALERTS);
    const metrics = await metricsOf(0);
    // This cluster has no certificates.
    for (const [name] of rules.matchAll(/\bquartet_(?!certificate_)\w+/g)) {
      assert(metrics.includes(`\n${name}`), name);
    }
    assertMatch(metrics, /^quartet_sync_duration_seconds_count [1-9]/m);

    await cluster.client("fault", "isolate", "r3");
    await until(
      "; 1 problem\nr3 is cut off from r1 and r2 by an injected fault",
      5,
    );
    assertMatch(
      await until("requests at the default level fail in main", 5),
      /^failing: some requests fail through .*r3/m,
    );
    assertEquals((await cluster.client("status")).code, 0);
    assertStringIncludes(await metricsOf(0), "\nquartet_health 1\n");
    assertStringIncludes(await metricsOf(2), "\nquartet_health 2\n");
    assertStringIncludes(await metricsOf(2), 'quartet_level_unserved{keyspace="main",level="QUORUM"} 1');

    await cluster.client("fault", "heal");
    await cluster.client("fault", "delay", "r2", "150ms");
    await until("requests are slower", 5);
  },
);

Deno.test(
  unless(await whyNoProgram("promtool"), "health: promtool accepts the manual's job and the alert rules"),
  async () => {
    const [, job] = manualPage("monitoring")!.match(/^```yaml\n([^]*?)^```$/m)!;
    const directory = await Deno.makeTempDir();
    try {
      const config = join(directory, "prometheus.yml");
      await Deno.writeTextFile(config, job!);
      await Deno.copyFile(ALERTS, join(directory, "alerts.yml"));
      // promtool checks only that these files exist.
      for (const name of ["quartet.pem", "quartet.token"]) {
        await Deno.writeTextFile(join(directory, name), "");
      }
      const { code, stdout, stderr } = await runCommand("promtool", ["check", "config", config]);
      assertEquals(code, 0, stdout + stderr);
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  },
);
