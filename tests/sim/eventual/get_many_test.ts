/** Tests of the request `get_many`, and of the comparisons that follow gets at `ONE`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { GET_MANY_CHARS_MAX } from "../../../src/protocol/limits.ts";
import type { Reply } from "../../../src/protocol/reply.ts";
import type { GetManyRequest } from "../../../src/protocol/request.ts";
import type { Message } from "../../../src/messages/envelope.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { parseRequestLine } from "../../../src/transport/codec/request.ts";

async function getMany(
  cluster: SimCluster,
  request: Omit<GetManyRequest, "op">,
  through = "r1",
): Promise<Extract<Reply, { kind: "values" }>> {
  const result = await cluster.request({ op: "get_many", ...request }, { through });
  assert(result.ok && result.value.kind === "values", JSON.stringify(result));
  return result.value;
}

function shown({ values }: Extract<Reply, { kind: "values" }>): (string | null)[] {
  return values.map((value) => typeof value === "object" && value !== null ? value.code : value);
}

Deno.test("get_many answers each key on its own, at every level and through any replica", async () => {
  const main = { replication: 3, partitioner: "byte-ordered" };
  await using cluster = await SimCluster.start({ keyspace: { main } });
  const { version } = await cluster.put(1, "one", { level: "ALL" });
  await cluster.put(200, "", { level: "ALL" });
  await cluster.put(3, "gone", { level: "ALL" });
  await cluster.delete(3, { level: "ALL" });
  await cluster.request({ op: "put", key: 4, value: "brief", level: "ALL", ttl_ms: 50 });
  await cluster.advance(100);
  for (const level of ["ONE", "QUORUM", "ALL"] as const) {
    for (const through of ["r1", "r4"]) {
      const reply = await getMany(cluster, { keys: [1, 200, 2, 3, 4, 300], level, versions: true }, through);
      assertEquals(shown(reply), ["one", "", null, null, null, "key_out_of_range"], `${level} ${through}`);
      assertEquals([reply.versions![0]!.stamp, reply.versions![2]], [version!.stamp, null]);
    }
  }
  cluster.partition(["r3"]);
  await cluster.advance(2000);
  assertEquals(shown(await getMany(cluster, { keys: [1, 130], level: "ALL" })), [
    "unavailable",
    "unavailable",
  ]);
  assertEquals(shown(await getMany(cluster, { keys: [1, 200], level: "ALL" })), ["unavailable", ""]);
});

Deno.test("Values that do not fit into the answer are too_large, and the library gets them one by one", async () => {
  await using cluster = await SimCluster.start({ replicas: 3, keyspace: { main: { keys: "text" } } });
  const [keys, value] = [["a", "b", "c"], "x".repeat(GET_MANY_CHARS_MAX / 2)];
  for (const key of keys) await cluster.put(key, value, { level: "ALL" });
  for (const level of ["ONE", "ALL"] as const) {
    // The value that is read last does not fit.
    assertEquals(shown(await getMany(cluster, { keys, level })).sort(), ["too_large", value, value]);
    const kv = await cluster.connect({ level });
    assertEquals(await Promise.all(keys.map((key) => kv.get(key))), [value, value, value]);
  }
});

Deno.test("The comparisons of gets at ONE leave together, at most 100 ms late, and repair stale copies", async () => {
  const sentMs: number[] = [];
  const onSent = ({ type }: Message): void => void (type === "read" && sentMs.push(cluster.nowMs));
  const meter = { onSent, onCommitted: () => {} };
  const main = { hinted_handoff: false, anti_entropy: false };
  await using cluster: SimCluster = await SimCluster.start({ replicas: 3, keyspace: { main }, meter });
  cluster.partition(["r2"]);
  for (const key of [1, 2, 3]) await cluster.put(key, "new", { level: "TWO", through: "r1" });
  cluster.heal();
  await cluster.advance(3000);
  const beganMs = cluster.nowMs;
  await cluster.get(1, { level: "ONE", through: "r1" });
  await getMany(cluster, { keys: [2, 3], level: "ONE" });
  await cluster.advance(200);
  assertEquals([sentMs.length, new Set(sentMs).size], [6, 1]);
  assert(sentMs[0]! - beganMs <= 105, `${sentMs[0]! - beganMs} ms, with the way of the first get`);
  assertEquals(cluster.held("r2").size, 3);
});

Deno.test("A malformed get_many is refused as a whole, and the message names the field", () => {
  const cases: [Record<string, unknown>, string][] = [
    [{ keys: [] }, "1 to 1024 keys"],
    [{ keys: ["a", 1.5] }, "keys[1]"],
    [{ keys: ["a"], versions: 1 }, "versions"],
    [{ keys: ["a"], session: "" }, 'unknown field "session"'],
  ];
  for (const [fields, words] of cases) {
    const requests = parseRequestLine(JSON.stringify({ id: 1, op: "get_many", ...fields }));
    assert(requests.ok && requests.value[0]?.isRequest === false, JSON.stringify(fields));
    assertStringIncludes(requests.value[0].failure.message, words);
  }
});
