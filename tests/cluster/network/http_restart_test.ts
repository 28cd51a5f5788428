/** What HTTP clients see of a replica that stops or starts. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { Connection } from "../../../src/client/connection.ts";
import type { FaultRequest } from "../../../src/protocol/request.ts";
import type { ClusterOptions } from "../../../src/testing/cluster_toml.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest, type LocalCluster } from "../../harness/processes.ts";
import { askOnce, encodeRequest, type RawAnswer, RawHttp } from "../../http/raw_http.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const TEXT = { keys: "text", partitioner: "all", replication: 3 };
const OPTIONS: ClusterOptions = {
  replicas: 3,
  http: true,
  inProcess: true,
  top: { faults: true },
  settings: { ...PATIENT, redial_cap_ms: 10_000 },
  keyspaces: {
    items: { ...TEXT, default_level: "QUORUM" },
    pairs: { ...TEXT, partitioner: "consistent-hash", replication: 2, default_level: "ALL" },
    ledger: { ...TEXT, mode: "strong" },
  },
};
const VALUE = { value: "x" };

function ask(cluster: LocalCluster, id: string, request: string, body?: unknown): Promise<RawAnswer> {
  const { host, httpPort } = cluster.places.find((place) => place.id === id)!;
  return askOnce({ host, port: httpPort }, request, body);
}

function until<T>(what: string, condition: () => T | Promise<T>): Promise<Exclude<T, false | undefined>> {
  return eventually(condition, { withinMs: 20_000, what });
}

function untilCounted(
  cluster: LocalCluster,
  id: string,
  counters: Readonly<Record<string, number>>,
): Promise<true> {
  return until(`${id} has counted ${JSON.stringify(counters)}`, async () => {
    const status = JSON.parse((await ask(cluster, id, "GET /v1/status")).body);
    return Object.entries(counters).every(([name, count]) => status.counters[name] >= count);
  });
}

function untilClosed(cluster: LocalCluster): Promise<true> {
  return until("r1 closes its port", () => ask(cluster, "r1", "GET /healthz").then(() => false, () => true));
}

/** Returns a function that ends the pauses. The command line would first wait for the replica that is stopping. */
async function pause(cluster: LocalCluster, ...ids: string[]): Promise<() => Promise<void>> {
  const limit = { timeoutMs: 20_000 };
  const places = cluster.places.filter(({ id }) => ids.includes(id));
  const connections = await Promise.all(places.map((place) => Connection.open({ ...place, ...limit })));
  const askAll = async (request: FaultRequest): Promise<void> => {
    const results = await Promise.all(connections.map((each) => each.request(request, limit)));
    assertEquals(results.filter(({ ok }) => !ok), []);
  };
  await askAll({ op: "fault", action: "set", fault: { kind: "pause" } });
  return async () => {
    await askAll({ op: "fault", action: "heal" });
    for (const connection of connections) connection.close();
    await Promise.all(connections.map(({ closed }) => closed));
  };
}

/** A paused peer stays alive for the others, and causes no election, however long the machine takes. */
const NO_SUSPICION: ClusterOptions = {
  ...OPTIONS,
  settings: {
    ...OPTIONS.settings,
    election_timeout_ms: 10_000,
    failure_timeout_ms: 60_000,
    staleness_bound_ms: 120_000,
  },
};

clusterTest("A stop answers the HTTP requests that still need the peers", NO_SUSPICION, async (cluster) => {
  assertEquals((await ask(cluster, "r1", "PUT /v1/keyspaces/ledger/keys/a", VALUE)).status, 200);
  const { host, httpPort } = cluster.places[0]!;
  using late = await RawHttp.open(httpPort, host);
  using probe = await RawHttp.open(httpPort, host);
  const heal = await pause(cluster, "r2", "r3");
  const requests: [string, unknown?][] = [
    ["PUT /v1/keyspaces/items/keys/a", VALUE],
    ["GET /v1/keyspaces/items/keys"],
    ["POST /v1/batch", [{ op: "put", key: "b", ...VALUE }, { op: "get", key: "b" }]],
    ["POST /v1/keyspaces/ledger/keys/n/increment"],
  ];
  const answers = Promise.all(requests.map(([request, body]) => ask(cluster, "r1", request, body)));
  await untilCounted(cluster, "r1", { puts: 3, scans: 1, increments: 1 });
  const stopped = cluster.stop("r1");
  await untilClosed(cluster);
  await late.send(encodeRequest("PUT /v1/keyspaces/items/keys/late", VALUE));
  await probe.send(encodeRequest("GET /readyz/majority"));
  await heal();
  for (const { status, body } of [...await answers, await late.answer()]) {
    assert(status === 200 && !body.includes('"error"'), `${status} ${body}`);
  }
  assertMatch((await probe.answer()).body, /"ready":false.*is stopping/);
  await stopped;
});

clusterTest("A stop finishes the writes that peers have forwarded", NO_SUSPICION, async (cluster) => {
  const heal = await pause(cluster, "r3");
  const puts = Array.from({ length: 24 }, (_, i) => `PUT /v1/keyspaces/pairs/keys/k${i}`);
  const answers = Promise.all(puts.map((request) => ask(cluster, "r2", request, VALUE)));
  await untilCounted(cluster, "r2", { puts: puts.length });
  await untilCounted(cluster, "r1", { coordinated: 1 });
  const stopped = cluster.stop("r1");
  await untilClosed(cluster);
  await heal();
  await stopped;
  const bodies = (await answers).map(({ body }) => body);
  assertEquals(bodies.filter((body) => body.includes("forwarded to r1, which")), []);
  assert(bodies.some((body) => body.startsWith('{"coordinator":"r1"')));
});

clusterTest("A stop takes a waiter out of the line of a lock, and says so", OPTIONS, async (cluster) => {
  const acquire = "POST /v1/keyspaces/ledger/locks/door/acquire?ttl=10m";
  const lineLength = async (): Promise<number> =>
    JSON.parse((await ask(cluster, "r2", "GET /v1/keyspaces/ledger/count")).body).count;
  assertEquals((await ask(cluster, "r2", acquire)).status, 200);
  const waiter = ask(cluster, "r1", `${acquire}&wait=60s`);
  await until("the waiter is in line", async () => await lineLength() === 2);
  const [{ status, body }] = await Promise.all([waiter, cluster.stop("r1")]);
  assertEquals([status, JSON.parse(body).error.definite], [503, true]);
  assertStringIncludes(body, "is stopping");
  assertEquals(await lineLength(), 1);
});

clusterTest(
  "H15 a stop does not call a wait for a lock refused if its key may stay",
  OPTIONS,
  async (cluster) => {
    const acquire = "POST /v1/keyspaces/ledger/locks/door/acquire?ttl=10m";
    assertEquals((await ask(cluster, "r2", acquire)).status, 200);
    const waiter = ask(cluster, "r1", `${acquire}&wait=60s`);
    await until(
      "the waiter is in line",
      async () => JSON.parse((await ask(cluster, "r2", "GET /v1/keyspaces/ledger/count")).body).count === 2,
    );
    const heal = await pause(cluster, "r2", "r3");
    const [{ status, body }] = await Promise.all([waiter, cluster.stop("r1")]);
    await heal();
    assertEquals([status, JSON.parse(body).error.definite], [503, false]);
  },
);

clusterTest("A restarted replica serves the first request that reaches it", OPTIONS, async (cluster) => {
  await cluster.stop("r1");
  const started = cluster.start("r1");
  let answer: RawAnswer | undefined;
  while (answer === undefined) {
    answer = await ask(cluster, "r1", "PUT /v1/keyspaces/items/keys/a", VALUE).catch(() => undefined);
  }
  await started;
  assertEquals(answer.status, 200, answer.body);
});

clusterTest("A replica says that it is starting until it has dialled its peers", OPTIONS, async (cluster) => {
  await Promise.all(cluster.ids.map((id) => cluster.stop(id)));
  // These listeners never send a hello, so the dials last.
  const silent = cluster.places.slice(1).map(({ host, port }) => Deno.listen({ hostname: host, port }));
  const started = cluster.start("r1");
  try {
    await until("r1 listens", () => ask(cluster, "r1", "GET /healthz"));
    const checks = ["/readyz/majority", "/readyz/reachable", "/peers/healthcheck"];
    for (const path of [...checks, "/v1/keyspaces/items/keys/a", "/v1/keyspaces/items/keys"]) {
      const { status, body } = await ask(cluster, "r1", `GET ${path}`);
      assert(status === 503 && body.includes("is starting"), `${path}: ${status} ${body}`);
    }
    const connection = await Connection.open({ ...cluster.places[0]!, timeoutMs: 10_000 });
    const put = await connection.request({ op: "put", key: "a", ...VALUE }, { timeoutMs: 10_000 });
    connection.close();
    assertEquals(put.ok || put.failure.message, "r1 is starting; try again in a moment");
    assertEquals((await ask(cluster, "r1", "PUT /v1/keyspaces/items/keys/a?level=ONE", VALUE)).status, 200);
  } finally {
    for (const listener of silent) listener.close();
    await started;
  }
  const { body } = await ask(cluster, "r1", "GET /v1/keyspaces/items/keys/a");
  assertStringIncludes(body, "start the missing replicas");
});
