/** Tests of SIGTERM, SIGINT and SIGHUP, and of a replica with a disk error. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { Connection } from "../../../src/client/connection.ts";
import { isDefinite } from "../../../src/protocol/failure.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { unless, WHY_NOT_LINUX } from "../../harness/abilities.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { clusterTest, LocalCluster } from "../../harness/processes.ts";

const STOPPED_WITHIN_MS = 3000;
const SIGUSR1_BIT = 1n << 9n;

for (const signal of ["SIGTERM", "SIGINT"] as const) {
  clusterTest(
    `${signal} ends a busy replica with exit code 0, and no acknowledged write is lost`,
    {
      replicas: 2,
    },
    async (cluster) => {
      const [place] = cluster.places;
      const connections = await Promise.all(
        [1, 2, 3, 4].map(() => Connection.open({ ...place!, timeoutMs: 3000 })),
      );
      // One client sends no requests.
      const [idle, ...busy] = connections;
      const acknowledged = new Map<number, number>();
      let failedCount = 0;
      let isRunning = true;
      // Each other client has many puts in flight, to its own keys, until the replica closes the connection.
      const clients = busy.map(async (connection, index) => {
        await Promise.all(Array.from({ length: 32 }, async (_, lane) => {
          const key = index * 32 + lane;
          for (let round = 1; isRunning; round++) {
            const result = await connection.request(
              { op: "put", key, value: `${round}`, level: "ONE" },
              { timeoutMs: 5000 },
            );
            if (result.ok) acknowledged.set(key, round);
            else {
              failedCount++;
              const { code, elsewhere } = result.failure;
              return assertEquals([code, elsewhere, isDefinite(result.failure)], ["unavailable", true, true]);
            }
          }
        }));
      });
      await eventually(() => acknowledged.size === 96, {
        withinMs: 10_000,
        what: "each client has put its keys",
      });
      const beginMs = performance.now();
      Deno.kill(cluster.pid("r1"), signal);
      const ending = await cluster.ended("r1");
      const elapsedMs = performance.now() - beginMs;
      isRunning = false;
      await Promise.all(clients);
      await idle!.closed;
      assertEquals(ending, "ended with exit code 0");
      assert(elapsedMs < STOPPED_WITHIN_MS, `${signal} took ${elapsedMs} ms`);
      assertEquals(failedCount, 96, "each client's last put was refused");

      await cluster.start("r1");
      using client = new ClusterClient(cluster);
      const held = await client.values("r1");
      for (const [key, round] of acknowledged) {
        const value = Number(held[key]);
        assert(
          value === round,
          `key ${key}: put ${round} was acknowledged last, but the replica has ${value}`,
        );
      }
    },
  );
}

clusterTest("A replica that stops answers the requests in flight first", {
  replicas: 2,
  settings: { failure_timeout_ms: 10_000, staleness_bound_ms: 60_000 },
}, async (cluster) => {
  const place = cluster.places[0]!;
  const connection = await Connection.open({ ...place, timeoutMs: 3000 });
  await cluster.pause("r2");
  const put = connection.request(
    { op: "put", key: 1, value: "in flight", level: "ALL" },
    { timeoutMs: 5000 },
  );
  // A later request on the same connection was answered, so the put is in flight.
  assert((await connection.request({ op: "status" }, { timeoutMs: 3000 })).ok);
  Deno.kill(cluster.pid("r1"), "SIGTERM");
  await eventually(async () => (await cluster.log("r1")).includes("info stopping signal=SIGTERM"), {
    withinMs: 3000,
    what: "r1 has received the signal",
  });
  cluster.resume("r2");
  const result = await put;
  assert(result.ok && result.value.kind === "written", JSON.stringify(result));
  assertEquals(result.value.receipt.acked, ["r1", "r2"]);
  assertEquals(await cluster.ended("r1"), "ended with exit code 0");
  await connection.closed;
});

clusterTest("A second signal ends a replica at once, with exit code 130", {
  replicas: 2,
  settings: { failure_timeout_ms: 60_000, request_timeout_ms: 60_000, staleness_bound_ms: 600_000 },
}, async (cluster) => {
  const connection = await Connection.open({ ...cluster.places[0]!, timeoutMs: 3000 });
  await cluster.pause("r2");
  const put = connection.request(
    { op: "put", key: 1, value: "in flight", level: "ALL" },
    { timeoutMs: 60_000 },
  );
  assert((await connection.request({ op: "status" }, { timeoutMs: 3000 })).ok);
  const pid = cluster.pid("r1");
  Deno.kill(pid, "SIGTERM");
  // The replica waits for the put, so it still runs when the second signal arrives.
  await eventually(async () => (await cluster.log("r1")).includes("info stopping signal=SIGTERM"), {
    withinMs: 3000,
    what: "r1 has received the first signal",
  });
  Deno.kill(pid, "SIGINT");
  assertEquals(await cluster.ended("r1"), "ended with exit code 130");
  const result = await put;
  assert(!result.ok && result.failure.code === "connection_lost", JSON.stringify(result));
  cluster.resume("r2");
});

clusterTest(
  "A replica with a disk error stops with exit code 70, logs the reason, and loses no acknowledged write",
  {
    replicas: 1,
    settings: { value_bytes_max: 16_384, segment_bytes: 65_536 },
  },
  async (cluster) => {
    const directory = cluster.dataDirectory("r1");
    // A directory with the name of the next log segment causes an unexpected disk error.
    await Deno.mkdir(`${directory}/segment.tmp`);
    const values: Record<string, string> = {};
    {
      using client = new ClusterClient(cluster);
      for (let key = 0; key < 100; key++) {
        const value = String(key).repeat(8000);
        const put = await client.ask("r1", { op: "put", key, value, level: "ONE" });
        if (!put.ok) break;
        values[key] = value;
      }
    }
    assert(Object.keys(values).length > 0 && Object.keys(values).length < 100);
    assertEquals(await cluster.ended("r1"), "ended with exit code 70");
    assertMatch(await cluster.log("r1"), /error halted: .*directory.* exit=70/i);
    await Deno.remove(`${directory}/segment.tmp`);
    await cluster.start("r1");
    using client = new ClusterClient(cluster);
    for (const [key, value] of Object.entries(values)) {
      const got = await client.expect("r1", { op: "get", key: Number(key), level: "ONE" });
      assert(got.kind === "value" && got.value === value, `key ${key}`);
    }
  },
);

clusterTest("A replica whose peers are all down stops just as fast", { replicas: 3 }, async (cluster) => {
  await Promise.all([cluster.kill9("r1"), cluster.pause("r2")]);
  const beginMs = performance.now();
  assertEquals(await cluster.stop("r3"), "ended with exit code 0");
  assert(performance.now() - beginMs < STOPPED_WITHIN_MS);
});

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

clusterTest(
  unless(WHY_NOT_LINUX, "A replica ignores SIGUSR1, and so opens no debugger"),
  { replicas: 1 },
  async (cluster) => {
    const pid = cluster.pid("r1");
    // Deno begins to listen for the signal half a second after its start.
    for (const endMs = performance.now() + 1000; performance.now() < endMs;) {
      Deno.kill(pid, "SIGUSR1");
      await cluster.expectExit("put 7 hello");
    }
    const [, mask] = /^SigIgn:\s*(\w+)/m.exec(await Deno.readTextFile(`/proc/${pid}/status`))!;
    assert(BigInt(`0x${mask}`) & SIGUSR1_BIT, `the ignored signals are ${mask}`);
  },
);
