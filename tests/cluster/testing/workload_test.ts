/** Tests of `client workload` on real replicas, and of `client check` on its histories. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import {
  clusterTest,
  type CommandResult,
  type LocalCluster,
  runCommand,
  runQuartet,
} from "../../harness/processes.ts";
import {
  historyLines,
  historyText,
  spawnWorkload,
  untilWritten,
  WorkloadProcess,
} from "../../harness/workload_process.ts";
import { ECHO_MS } from "../../../src/base/interrupts.ts";

/** A value of an earlier workload. */
const EARLIER = "workload-0123abcd.1";

const RATE = ["--rate", "300"];

function workload(cluster: LocalCluster, history: string, ...flags: string[]): Promise<CommandResult> {
  return cluster.client("--json", "workload", "--history", history, ...flags);
}

clusterTest(
  "check accepts the history of a workload with a killed replica, and rejects it after an answer is changed",
  {},
  async (cluster) => {
    using client = new ClusterClient(cluster);
    // The history must contain this earlier write, or reads of it would be violations.
    await client.expect("r1", { op: "put", key: 1, value: EARLIER, level: "ALL" });
    const history = join(cluster.directory, "history.ndjson");
    const levels = ["--write-level", "TWO", "--read-level", "THREE", "--keys", "8"];
    await using running = new WorkloadProcess(cluster.config, history, ...RATE, "--seed", "7", ...levels);
    await untilWritten(history, 50);
    await cluster.kill9("r3");
    await untilWritten(history, 150);
    await cluster.start("r3");
    await untilWritten(history, 300);
    const { code, stdout, stderr } = await running.interrupt();
    assertEquals([code, stderr], [0, ""], stdout);
    const summary = JSON.parse(stdout);
    assertEquals([summary.ok, summary.final, summary.seed], [true, "equal", 7]);
    // One of the 300 operations in the history is the earlier write.
    assert(summary.done >= 299 && summary.done * 2 > summary.operations, stdout);

    const judged = await runQuartet(["client", "check", history]);
    assertEquals(judged.code, 0, judged.stdout + judged.stderr);
    assertMatch(judged.stdout, /^ok {2}\d+ operations on 8 keys.*4 replicas converged/);
    const lines = await historyLines(history);
    const faults = lines.filter(({ type }) => type === "fault");
    assert(faults.some(({ replicas }) => (replicas as string[]).includes("r3")), JSON.stringify(faults));
    assertEquals(lines.filter(({ type }) => type === "clocks").length, 1);
    assert(lines.some(({ type, value }) => type === "invoke" && value === EARLIER));

    // Change the last get of a client to a value that was never written.
    const changed = lines.findLastIndex(({ type, value }) => type === "ok" && typeof value === "string");
    lines[changed]!["value"] = "planted";
    const text = historyText(lines);
    const wrong = await runQuartet(["client", "check", "-"], text);
    assertEquals(wrong.code, 1, wrong.stdout + wrong.stderr);
    assertStringIncludes(wrong.stdout, "planted");
  },
);

clusterTest(
  "The history has the faults, and every run uses new text keys",
  { replicas: 3, keyspace: { keys: "text" }, top: { faults: true } },
  async (cluster) => {
    const history = join(cluster.directory, "history.ndjson");
    await using running = new WorkloadProcess(
      cluster.config,
      history,
      ...RATE,
      "--keys",
      "4",
      "--clients",
      "3",
    );
    await untilWritten(history, 20);
    assertEquals((await cluster.client("fault", "skew", "r2", "+5s", "--for", "10m")).code, 0);
    assertEquals((await cluster.client("fault", "delay", "r3", "5ms", "--for", "10m")).code, 0);
    // Counts from here. Why: the workload must have time to see both faults, however long the commands took.
    await untilWritten(history, (await Deno.readTextFile(history)).split('"type":"ok"').length + 450);
    assertEquals((await cluster.client("fault", "heal")).code, 0);
    const { code, stdout, stderr } = await running.interrupt();
    assertEquals([code, stderr], [0, ""], stdout);
    const { clock_spread_ms, final } = JSON.parse(stdout);
    assert(clock_spread_ms > 5000, stdout);
    assertEquals(final, "equal");
    const texts = (await historyLines(history)).filter(({ type }) => type === "fault").map(({ text }) =>
      text
    );
    assertEquals(texts.sort(), ["clock 5.0 s ahead", "each message 5 ms late"]);
    const judged = await runQuartet(["client", "check", history]);
    assertEquals(judged.code, 0, judged.stdout + judged.stderr);
  },
);

clusterTest(
  "A workload follows members that join and leave, also across a kill, and compares the copies on those that are left",
  { keyspace: { keys: "text", replication: 3, partitioner: "consistent-hash" }, top: { faults: true } },
  async (cluster) => {
    const change = async (...words: string[]): Promise<void> => {
      const { code, stderr } = await cluster.client("member", ...words, "--yes");
      assertEquals(code, 0, stderr);
    };
    await change("remove", "r4");
    await cluster.ended("r4");
    // A cluster file without r4.
    const config = join(cluster.directory, "client.toml");
    await Deno.writeTextFile(config, (await cluster.client("config")).stdout);
    const history = join(cluster.directory, "history.ndjson");
    await using running = new WorkloadProcess(config, history, ...RATE, "--keys", "8");
    await untilWritten(history, 50);
    const { host, port } = cluster.places.find(({ id }) => id === "r4")!;
    const starting = cluster.start("r4", "--rebuild");
    await change("add", "r4", `${host}:${port}`);
    await starting;
    await eventually(
      async () => (await Deno.readTextFile(history)).includes('"coordinator":"r4"'),
      { withinMs: 20_000, what: "the clients use r4" },
    );
    const through = await runQuartet(["client", "--config", config, "--coordinator", "r4", "put", "x", "1"]);
    assertEquals(through.code, 0, through.stderr);
    const script = await runQuartet(["client", "--config", config], "coordinator r4\nget x\n");
    assertEquals([script.code, script.stdout], [0, "1\n"], script.stderr);
    const { number } = JSON.parse((await cluster.client("--json", "config")).stdout);
    const removing = change("remove", "r1");
    await eventually(
      async () => JSON.parse((await cluster.client("--json", "config")).stdout).number > number,
      {
        withinMs: 20_000,
        what: "the removal has begun",
      },
    );
    await cluster.kill9("r2");
    await Promise.all([cluster.start("r2"), removing]);
    const faults = await runQuartet(["client", "--config", config, "fault", "skew", "r4", "+1s"]);
    assertEquals(faults.code, 0, faults.stderr);
    const unknown = await runQuartet(["client", "--config", config, "fault", "pause", "r1"]);
    assertStringIncludes(unknown.stderr, "known: r2,r3,r4");
    assertEquals((await runQuartet(["client", "--config", config, "fault", "heal"])).code, 0);
    await eventually(
      async () => (await Deno.readTextFile(history)).includes('"replicas":["r1"],"text":"left the cluster"'),
      { withinMs: 20_000, what: "the workload knows that r1 has left" },
    );
    const { code, stdout, stderr } = await running.interrupt();
    assertEquals([code, stderr, JSON.parse(stdout).final], [0, "", "equal"], stdout);
    const lines = await historyLines(history);
    const compared = new Set(lines.filter(({ type }) => type === "final").map(({ replica }) => replica));
    assertEquals([...compared].sort(), ["r2", "r3", "r4"]);
    const judged = await runQuartet(["client", "check", history]);
    assertEquals(judged.code, 0, judged.stdout + judged.stderr);
  },
);

clusterTest(
  "A workload reports all operations that check counts",
  { inProcess: true, replicas: 3 },
  async (cluster) => {
    assertEquals((await cluster.client("put", "0", EARLIER, "all")).code, 0);
    const history = join(cluster.directory, "history.ndjson");
    const words = ["--seconds", "1", "--keys", "4", "--clients", "2", "--history", history];
    const { code, stdout, stderr } = await cluster.client("workload", ...words);
    assertEquals(code, 0, stderr);
    const [, own] =
      /^ok {2}(\d+) operations by 2 clients, and 4 final reads and 1 earlier write, on 4 keys in [1-3]\./
        .exec(stdout) ?? [];
    assert(own !== undefined, stdout);
    assertEquals(
      stderr,
      `check all ${Number(own) + 5} operations: quartet client check ${history} --model quorum\n`,
    );
    const judged = await runQuartet(["client", "check", history]);
    assertMatch(judged.stdout, new RegExp(`^ok {2}${Number(own) + 5} operations on 4 keys by 4 clients`));
  },
);

clusterTest(
  "A workload keeps the values of others in byte keys, and uses its own keys again",
  { inProcess: true, replicas: 2 },
  async (cluster) => {
    const kept = { 0: "hello", 2: "20240101.5", 3: "" };
    for (const [key, value] of Object.entries(kept)) {
      assertEquals((await cluster.client("put", key, value)).code, 0);
    }
    const history = join(cluster.directory, "history.ndjson");
    for (const run of ["first", "second"]) {
      const { code, stdout } = await workload(cluster, history, "--seconds", "0.5", "--keys", "3");
      assertEquals(code, 0, stdout);
      const invoked = (await historyLines(history)).filter(({ type }) => type === "invoke");
      assertEquals([...new Set(invoked.map(({ key }) => String(key)))].sort(), ["1", "4", "5"], run);
    }
    const refused = await cluster.client("workload", "--history", history, "--keys", "256");
    assertEquals(refused.code, 2);
    assertStringIncludes(refused.stderr, "use --keys 253");
    assertEquals((await runQuartet(["client", "check", history])).code, 0, "the last history is kept");
    assertEquals((await workload(cluster, history, "--seconds", "0.5", "--keys", "253")).code, 0);
    for (const [key, value] of Object.entries(kept)) {
      assertEquals((await cluster.client("get", key)).stdout, `${value}\n`);
    }
  },
);

clusterTest(
  "With sessions clients get causal consistency at ONE on replicas with delayed messages, without them they do not",
  {
    inProcess: true,
    replicas: 3,
    keyspace: { keys: "text", read_repair: "off", hinted_handoff: false, anti_entropy: false },
    top: { faults: true },
  },
  async (cluster) => {
    const delay = await cluster.client("fault", "delay", "r1,r2,r3", "100ms", "--for", "10m");
    assertEquals(delay.code, 0, delay.stderr);
    const levels = ["--write-level", "ONE", "--read-level", "ONE", "--no-final"];
    const size = [...RATE, "--seconds", "3", "--keys", "4", "--clients", "24"];
    const judged = async (...flags: string[]): Promise<CommandResult & { readonly sessions: unknown }> => {
      const history = join(cluster.directory, "history.ndjson");
      const { code, stdout, stderr } = await workload(cluster, history, ...size, ...levels, ...flags);
      assertEquals(code, 0, stderr);
      const { sessions } = JSON.parse(stdout);
      return { ...await runQuartet(["client", "check", history, "--model", "causal"]), sessions };
    };
    const carried = await judged("--sessions");
    assertEquals([carried.code, carried.sessions], [0, true], carried.stdout + carried.stderr);
    assertMatch(carried.stdout, /24 sessions with all guarantees; all reads respect causality/);
    // Without sessions a violation is likely in each run, but not certain.
    let plain = await judged();
    for (let run = 1; run < 5 && plain.code === 0; run++) plain = await judged();
    assertEquals([plain.code, plain.sessions], [1, false], plain.stdout + plain.stderr);
  },
);

clusterTest(
  "A workload does not start if a replica does not return its existing values, or none can be reached",
  { inProcess: true, replicas: 2 },
  async (cluster) => {
    const history = join(cluster.directory, "history.ndjson");
    const before = "an older history";
    await Deno.writeTextFile(history, before);
    await cluster.stop("r2");
    const partial = await workload(cluster, history, "--seconds", "1", "--write-level", "ONE");
    assertEquals(partial.code, 5, partial.stdout);
    assertMatch(JSON.parse(partial.stdout).message, /^cannot read the existing values from r2: /);
    await cluster.stop("r1");
    const none = await workload(cluster, history, "--seconds", "1");
    assertEquals(none.code, 5, none.stdout);
    // An older history is kept if the cluster is down.
    assertEquals(await Deno.readTextFile(history), before);
  },
);

clusterTest(
  "Ctrl-C stops the clients, a second one the last steps, and the history is valid",
  { replicas: 2 },
  async (cluster) => {
    const history = join(cluster.directory, "history.ndjson");
    const levels = ["--write-level", "ONE", "--read-level", "ONE"];
    const child = spawnWorkload(cluster.config, history, ...levels);
    const stdout = new Response(child.stdout).text();
    await untilWritten(history, 20);
    // Without r2 the cluster is not healthy, and the last steps would take half a minute.
    await cluster.kill9("r2");
    child.kill("SIGINT");
    let notes = "";
    let leftMs: number | undefined;
    for await (const text of child.stderr.pipeThrough(new TextDecoderStream())) {
      notes += text;
      if (leftMs !== undefined || !notes.includes("Ctrl-C again exits at once")) continue;
      await new Promise((resolve) => setTimeout(resolve, 2 * ECHO_MS));
      leftMs = performance.now();
      child.kill("SIGINT");
    }
    assertEquals((await child.status).code, 130, notes);
    assert(performance.now() - leftMs! < 20_000, notes);
    assertMatch(await stdout, /^ok .*; copies were not compared; seed \d+\n$/);
    assert(!notes.includes("not healthy"), notes);
    const judged = await runQuartet(["client", "check", history]);
    assertEquals(judged.code, 2, judged.stdout + judged.stderr);
    assertMatch(judged.stdout, /^unknown {2}fewer than two replicas have a final state/);
  },
);

clusterTest(
  "If the history cannot be written any more, the clients stop and the error is printed",
  { replicas: 2, keyspace: { keys: "text" } },
  async (cluster) => {
    // The reader closes the pipe after the first lines.
    const pipe = join(cluster.directory, "pipe");
    assertEquals((await runCommand("mkfifo", [pipe])).code, 0);
    const reader = runCommand("sh", ["-c", 'head -c 2000 "$1"', "sh", pipe]);
    const cases: readonly [string, RegExp][] = [[pipe, /Broken pipe/]];
    const hasFullDevice = Deno.build.os === "linux";
    for (const [path, reason] of hasFullDevice ? [...cases, ["/dev/full", /No space/] as const] : cases) {
      const child = spawnWorkload(cluster.config, path);
      const { code, stderr } = await child.output();
      const text = new TextDecoder().decode(stderr);
      assertEquals(code, 74, text);
      assertStringIncludes(text, `error: ${path} cannot be written: `);
      assertMatch(text, reason);
    }
    assertMatch((await reader).stdout, /^\{/);
  },
);
