/** Tests of many large HTTP reads at once, from the sockets to a staged cluster. @module */
import { assert, assertEquals } from "@std/assert";
import { fail } from "../../src/base/failure.ts";
import type { Ask } from "../../src/http/server/exchange.ts";
import { withheld } from "../../src/replica/core/failures.ts";
import { encodeForwarded, parseForward, parseForwarded } from "../../src/transport/codec/forward.ts";
import { parseStrictRequest } from "../../src/transport/codec/strict_request.ts";
import { StagedCluster } from "../harness/staged_cluster.ts";
import { EchoServer, type RawHttp } from "./raw_http.ts";
import { StagedApi } from "./staged_api.ts";

const VALUE = "x".repeat(100_000);
const CLIENT_COUNT = 8;
const KEYSPACES = { main: { mode: "strong", keys: "text" }, others: { items: { keys: "text" } } } as const;

function textOf(path: string, body?: unknown): string {
  const json = JSON.stringify(body) ?? "";
  return `${json ? "POST" : "GET"} ${path} HTTP/1.1\r\nHost: localhost:8411\r\n` +
    `Content-Type: application/json\r\nContent-Length: ${json.length}\r\n\r\n${json}`;
}

const GETS = [{ op: "get", key: "large" }];
const READS = {
  "strong gets": textOf("/v1/keyspaces/main/keys/large"),
  "traced gets": textOf("/v1/keyspaces/main/keys/large?trace=true"),
  "strong listings": textOf("/v1/keyspaces/main/keys?values=true"),
  "transactions": textOf("/v1/keyspaces/main/txn", { then: GETS }),
  "batches": textOf("/v1/batch?keyspace=main", GETS),
  "eventual gets at QUORUM": textOf("/v1/keyspaces/items/keys/large?level=QUORUM"),
  "eventual gets at ONE": textOf("/v1/keyspaces/items/keys/large?level=ONE"),
  "gets of /kv-store": textOf("/kv-store/large"),
};

Deno.test("Of many reads that are answered together, only a few get large values before they have memory", async () => {
  const cluster = new StagedCluster({ memberCount: 3, ...KEYSPACES });
  cluster.tick(1000);
  const follower = [...cluster.stages.values()].find((stage) =>
    stage.status().groups![0]!.role !== "leader"
  )!;
  for (const [keyspace, level] of [["main", "LINEARIZABLE"], ["items", "ALL"]] as const) {
    follower.request({ op: "put", keyspace, key: "large", value: VALUE, level });
    cluster.tick(200);
  }
  /** While this is defined, it collects the reads, which then reach the replica together. */
  let held: (() => void)[] | undefined;
  const replies: string[] = [];
  const ask: Ask = async (request) => {
    if (held !== undefined) await new Promise<void>((resolve) => held!.push(resolve));
    const id = follower.request(request);
    cluster.tick();
    const result = follower.reply(id)!;
    replies.push(JSON.stringify(result));
    return result;
  };
  const { api } = new StagedApi({ ...KEYSPACES, httpKeyspace: "main", ask });
  await using echo = await EchoServer.start({ answer: (request) => api.answer(request) });
  for (const [name, text] of Object.entries(READS)) {
    using stack = new DisposableStack();
    const clients: RawHttp[] = [];
    while (clients.length < CLIENT_COUNT) {
      const client = stack.use(await echo.open());
      clients.push(client);
      await client.send(textOf("/v1/keyspaces/items/keys/none"));
      await client.answer();
    }
    replies.length = 0;
    const round: (() => void)[] = held = [];
    // The second request must not overtake the first while that waits.
    for (const client of clients) await client.send(text + textOf("/v1/keyspaces/items/keys/none"));
    await echo.until(() => round.length === CLIENT_COUNT, "all reads have started");
    held = undefined;
    for (const start of round) start();
    for (const client of clients) {
      assert((await client.answer()).body.includes(VALUE), name);
      assertEquals((await client.answer()).status, 404, name);
    }
    assertEquals(replies.slice(0, CLIENT_COUNT).filter((reply) => reply.includes(VALUE)).length, 4, name);
  }
  assertEquals(follower.status().symptoms, undefined);
});

Deno.test("The limit of a read and the withheld length cross the link between replicas, but no client sets the limit", () => {
  const request = { op: "get", keyspace: "main", key: "a", level: "ONE", answer_chars_max: 5 } as const;
  assertEquals(JSON.parse(JSON.stringify(parseForward(1, { life: 1, request })!.request)), request);
  const reply = fail(withheld(6));
  const line = encodeForwarded({ type: "forwarded", round: 1, reply });
  assertEquals(
    JSON.parse(JSON.stringify(parseForwarded(1, JSON.parse(line))!.reply)).failure.withheld_chars,
    6,
  );
  assert(!parseStrictRequest(request).ok);
});
