/** Tests of `coordination = "spread"`: the replicas of a key coordinate equal shares of its requests. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { stripVTControlCharacters } from "node:util";
import { Output } from "../../../src/cli/text/output.ts";
import { traceLines } from "../../../src/cli/text/trace.ts";
import { metricsPage } from "../../../src/http/pages/metrics.ts";
import type { Receipt } from "../../../src/protocol/reply.ts";
import type { Request } from "../../../src/protocol/request.ts";
import type { Status } from "../../../src/protocol/status.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { ReplicaStage } from "../../harness/replica_stage.ts";
import { parsePrometheus } from "../../http/prometheus_text.ts";
import { HOST_METRICS } from "../../http/staged_api.ts";

const IDS = ["r1", "r2", "r3", "r4"];
const CLIENTS = 16;
const KEYS = 20;

/** The keyspace of a cluster that is started with `K=3`. r4 has no copies. */
const KEYSPACE = {
  main: { keys: "text", partitioner: "all", replication: 3, coordination: "spread", default_level: "ONE" },
};

/** The page takes its counters from the status, so the other figures do not matter here. */
const OTHER_METRICS = { ...ReplicaStage.whole({ memberCount: 1 }).metrics(), ...HOST_METRICS };

async function statusOf(cluster: SimCluster, through: string): Promise<Status> {
  const result = await cluster.request({ op: "status" }, { through });
  assert(result.ok && result.value.kind === "status", JSON.stringify(result));
  return result.value.status;
}

/** Sends a put or a get that must succeed. */
async function receiptOf(cluster: SimCluster, through: string, request: Request): Promise<Receipt> {
  const result = await cluster.request(request, { through });
  assert(
    result.ok && (result.value.kind === "written" || result.value.kind === "value"),
    JSON.stringify(result),
  );
  return result.value.receipt;
}

/** Sends `count` requests to one member, half of them puts. Returns how many answers name each member. */
async function load(cluster: SimCluster, through: string, count: number): Promise<number[]> {
  const coordinators: string[] = [];
  let sentCount = 0;
  const work = async (): Promise<void> => {
    while (sentCount < count) {
      const number = sentCount++;
      const key = `k${number % KEYS}`;
      const request: Request = number % 2 === 0
        ? { op: "get", key }
        : { op: "put", key, value: `v${number}` };
      coordinators.push((await receiptOf(cluster, through, request)).coordinator);
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, work));
  return IDS.map((id) => coordinators.filter((coordinator) => coordinator === id).length);
}

/** The number of coordinated requests on each member's page of metrics. */
function coordinatedCounts(cluster: SimCluster): Promise<number[]> {
  return Promise.all(IDS.map(async (id) => {
    const page = metricsPage(await statusOf(cluster, id), OTHER_METRICS);
    return parsePrometheus(page).get("quartet_coordinated_total")!.samples[0]!.value;
  }));
}

Deno.test("With four members and three copies, the members with copies coordinate equal shares of all requests", async () => {
  await using cluster = await SimCluster.start({ keyspace: KEYSPACE });
  for (let key = 0; key < KEYS; key++) await cluster.put(`k${key}`, "first", { level: "ALL", through: "r4" });
  for (const [through, count] of [["r4", 1500], ["r1", 900]] as const) {
    const before = await coordinatedCounts(cluster);
    const answered = await load(cluster, through, count);
    const after = await coordinatedCounts(cluster);
    assertEquals(
      after.map((each, index) => each - before[index]!),
      answered,
      "the metrics equal the answers",
    );
    assertEquals([answered[3], answered.reduce((sum, each) => sum + each)], [0, count]);
    for (const each of answered.slice(0, 3)) {
      assert(Math.abs(each - count / 3) <= 0.2 * count / 3, `${answered} of ${count}`);
    }
  }
  assertEquals(IDS.map((id) => cluster.held(id).size), [KEYS, KEYS, KEYS, 0]);
});

Deno.test("H15: all requests are answered although one replica has just been paused", async () => {
  await using cluster = await SimCluster.start({ keyspace: KEYSPACE });
  const send = (request: Request): Promise<Receipt> => receiptOf(cluster, "r4", request);
  await send({ op: "put", key: "a", value: "before", level: "ALL" });
  cluster.fault({ kind: "pause", replicas: ["r1"] });
  await cluster.advance(60);
  assert((await statusOf(cluster, "r4")).peers.every(({ alive }) => alive), "r1 does not count as dead yet");
  // The replicas of the key take turns, so one of three requests would go to r1.
  for (const level of ["ONE", "TWO"] as const) {
    await Promise.all([1, 2, 3].map(() => send({ op: "put", key: "b", value: "after", level })));
    await Promise.all([1, 2, 3].map(() => send({ op: "get", key: "a", level })));
  }
  for (let number = 0; number < 6; number++) await send({ op: "put", key: "c", value: `w${number}` });
  const { trace = [] } = await send({ op: "get", key: "c", level: "ONE", trace: true });
  assertMatch(
    traceLines(trace, new Output({ isJson: false }).paintErr).map(stripVTControlCharacters).join("\n"),
    /r4 +forwarded the request to r[23], the coordinator\n.* r[23] +received the request/,
  );
  cluster.heal();
  await cluster.assertConverged();
});
