/**
 * Runs `client workload` on real replicas under random faults, and checks its history with `client check`.
 * @module
 */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { runFaults, SEED } from "../../harness/fault_run.ts";
import { runQuartet, withLogs } from "../../harness/processes.ts";
import { RealCluster } from "../../../src/testing/real_cluster.ts";
import {
  historyLines,
  historyText,
  untilMoreWritten,
  untilWritten,
  WorkloadProcess,
} from "../../harness/workload_process.ts";

type Lines = Awaited<ReturnType<typeof historyLines>>;

Deno.test("No acknowledged write is lost under kills and partitions, and all copies become equal", async () => {
  await using cluster = await RealCluster.start();
  await withLogs(cluster, async () => {
    const history = join(cluster.directory, "history.ndjson");
    const levels = ["--write-level", "TWO", "--read-level", "THREE", "--keys", "32", "--seed", String(SEED)];
    await using workload = new WorkloadProcess(cluster.config, history, ...levels);
    await runFaults(cluster, {
      loops: [["kill", "pause", "kill_two", "kill"], ["partition", "isolate", "one_way", "delay", "drop"]],
      served: () => untilMoreWritten(history, 50),
    });
    await workload.assertJudged("quorum");

    const lines = await historyLines(history);
    // Judges excuse the writes on a lost disk, and no fault here loses one.
    assertEquals(lines.filter(({ type }) => type === "disk_loss"), [], "a replica lost its directory");
    // The judge must find a violation if a written key is missing on all replicas, or if a get returns an old
    // value.
    await assertViolated(
      withoutFinalsOfOneKey(lines),
      /, but that write was lost: in the end r\d holds nothing/,
    );
    await assertViolated(withStaleGet(lines), /, after a client of r\d had already (put|deleted)/);
  });
});

Deno.test("H19: a strong keyspace is linearizable while its leader is killed, stopped and cut off, and messages are lost", async () => {
  await using cluster = await RealCluster.start({
    replicas: 3,
    keyspace: { ledger: { mode: "strong", keys: "text" } },
  });
  await withLogs(cluster, async () => {
    const history = join(cluster.directory, "history.ndjson");
    await using workload = new WorkloadProcess(
      cluster.config,
      history,
      "--keys",
      "8",
      "--seed",
      String(SEED),
    );
    await runFaults(cluster, {
      loops: [["kill", "sigstop", "isolate", "drop", "kill"]],
      served: () => untilMoreWritten(history, 50),
    });
    await workload.assertJudged("linearizable");
    assertStringIncludes(await Deno.readTextFile(history), '"compare_and_set"');
  });
});

Deno.test("After a partition, reads at ONE violate a history that claims overlapping quorums", async () => {
  await using cluster = await RealCluster.start();
  await withLogs(cluster, async () => {
    const history = join(cluster.directory, "history.ndjson");
    const levels = ["--write-level", "ONE", "--read-level", "ONE", "--keys", "4"];
    await using workload = new WorkloadProcess(cluster.config, history, ...levels);
    await untilWritten(history, 50);
    await cluster.partition(["r1", "r2"], ["r3", "r4"]);
    await untilWritten(history, 500);
    await cluster.heal();
    await workload.assertJudged("quorum");
    const told = (await historyLines(history)).map((line) =>
      line["required"] === 1 ? { ...line, required: line["op"] === "get" ? 3 : 2 } : line
    );
    await assertViolated(told, /, after a client of r\d had already (put|deleted)/);
  });
});

async function assertViolated(lines: Lines, sentence: RegExp): Promise<void> {
  const { code, stdout, stderr } = await runQuartet(
    ["client", "check", "-", "--model", "quorum"],
    historyText(lines),
  );
  assertEquals(code, 1, stdout + stderr);
  assertMatch(stdout.split("\n")[0]!, sentence);
}

/**
 * Removes the final states of one key from a history. The key has a value in the end, and no delete with an
 * unknown outcome.
 */
function withoutFinalsOfOneKey(lines: Lines): Lines {
  const begun = new Map<unknown, Lines[number]>();
  const doubtful = new Set(lines.flatMap((line) => {
    if (line["type"] === "invoke") begun.set(line["client"], line);
    const invocation = begun.get(line["client"]);
    return line["type"] === "info" && invocation?.["op"] === "delete" ? [invocation["key"]] : [];
  }));
  const put = lines.find(({ type, key, value }) =>
    type === "final" && typeof value === "string" && !doubtful.has(key)
  );
  assert(put, "every key was or may have been deleted");
  const { key } = put;
  return lines.filter((line) => line["type"] !== "final" || line["key"] !== key);
}

/** Changes the last successful get of a key, so that it returns the first acknowledged value. */
function withStaleGet(lines: Lines): Lines {
  const { key, value, version } = acknowledgedPuts(lines)[0]!;
  const begun = new Map<unknown, Lines[number]>();
  let last = -1;
  for (const [index, line] of lines.entries()) {
    if (line["type"] === "invoke") begun.set(line["client"], line);
    const invocation = begun.get(line["client"]);
    const isGet = line["type"] === "ok" && invocation?.["op"] === "get" && invocation["key"] === key;
    if (isGet && "version" in line) last = index;
  }
  return lines.map((line, index) => index === last ? { ...line, value, version } : line);
}

/** The acknowledged puts, in the order in which they ended. */
function acknowledgedPuts(lines: Lines): { key: unknown; value: unknown; version: unknown }[] {
  const begun = new Map<unknown, Lines[number]>();
  return lines.flatMap((line) => {
    if (line["type"] === "invoke") begun.set(line["client"], line);
    const invocation = begun.get(line["client"]);
    if (line["type"] !== "ok" || invocation?.["op"] !== "put") return [];
    return [{ key: invocation["key"], value: invocation["value"], version: line["version"] }];
  });
}
