/** Tests of SIGHUP, which reopens the log file. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { unless } from "../harness/abilities.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { LocalCluster } from "../harness/processes.ts";

Deno.test({
  ...unless(
    Deno.build.os === "windows" ? "Windows has no such signal" : undefined,
    "After SIGHUP, a replica continues in a new log file",
  ),
  fn: async () => {
    await using cluster = await LocalCluster.start({ replicas: 1 });
    const path = `${cluster.directory}/data/r1.log`;
    await Deno.rename(path, `${path}.1`);
    Deno.kill(cluster.pid("r1"), "SIGHUP");
    await eventually(async () => (await cluster.log("r1")).includes("reopened the log file"), {
      withinMs: 20_000,
      what: "the log is written to a new file",
    });
    assert(cluster.isRunning("r1"));
    assertEquals(await cluster.stop("r1"), "ended with exit code 0");
    assertStringIncludes(await cluster.log("r1"), "stopped");
  },
});
