/** `quartet client lock` on real processes. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { findProcess } from "../../../src/cli/local/os_process.ts";
import { connect } from "../../../src/client/library/connect.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest, runQuartetProcess } from "../../harness/processes.ts";
import { pause } from "../../harness/pause.ts";

const LEDGER = { replicas: 1, inProcess: true, keyspaces: { ledger: { keys: "text", mode: "strong" } } };

clusterTest(
  "lock: commands run one after the other, and pass on their exit codes",
  LEDGER,
  async (cluster) => {
    const log = join(cluster.directory, "turns");
    const script = `echo $QUARTET_FENCING >>${log}; sleep 0.2; echo $QUARTET_FENCING >>${log}; exit $0`;
    const run = (...words: string[]) =>
      runQuartetProcess(["client", "--config", cluster.config, "lock", ...words]);
    const results = await Promise.all(["0", "9"].map((code) => run("a", "--", "sh", "-c", script, code)));
    assertEquals(results.map(({ code }) => code), [0, 9]);
    const [a, b, c, d] = (await Deno.readTextFile(log)).trim().split("\n").map(Number);
    assert(a === b && b! < c! && c === d, [a, b, c, d].join());
    assertEquals((await cluster.client("lock", "a", "--", "./no such command")).code, 127);
    await using kv = await connect({ config: cluster.config });
    await using _held = await kv.lock("a", { timeout_ms: 5000 });
    const late = await cluster.client("lock", "a", "--wait", "300ms", "--", "true");
    assertEquals(late.code, 5);
    assertMatch(late.stderr, /not acquired within 300 ms/);
  },
);

clusterTest("lock: a command and its children end when the lock is lost", LEDGER, async (cluster) => {
  const script = `(sleep 600 & echo $QUARTET_LOCK_KEY $! >${cluster.directory}/held); sleep 600`;
  const words = ["lock", "a", "--ttl", "3s", "--", "sh", "-c", script];
  const running = runQuartetProcess(["client", "--config", cluster.config, ...words]);
  const held = await eventually(
    () => Deno.readTextFile(join(cluster.directory, "held")).then((text) => text.endsWith("\n") && text),
    {
      withinMs: 30_000,
      what: "the command runs",
    },
  );
  const [key, pid] = held.trim().split(" ");
  assertEquals((await cluster.client("delete", key!)).code, 0);
  const { code, stderr } = await running;
  assertEquals([code, findProcess(Number(pid))], [75, undefined]);
  assertMatch(stderr, /the lock is lost/);
});

clusterTest("lock: a command that outlives its terminal keeps the lock", LEDGER, async (cluster) => {
  const [pid, done] = [join(cluster.directory, "pid"), join(cluster.directory, "done")];
  const script = `echo $PPID >${pid}; until [ -e ${done} -o ! -e ${pid} ]; do sleep 0.1; done; exit 9`;
  const running = runQuartetProcess([
    "client",
    "--config",
    cluster.config,
    "lock",
    "a",
    "--",
    "sh",
    "-c",
    script,
  ]);
  const holder = await eventually(async () => Number(await Deno.readTextFile(pid)) || false, {
    withinMs: 30_000,
    what: "the command runs",
  });
  assertEquals((await cluster.client("lock", "a", "--wait", "500ms", "--", "true")).code, 5);
  Deno.kill(holder, "SIGHUP");
  await Deno.writeTextFile(done, "");
  assertEquals((await running).code, 9);
});

clusterTest(
  "lock: SIGQUIT ends the command, and an outage has its own exit code",
  LEDGER,
  async (cluster) => {
    const words = ["lock", "a", "--wait", "0", "--", "sh", "-c", "kill -QUIT $PPID; exec sleep 20"];
    assertEquals((await runQuartetProcess(["client", "--config", cluster.config, ...words])).code, 143);
    await cluster.stop("r1");
    assertEquals(
      (await cluster.client("--timeout", "300ms", "lock", "a", "--wait", "0", "--", "true")).code,
      6,
    );
  },
);

clusterTest(
  "lock: an HTTP client that goes away leaves the line",
  { ...LEDGER, http: true },
  async (cluster) => {
    await using kv = await connect({ config: cluster.config, timeout_ms: 30_000 });
    await using _held = await kv.lock("a", { ttl: "1h" });
    const untilLineHas = (count: number) =>
      eventually(async () => (await Array.fromAsync(kv.keys("lock/"))).length === count, {
        withinMs: 30_000,
        what: `${count} in line`,
      });
    const { host, httpPort } = cluster.places[0]!;
    const socket = await Deno.connect({ hostname: host, port: httpPort! });
    const head =
      `POST /v1/keyspaces/ledger/locks/a/acquire?ttl=1h&wait=60s HTTP/1.1\r\nHost: ${host}:${httpPort}\r\n\r\n`;
    await socket.write(new TextEncoder().encode(head));
    await untilLineHas(2);
    const line = await Array.fromAsync(kv.scan("lock/"));
    const shortLived = line.filter(({ version }) => version.expires_ms! < Date.now() + 60_000);
    assertEquals(shortLived.length, 1, "the waiter's place expires soon, in case its replica crashes");
    socket.close();
    await untilLineHas(1);
    // The replica's client looks at its deadlines once more.
    await pause(100);
  },
);
