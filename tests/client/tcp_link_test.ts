/** Tests of `src/client/tcp_link.ts`: which servers get requests and tokens, over real loopback sockets. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { Caller } from "../../src/client/caller.ts";
import { Client, type Outcome } from "../../src/client/client.ts";
import { TcpLink, type TcpLinkOptions } from "../../src/client/tcp_link.ts";
import { bearerOf } from "../../src/transport/secret_proof.ts";
import { configOf, FakeReplica } from "../transport/fake_replica.ts";

const SECRET = "a secret of the lab";
const TOKEN = `quartet-token.shop.${"1".repeat(64)}`;

interface Server {
  readonly cluster?: string;
  readonly identity?: string;
  readonly secret?: string;
  readonly knowsToken?: boolean;
}

function replicaOf(id: string, { identity, knowsToken = true, ...rest }: Server): FakeReplica {
  const grant = { hash: bearerOf(TOKEN)!.hash, read: [], write: ["main"], monitor: false };
  const tokens = knowsToken ? { shop: grant } : {};
  const agreement = { number: 1, identity, tokens, settled: 0, revived: [], absent: {} };
  return new FakeReplica(
    { ...configOf({ ports: { [id]: 0 }, secret: SECRET, ...rest }), agreement } as never,
    id,
  );
}

/** Sends a put to each of these coordinators. Returns who has answered, or the error; and the refused hellos. */
async function putsTo(
  servers: readonly Server[],
  options: TcpLinkOptions,
  { coordinators, stays }: { readonly coordinators: readonly string[]; readonly stays: boolean },
): Promise<{ answers: string[]; requests: number[]; refused: number[] }> {
  const replicas = servers.map((server, index) => replicaOf(`r${index + 1}`, server));
  const first = new Caller({
    link: new TcpLink(options),
    replicas: replicas.map(({ transport: { port } }, index) => ({
      id: `r${index + 1}`,
      host: "127.0.0.1",
      port,
    })),
    areAllMembers: false,
    timeoutMs: 20_000,
  });
  const answers: string[] = [];
  for (const coordinator of coordinators) {
    const caller = first.another();
    caller.turnTo(coordinator, { stays });
    const { result, replica } = await caller.request({ op: "put", key: 1, value: "x" });
    answers.push(result.ok ? replica : `${result.failure.code}: ${result.failure.message}`);
    caller.close();
  }
  await Promise.all(replicas.map((replica) => replica[Symbol.asyncDispose]()));
  return {
    answers,
    requests: replicas.map(({ requests }) => requests.length),
    refused: replicas.map(({ logged }) => logged.filter((line) => line.includes("hello refused")).length),
  };
}

const IN_TURN = { coordinators: ["r1", "r2"], stays: false };

Deno.test("After the first contact, another cluster gets no request and no token", async () => {
  const strangers: [Server, TcpLinkOptions][] = [
    [{ cluster: "other", identity: "a.1" }, {}],
    [{ identity: "b.2" }, {}],
    [{ identity: "b.2" }, { cluster: "lab", needsIdentity: true }],
    [{}, { needsIdentity: true }],
  ];
  for (const [stranger, options] of strangers) {
    const servers = [{ identity: "a.1" }, { ...stranger, knowsToken: false }];
    assertEquals(await putsTo(servers, { ...options, secret: TOKEN }, IN_TURN), {
      answers: ["r1", "r1"],
      requests: [2, 0],
      refused: [0, 0],
    });
    const { answers } = await putsTo(servers, { ...options, secret: SECRET }, { ...IN_TURN, stays: true });
    assertMatch(answers[1]!, /^wrong_cluster: 127.0.0.1:\d+ .*cluster/);
  }
});

Deno.test("An administrator reaches a replica that has not heard of the cluster's identity yet", async () => {
  assertEquals((await putsTo([{ identity: "a.1" }, {}], { secret: SECRET }, IN_TURN)).answers, ["r1", "r2"]);
});

Deno.test("A server that fails the handshake is no first contact, and the next replica is asked", async () => {
  const once = { coordinators: ["r1"], stays: false };
  const otherSecret = [{ cluster: "other", secret: "the secret of another lab" }, {}];
  assertEquals((await putsTo(otherSecret, { secret: SECRET }, once)).answers, ["r2"]);
  assertEquals((await putsTo([{ knowsToken: false }, {}], { secret: TOKEN }, once)).answers, ["r2"]);
  const { answers } = await putsTo([{ knowsToken: false }, { knowsToken: false }], { secret: TOKEN }, once);
  assertMatch(answers[0]!, /^unauthorized: the token shop is unknown or revoked/);
});

Deno.test("A request that has timed out while connecting is not sent when the connection opens", async () => {
  await using replica = replicaOf("r1", {});
  const link = new TcpLink({ secret: SECRET });
  link.learn([{ id: "r1", host: "127.0.0.1", port: replica.transport.port }]);
  const client = new Client({ replicas: ["r1"], link, timeoutMs: 20_000 });
  const nowMs = performance.now();
  const puts = [1, 20_000].map((timeoutMs) =>
    new Promise<Outcome>((done) =>
      client.begin(nowMs, { op: "put", key: 1, value: "x" }, done, { timeoutMs })
    )
  );
  client.onTick(nowMs + 1);
  const outcomes = await Promise.all(puts).finally(() => link.close());
  assertEquals(outcomes.map(({ result }) => result.ok || result.failure.code), ["unavailable", true]);
  assertEquals(replica.requests.length, 1);
});

Deno.test("Requests that wait for the same frozen replica end with the first of them", async () => {
  using frozen = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const link = new TcpLink({ cluster: "lab" });
  link.learn([{ id: "r1", host: "127.0.0.1", port: frozen.addr.port }]);
  const client = new Client({ replicas: ["r1"], link, timeoutMs: 1000 });
  const nowMs = performance.now();
  const asked = [1000, 20_000].map((timeoutMs) =>
    new Promise<Outcome>((done) => client.begin(nowMs, { op: "status" }, done, { replica: "r1", timeoutMs }))
  );
  for (let ms = 20; ms < 600; ms += 20) client.onTick(nowMs + ms);
  link.close();
  for (const { result } of await Promise.all(asked)) {
    assertMatch(result.ok ? "" : result.failure.message, /^no answer from \S+ within 500 ms/);
  }
});

function callerAt(port: number): Caller {
  const replicas = [{ id: "r1", host: "127.0.0.1", port }];
  const link = new TcpLink({ cluster: "lab", secret: SECRET });
  return new Caller({ link, replicas, areAllMembers: true, timeoutMs: 20_000 });
}

const PUT = { op: "put", key: 1, value: "x" } as const;

Deno.test("Requests that wait for a silent address go to the replica's new one", async () => {
  using dead = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  await using successor = replicaOf("r1", {});
  const caller = callerAt(dead.addr.port);
  const earlier = caller.ask("r1", PUT);
  using _accepted = await dead.accept();
  caller.follow(1, [{ id: "r1", host: "127.0.0.1", port: successor.transport.port }]);
  const outcomes = await Promise.all([earlier, caller.ask("r1", PUT)]).finally(() => caller.close());
  assertEquals(outcomes.map(({ result }) => result.ok), [true, true]);
});

Deno.test("A connection to a replaced machine gets no further requests", async () => {
  await using former = replicaOf("r1", {});
  await using successor = replicaOf("r1", {});
  const caller = callerAt(former.transport.port);
  await caller.ask("r1", PUT);
  caller.follow(1, [{ id: "r1", host: "127.0.0.1", port: successor.transport.port }]);
  await caller.ask("r1", PUT).finally(() => caller.close());
  assertEquals([former.requests.length, successor.requests.length], [1, 1]);
});

Deno.test("A caller keeps an address that leads to the member, as a forwarded port does", async () => {
  await using replica = replicaOf("r1", {});
  const caller = callerAt(replica.transport.port);
  await caller.ask("r1", PUT);
  // The replica is configured with port 0, and says so in its hello.
  caller.follow(1, [{ id: "r1", host: "127.0.0.1", port: 0 }]);
  const another = caller.another();
  caller.close();
  const { result } = await another.ask("r1", PUT).finally(() => another.close());
  assert(result.ok);
});
