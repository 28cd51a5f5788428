/**
 * Tests of `coordination = "spread"` on real processes: the replicas of a key coordinate equal shares.
 * @module
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { ClusterClient } from "../harness/cluster_client.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { clusterTest } from "../harness/processes.ts";
import { ask, idOfAddress, Members, met, pickView, WITHIN_MS } from "../harness/view_members.ts";
import { parsePrometheus } from "../http/prometheus_text.ts";
import { RawHttp } from "../http/raw_http.ts";

const CONNECTIONS = 16;
const KEYS = 20;

/**
 * Sends `count` requests to one member, half of them puts. Returns the number of requests that each member
 * coordinated.
 */
async function load(member: string, count: number): Promise<Map<string, number>> {
  const [host = "", port = ""] = member.split(":");
  const coordinators = new Map<string, number>();
  let asked = 0;
  const work = async (): Promise<void> => {
    using connection = await RawHttp.open(Number(port), host);
    while (asked < count) {
      const number = asked++;
      const path = `/kv-store/k${number % KEYS}`;
      const body = `val=v${number}&causal_payload=`;
      await connection.send(
        number % 2 === 0
          ? `GET ${path} HTTP/1.1\r\nHost: ${member}\r\n\r\n`
          : `PUT ${path} HTTP/1.1\r\nHost: ${member}\r\nContent-Type: application/x-www-form-urlencoded\r\n` +
            `Content-Length: ${body.length}\r\n\r\n${body}`,
      );
      const answer = await connection.answer();
      assert([200, 201].includes(answer.status), answer.body);
      const { node_id: coordinator } = JSON.parse(answer.body);
      coordinators.set(coordinator, (coordinators.get(coordinator) ?? 0) + 1);
    }
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, work));
  return coordinators;
}

/** The value of a metric on each member. */
async function counters(view: readonly string[], name: string): Promise<number[]> {
  return await Promise.all(view.map(async (member) => {
    const page = await (await fetch(`http://${member}/metrics`)).text();
    return parsePrometheus(page).get(name)!.samples[0]!.value;
  }));
}

Deno.test("With four members and K = 3, the three members with copies coordinate equal shares of all requests", async () => {
  await using members = new Members();
  const view = pickView(4);
  for (const own of view) members.start({ VIEW: view.join(","), IPPORT: own, K: "3" });
  await met(view);
  const [first = "", , , proxy = ""] = view;
  // Writes at ALL. Why: every later get must find a value.
  for (let key = 0; key < KEYS; key++) {
    await eventually(async () => {
      const path = `/v1/keyspaces/kv/keys/k${key}?level=ALL`;
      const put = await fetch(`http://${proxy}${path}`, { method: "PUT", body: "first" });
      await put.body?.cancel();
      return put.status === 200;
    }, { withinMs: WITHIN_MS, what: "all members with copies count towards levels" });
  }
  for (const [member, count] of [[proxy, 1500], [first, 900]] as const) {
    const before = await counters(view, "quartet_coordinated_total");
    const answered = await load(member, count);
    const after = await counters(view, "quartet_coordinated_total");
    const coordinated = after.map((each, index) => each - before[index]!);
    const told = view.map((each) => answered.get(idOfAddress(each)) ?? 0);
    assertEquals(coordinated, told, "the answers and the metrics agree");
    assertEquals([coordinated[3], told.reduce((sum, each) => sum + each)], [0, count]);
    for (const each of told.slice(0, 3)) {
      assert(Math.abs(each - count / 3) <= 0.2 * count / 3, `${told} of ${count}`);
    }
  }
  const details = await Promise.all(view.map((member) => ask(member, "GET", "/kv-store/get_node_details")));
  assertEquals(details.map(({ json }) => json.replica), ["Yes", "Yes", "Yes", "No"]);
});

clusterTest(
  "H15: all requests are answered although one replica has just been paused",
  {
    keyspace: { replication: 3, coordination: "spread", default_level: "ONE" },
  },
  async (cluster) => {
    using client = new ClusterClient(cluster, 5000);
    await client.expect("r4", { op: "put", key: 1, value: "before", level: "ALL" });
    await cluster.pause("r1");
    await eventually(async () => {
      const { peers } = await client.status("r4");
      return (peers.find(({ id }) => id === "r1")!.heard_ms_ago ?? 0) > 50;
    }, { withinMs: WITHIN_MS, what: "r1 falls silent" });
    // Sends each request three times. Why: the replicas of the key take turns, so r1 would coordinate one of
    // the requests.
    for (const level of ["ONE", "TWO"] as const) {
      for (
        const request of [{ op: "put", key: 2, value: "after", level }, { op: "get", key: 1, level }] as const
      ) {
        const answers = await Promise.all([1, 2, 3].map(() => client.ask("r4", request)));
        assertEquals(answers.map(({ ok }) => ok), [true, true, true], JSON.stringify(answers));
      }
    }

    for (let number = 0; number < 6; number++) {
      await client.expect("r4", { op: "put", key: 3, value: `w${number}` });
    }
    const printed = await cluster.client("--coordinator", "r4", "get", "3", "ONE", "--trace");
    assertMatch(
      printed.stdout + printed.stderr,
      /r4 +forwarded the request to r[23], the coordinator\n.* r[23] +received the request/,
    );
    cluster.resume("r1");
    assertEquals((await cluster.client("wait", "converged", "--timeout", "10s")).code, 0);
  },
);
