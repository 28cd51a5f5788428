/** Tests of strong keyspaces whose replicas are wiped and killed, as the client sees it. @module */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { eventually } from "../harness/eventually.ts";
import { clusterTest, runQuartet } from "../harness/processes.ts";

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

clusterTest(
  "A workload on a strong keyspace is linearizable while its leader dies",
  OPTIONS,
  async (cluster) => {
    const { leader } = JSON.parse((await cluster.client("--json", "transfer-leader")).stdout);
    const history = join(cluster.directory, "history.ndjson");
    const words = ["--keyspace", "ledger", "--seconds", "6", "--keys", "4", "--history", history];
    const running = cluster.client("workload", ...words);
    await eventually(async () => (await Deno.readTextFile(history)).split("\n").length > 200, {
      withinMs: 10_000,
      what: "the history has 200 lines",
    });
    await cluster.kill9(leader);
    await cluster.start(leader);
    const { code, stdout, stderr } = await running;
    assertEquals(code, 0, stderr);
    assertStringIncludes(stdout, "all copies are equal");
    assertStringIncludes(stderr, "--model linearizable\n");
    assertStringIncludes(await Deno.readTextFile(history), '"compare_and_set"');
    const judged = await runQuartet(["client", "check", history, "--model", "linearizable"]);
    assertEquals(judged.code, 0, judged.stdout + judged.stderr);
  },
);
