/**
 * Tests of a second process with the id r1, with its own data directory or a copy of the first one.
 * @module
 */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { quartetCommand } from "../../../src/testing/quartet_command.ts";
import { copyDirectory } from "../../harness/damage.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { binaryUnderTest, clusterTest, runQuartet } from "../../harness/processes.ts";

clusterTest(
  "A second replica with the same id refuses all requests with the reason, and the cluster continues",
  {
    replicas: 3,
  },
  async (cluster) => {
    const { host, port } = cluster.places[0]!;
    const [first, second] = [`${host}:${port}`, `${host}:${port + 90}`];
    const config = join(cluster.directory, "second.toml");
    await Deno.writeTextFile(config, (await Deno.readTextFile(cluster.config)).replace(first, second));
    assertEquals((await cluster.client("put", "1", "before", "ALL")).code, 0);
    for (const isCopy of [false, true]) {
      const data = join(cluster.directory, isCopy ? "copy" : "own");
      if (isCopy) {
        await cluster.stop("r1");
        await copyDirectory(cluster.dataDirectory("r1"), data);
        await cluster.startAll();
      }
      const flags = ["replica", "--config", config, "--id", "r1", "--data", data, "--log", `${data}.log`];
      const [command, args] = quartetCommand(binaryUnderTest(), flags);
      const child = new Deno.Command(command, { args, stdout: "piped", stderr: "null" }).spawn();
      try {
        const log = (): string => {
          try {
            return Deno.readTextFileSync(`${data}.log`);
          } catch {
            return "";
          }
        };
        await eventually(() => log().includes("warning=rejected"), {
          what: "the second r1 is rejected",
          withinMs: 20_000,
        });
        const why = `uses the one at ${first} and rejects the one at ${second}`;
        assertStringIncludes(log(), why);
        assertEquals(log().includes("the data directory of one is a copy"), isCopy);

        const put = await runQuartet([
          "client",
          "--config",
          config,
          "--coordinator",
          "r1",
          "put",
          "1",
          "lost",
        ]);
        assertEquals(put.code, 5, put.stderr);
        assertMatch(put.stderr, /^unavailable: this replica accepts no requests: two replicas run as r1/);
        assertStringIncludes(put.stderr.replaceAll(/\s+/g, " "), why);
        const status = await runQuartet(["client", "--config", config, "status"]);
        assertStringIncludes(status.stdout.replaceAll(/\s+/g, " "), why);
        assertMatch(status.stdout, /^r1 .* rejected/m);

        for (const coordinator of ["r1", "r2", "r3"]) {
          const written = await cluster.client("--coordinator", coordinator, "put", "1", coordinator, "ALL");
          assertEquals(written.code, 0, written.stderr);
        }
      } finally {
        child.kill("SIGTERM");
        const { stdout } = await child.output();
        assert(!new TextDecoder().decode(stdout).includes("ready"));
      }
    }
  },
);
