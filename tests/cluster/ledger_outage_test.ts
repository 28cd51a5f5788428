/** Tests of strong keyspaces whose replica is wiped, as the client sees it. @module */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { clusterTest } from "../harness/processes.ts";

const OPTIONS = {
  replicas: 3,
  keyspaces: { main: { keys: "byte" }, ledger: { keys: "text", mode: "strong" } },
};

clusterTest(
  "wait up waits until a wiped replica has its vote in a strong keyspace again",
  // The request timeout is long. Why: the last get may have to wait for an election on a busy machine.
  { ...OPTIONS, settings: { request_timeout_ms: 10_000 } },
  async (cluster) => {
    assertEquals((await cluster.client("--keyspace", "ledger", "put", "a", "1")).code, 0);
    assertEquals((await cluster.client("transfer-leader", "--to", "r1")).code, 0);
    await cluster.kill9("r3");
    await Deno.remove(cluster.dataDirectory("r3"), { recursive: true });
    // Without r2, there is no majority that can give r3 a vote.
    await cluster.pause("r2");
    await cluster.start("r3");
    const early = await cluster.answeredWait("up", "--replica", "r3", "--timeout", "1s");
    assertEquals(early.code, 6);
    assertStringIncludes(early.stderr, "r3 has no vote in ledger yet");
    cluster.resume("r2");
    assertEquals((await cluster.client("wait", "up")).code, 0);
    await cluster.kill9("r2");
    assertEquals((await cluster.client("--keyspace", "ledger", "get", "a")).stdout, "1\n");
  },
);
