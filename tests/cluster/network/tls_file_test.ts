/** What the line `tls` of a cluster file does to a running cluster. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { generateSecret } from "../../../src/transport/secret_proof.ts";
import { clusterTest, runQuartet } from "../../harness/processes.ts";

const top = { secret: generateSecret() };

clusterTest(
  "--check fails a file that turns TLS off while a peer requires it",
  { inProcess: true, replicas: 2, top, settings: { tls: "required" } },
  async (cluster) => {
    await cluster.stop("r1");
    const check = (): ReturnType<typeof runQuartet> =>
      runQuartet(["replica", "--config", cluster.config, "--id", "r1", "--check"]);
    assertEquals((await check()).code, 0);
    Deno.writeTextFileSync(cluster.config, Deno.readTextFileSync(cluster.config).replace("required", "off"));
    const { code, stdout } = await check();
    assertMatch(stdout, /^FAIL +tls +the file turns TLS off, but it is required by r2/m);
    assertEquals(code, 64);
  },
);

clusterTest(
  "config writes the default of tls out for a cluster with a secret, and status sees no difference in it",
  { inProcess: true, replicas: 2, top },
  async (cluster) => {
    assertEquals((await cluster.client("setting", "hints_per_second", "7")).code, 0);
    const printed = (await cluster.client("config")).stdout;
    assertMatch(printed, /^tls = "off"$/m);
    Deno.writeTextFileSync(cluster.config, `secret = "${top.secret}"\n${printed}`);
    await cluster.stop("r1");
    await cluster.start("r1");
    const { stdout } = await cluster.client("status");
    assert(!stdout.includes("settings.tls"), stdout);
  },
);
