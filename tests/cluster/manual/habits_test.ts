/** Follows the advice for commands that users know from other stores. @module */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { clusterTest, type CommandResult, runQuartetProcess } from "../../harness/processes.ts";

const OPTIONS = {
  replicas: 1,
  keyspaces: {
    main: { keys: "byte", partitioner: "all", replication: 1 },
    items: { keys: "text", partitioner: "all", replication: 1 },
  },
} as const;

clusterTest(
  "Each attempt to empty a keyspace gets the same advice, which empties only that keyspace",
  OPTIONS,
  async (cluster) => {
    const piped = (input: string, line: string): Promise<CommandResult> =>
      runQuartetProcess(["client", "--config", cluster.config, ...line.split(" ")], input);
    const refusal = await cluster.client("keyspace", "drop", "main", "--purge", "--yes");
    assertEquals(refusal.code, 2);
    assertStringIncludes(refusal.stderr, "main is the default keyspace");
    const [advice] = /delete --all .*/.exec(refusal.stderr)!;
    for (
      const line of [
        "delete --prefix * --keyspace items",
        "import - --format csv --replace",
      ]
    ) {
      assertStringIncludes((await piped("key,value\n", line)).stderr, advice);
    }
    assertStringIncludes((await cluster.client("delete", "--prefix", "")).stderr, "help troubleshooting");
    const page = await Deno.readTextFile(new URL("../../../src/manual/troubleshooting.md", import.meta.url));
    assertStringIncludes(page, advice);
    await cluster.clientWithInput("put 7 a\nuse items\nput ann a\n");
    for (const keyspace of ["main", "items"]) {
      assertEquals((await cluster.client("count", "--keyspace", keyspace)).stdout, "1\n");
      await cluster.expectExit(`${advice.replace("NAME", keyspace)} --yes`, 0);
      assertEquals((await cluster.client("count", "--keyspace", keyspace)).stdout, "0\n");
    }
  },
);

clusterTest("A watch of a pattern runs, and warns", OPTIONS, async (cluster) => {
  const { code, stderr } = await cluster.client("watch", "job:*", "--for", "100ms", "--keyspace", "items");
  assertEquals(code, 0);
  assertStringIncludes(stderr, "use watch job:\n");
});
