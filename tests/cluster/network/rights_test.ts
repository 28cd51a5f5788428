/** Tokens on real replicas: what each right allows in every request and route, and how tokens end. @module */
import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { attempt } from "../../../src/base/attempt.ts";
import { Caller } from "../../../src/client/caller.ts";
import { Connection } from "../../../src/client/connection.ts";
import { connect } from "../../../src/client/library/connect.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { TcpLink } from "../../../src/client/tcp_link.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { REQUEST_RIGHTS, routeRight } from "../../../src/protocol/rights.ts";
import { generateSecret } from "../../../src/transport/secret_proof.ts";
import type { TestMember } from "../../../src/testing/cluster_toml.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { clusterTest, type LocalCluster, runQuartet } from "../../harness/processes.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

const SECRET = generateSecret();
const TEXT = { keys: "text", partitioner: "all", replication: 2, default_level: "ALL" };
const CLUSTER = {
  ...{ inProcess: true, replicas: 2, http: true, settings: PATIENT },
  top: { secret: SECRET, faults: true, http_keyspace: "main" },
  keyspaces: { main: TEXT, ledger: { keys: "text", mode: "strong", replication: 2 }, other: TEXT },
};
const GUARDED = ["main", "ledger"];

/** Requests name `KEY`, so only `HIDDEN` in an answer shows that something was read. It is in a value and in another key. */
const [KEY, HIDDEN] = ["k", "4242424242"];

const SAMPLES: Readonly<Record<Request["op"], readonly object[]>> = {
  count: [{}],
  get: [{ key: KEY }],
  get_many: [{ keys: [KEY] }],
  scan: [{}, { keys_only: true }, { snapshot: "s1" }],
  watch: [{ wait_ms: 0 }],
  inspect: [{}, { keys: [], log: true }],
  txn: [
    { if: [], then: [{ op: "get", key: KEY }], else: [] },
    { if: [{ key: KEY, absent: true }], then: [], else: [{ op: "delete", key: KEY }] },
  ],
  put: [{ key: KEY, value: "1" }],
  put_many: [{ entries: [[KEY, "1"]] }],
  delete: [{ key: KEY }],
  delete_range: [{ prefix: KEY }, { all: true }],
  increment: [{ key: KEY }],
  register: [{ client: "c1" }],
  status: [{}, { brief: true }],
  config: [{}, { whole: true }],
  transfer: [{}],
  repair: [{}],
  compact: [{}],
  configure: [{ number: 0, content: {}, force: true }],
  fault: [{ action: "list" }, { action: "set", fault: { kind: "skew", skew_ms: 1 } }],
};

/** The routes that no token may use, beside those that need no credentials. */
const SECRET_ROUTES = /\/faults$|view$|^POST \/peers$/;

const ADMINISTRATION =
  /^(transfer|repair|compact|configure|fault) |^config 1|\/(faults|status|metrics|cluster|show)$|view$|^POST \/peers/;

/** The end of the path, and the query and body that make the route do something. */
const FORMS: readonly (readonly [end: string, query: string, body?: object])[] = [
  ["/txn", "", { then: [{ op: "increment", key: KEY }] }],
  ["/batch", "?keyspace=KEYSPACE", [{ op: "get", key: KEY }, { op: "delete", key: KEY }]],
  ["/show", "?mechanism=clocks&key=k&keyspace=KEYSPACE"],
  ["/expire", "?ttl_ms=100000"],
  ["/renew", "?holder=1-1000"],
  ["/release", "?holder=1-1000"],
  ["/register", "?client=c1"],
  ["/faults", "", { kind: "skew", skew_ms: 1 }],
  ["/kv-store/{key}", "", { val: "1" }],
  ["{key}", "", { value: "1" }],
];

function callerOf({ places }: LocalCluster, secret: string | undefined): Caller {
  return new Caller({
    link: new TcpLink({ secret }),
    replicas: places,
    areAllMembers: true,
    timeoutMs: 10_000,
  });
}

async function create(cluster: LocalCluster, line: string): Promise<string> {
  const { code, stdout, stderr } = await cluster.client("token", "create", ...line.split(" "));
  assertEquals(code, 0, stderr);
  return stdout.trim();
}

/** One request or route, which resolves to the text of its answer. */
type Attempt = readonly [name: string, send: (credential: string | undefined) => Promise<string>];

function wireAttempts(cluster: LocalCluster): Attempt[] {
  return Object.entries(SAMPLES).flatMap(([op, samples]) =>
    samples.flatMap((fields, index) =>
      GUARDED.map((keyspace): Attempt => [`${op} ${index} ${keyspace}`, async (credential) => {
        const caller = callerOf(cluster, credential);
        const isOfKeyspace = !/^(status|config|configure|compact|fault)$/.test(op);
        const { result } = await caller.ask(
          "r1",
          { op, ...fields, ...isOfKeyspace && { keyspace } } as Request,
        );
        await caller.close();
        return JSON.stringify(result);
      }])
    )
  );
}

async function httpAttempts({ places: [place] }: LocalCluster): Promise<Attempt[]> {
  const origin = `http://${place!.host}:${place!.httpPort}`;
  const { paths } = await (await fetch(`${origin}/openapi.json`)).json();
  return Object.entries<Record<string, { security?: [] }>>(paths).flatMap(([path, operations]) =>
    Object.entries(operations).flatMap(([method, { security }]) => {
      const route = `${method.toUpperCase()} ${path}`;
      const isOpen = security?.length === 0;
      assertEquals(
        routeRight(method.toUpperCase(), path) === "secret",
        isOpen || SECRET_ROUTES.test(route),
        `ROUTE_RIGHTS: ${route}`,
      );
      const [, query = "", body] = FORMS.find(([end]) => path.endsWith(end)) ?? [];
      return GUARDED.map((
        keyspace,
      ): Attempt => [`${isOpen ? "open" : route} ${keyspace}`, async (credential) => {
        const target = (path + query).replace(/\{keyspace\}|KEYSPACE/, keyspace).replace("{replica}", "r1");
        const response = await fetch(origin + target.replace(/\{\w+\}/, KEY), {
          method: method.toUpperCase(),
          headers: {
            ...credential && { authorization: `Bearer ${credential}` },
            "content-type": "application/json",
          },
          body: /put|post/.test(method) ? JSON.stringify(body ?? {}) : undefined,
        });
        const isStream = response.headers.get("content-type")?.includes("event-stream");
        return `${response.status} ${await (isStream ? response.body!.cancel() : response.text())}`;
      }]);
    })
  );
}

clusterTest(
  "rights: in every request and route, nothing is read or changed beyond the right",
  CLUSTER,
  async (cluster) => {
    const admin = callerOf(cluster, SECRET);
    await using _closing = { [Symbol.asyncDispose]: async () => void await admin.close() };
    const ask = async (request: object): Promise<string> =>
      JSON.stringify((await admin.ask("r1", request as Request)).result);
    const [, known = ""] = /allowed: ([a-z_, ]+)/.exec(await ask({ op: "none" })) ?? [];
    assertEquals(Object.keys(REQUEST_RIGHTS).sort(), known.split(", ").sort());

    const holders = {
      revoked: await create(cluster, "revoked --write main,ledger --monitor"),
      other: await create(cluster, "other --write other"),
      monitor: await create(cluster, "monitor --monitor"),
      reader: await create(cluster, "reader --read main,ledger"),
      writer: await create(cluster, "writer --write main,ledger"),
    };
    assertEquals((await cluster.client("token", "revoke", "revoked")).code, 0);
    const fill = (key: string) =>
      Promise.all(GUARDED.map((keyspace) => ask({ op: "put", keyspace, key, value: HIDDEN })));
    const data = async () =>
      (await Promise.all(GUARDED.map((keyspace) => ask({ op: "get", keyspace, key: KEY })))).join()
        .match(/"(value|stamp|expires)":[^{,]+/g)?.join();
    const setup = async () =>
      await ask({ op: "config", whole: true }) + await ask({ op: "fault", action: "list" });
    await Promise.all([fill(KEY), fill(`z${HIDDEN}`)]);
    const [attempts, setupBefore] = [
      [...wireAttempts(cluster), ...await httpAttempts(cluster)],
      await setup(),
    ];
    const tokenHashes = [...setupBefore.matchAll(/"hash":"(\w{64})"/g)].map(([, hash]) => hash!);
    assertEquals(tokenHashes.length, 4);

    const effectsOf = async (credential: string | undefined) => {
      const sets = {
        accepted: new Set<string>(),
        read: new Set<string>(),
        changed: new Set<string>(),
        named: new Set<string>(),
      };
      let before = await data();
      for (const [name, send] of attempts) {
        const answer = await send(credential);
        const what = name.replace(/ \w+$/, "");
        assert(!tokenHashes.some((hash) => answer.includes(hash)), `${what} shows the hash of a token`);
        if (answer.includes(HIDDEN)) sets.read.add(what);
        if (what !== "open" && !/^40[13] |"(unauthorized|forbidden)"/.test(answer)) sets.accepted.add(what);
        if (what !== "open" && name.endsWith(" main") && answer.includes("ledger")) sets.named.add(what);
        if (await data() === before) continue;
        sets.changed.add(what);
        await fill(KEY);
        before = await data();
      }
      return {
        accepted: [...sets.accepted],
        read: [...sets.read],
        changed: [...sets.changed],
        named: [...sets.named],
      };
    };
    const none = { accepted: [], read: [], changed: [], named: [] };
    assertEquals(await effectsOf(undefined), none);
    assertEquals(await effectsOf(holders.revoked), none);
    const members = [
      "status 0",
      "status 1",
      "config 0",
      "GET /kv-store/get_node_details",
      "GET /kv-store/get_all_replicas",
      "GET /v1/clock",
      "GET /peers",
      "GET /peers/healthcheck",
    ];
    assertEquals(await effectsOf(holders.other), { ...none, accepted: members });
    const monitor = await effectsOf(holders.monitor);
    assertEquals([monitor.read, monitor.changed], [[], []]);
    assertEquals(
      new Set(monitor.accepted),
      new Set([...members, "GET /v1/status", "GET /metrics", "GET /v1/cluster"]),
    );
    const [reader, writer] = [await effectsOf(holders.reader), await effectsOf(holders.writer)];
    assertEquals(reader.changed, []);
    assertEquals(
      [reader, writer].map(({ accepted }) => accepted.includes("DELETE /v1/keyspaces/{keyspace}/keys")),
      [false, true],
    );
    assertEquals(
      [reader, writer].map(({ accepted }) => accepted.filter((what) => what.includes("/locks/")).length),
      [0, 3],
    );
    assertEquals([...reader.accepted, ...writer.accepted].filter((what) => ADMINISTRATION.test(what)), []);
    // The samples do read and write where they may.
    assertEquals(
      [reader.read.length, writer.read.length, writer.changed.length],
      [15, 15, 16],
      JSON.stringify([reader, writer]),
    );
    assertEquals(await setup(), setupBefore);
  },
);

clusterTest(
  "rights: an update keeps the token, and its connections and watches follow at once",
  CLUSTER,
  async (cluster) => {
    const [{ host, port, httpPort }] = cluster.places as [TestMember];
    const token = await create(cluster, "shop --read main");
    await using kv = await connect({ addresses: `${host}:${port}`, token });
    const ledger = kv.keyspace("ledger");
    await assertRejects(() => ledger.put(KEY, "1"), QuartetError, "may not");
    const headers = { authorization: `Bearer ${token}` };
    const stream = await fetch(`http://${host}:${httpPort}/v1/keyspaces/main/watch`, { headers });
    const cache = await kv.cache();
    const watching = assertRejects(() => kv.watch().next(), QuartetError, "needs the right read");
    await kv.get(KEY);

    const { stdout } = await cluster.expectExit("token update shop --write ledger");
    assertEquals(stdout, "read: main → (none)\nwrite: (none) → ledger\n");
    await cluster.expectExit(`put ${KEY} ${HIDDEN}`);
    const streamed = await stream.text();
    assert(streamed.includes("forbidden") && !streamed.includes(HIDDEN), streamed);
    await watching;
    assertThrows(() => cache.get(KEY), QuartetError, "needs the right read");
    await assertRejects(() => kv.get(KEY), QuartetError, "may not");
    await ledger.put(KEY, "1");

    await cluster.expectExit("token update shop --read main");
    await eventually(() => attempt(() => cache.get(KEY)) === HIDDEN, {
      withinMs: 20_000,
      what: "the cache recovers",
    });
    const changes = async (rights: string): Promise<string[]> =>
      JSON.parse((await cluster.expectExit(`token update shop ${rights} --json`)).stdout).changes;
    assertEquals(await changes("--read main,ledger --monitor"), [
      "read: main → ledger,main",
      "monitor: no → yes",
    ]);
    assertEquals(await changes("--read ledger,main --monitor"), []);
    await cluster.expectExit("token update none --read main", 4);
    await cluster.expectExit("token update shop", 2);
  },
);

clusterTest("rights: a revocation ends connections and watches, and names a replica that it cannot reach", {
  ...CLUSTER,
  replicas: 3,
  keyspaces: { main: { ...TEXT, replication: 3, default_level: "ONE" } },
}, async (cluster) => {
  const [{ host, port, httpPort }] = cluster.places as [TestMember];
  const token = await create(cluster, "shop --read main");
  await using kv = await connect({ addresses: `${host}:${port}`, token });
  assertStringIncludes(
    (await assertRejects(() => kv.put(KEY, "1"), Error)).message,
    'the token shop may not do this: a write needs the right write for the keyspace "main"',
  );
  const headers = { authorization: `Bearer ${await create(cluster, "feed --read main")}` };
  const stream = await fetch(`http://${host}:${httpPort}/v1/keyspaces/main/watch`, { headers });
  for (const line of ["token revoke feed", `put ${KEY} ${HIDDEN}`]) {
    assertEquals((await cluster.client(...line.split(" "))).code, 0);
  }
  const streamed = await stream.text();
  assert(streamed.includes("the token feed is unknown or revoked") && !streamed.includes(HIDDEN), streamed);
  const watching = assertRejects(() => Array.fromAsync(kv.watch({ prefix: "" })), Error, "revoked");

  const printed = (await cluster.client("config")).stdout;
  assert(!/shop|token|hash/.test(printed), printed);
  assertEquals((await cluster.client("setting", "request_timeout_ms", "9000")).code, 0);
  assertEquals(JSON.parse((await cluster.client("token", "list", "--json")).stdout).tokens, [{
    name: "shop",
    read: ["main"],
    write: [],
    monitor: false,
  }]);
  const got = await runQuartet(["client", "--connect", `${host}:${port}`, "compact"], "", {
    QUARTET_TOKEN: token,
  });
  assertEquals(got.code, 8, got.stderr);

  await cluster.stop("r3");
  const revoked = await cluster.client("token", "revoke", "shop", "--timeout", "1500ms");
  assertEquals(revoked.code, 6, revoked.stderr);
  assertStringIncludes(revoked.stderr, "r3 could not be reached");
  await watching;
  await assertRejects(() => kv.get(KEY), Error, "revoked");
  await cluster.start("r3");
  assertStringIncludes(
    (await cluster.client("token", "revoke", "shop")).stderr,
    "no replica has a token shop",
  );
});

clusterTest(
  "rights: a token for another keyspace than the default one can use it, but must name it",
  CLUSTER,
  async (cluster) => {
    const [{ host, port }] = cluster.places as [TestMember];
    const token = await create(cluster, "shop --read ledger");
    const exitOf = async (line: string): Promise<number> =>
      (await runQuartet(["client", "--connect", `${host}:${port}`, ...line.split(" ")], "", {
        QUARTET_TOKEN: token,
      })).code;
    const lines = [
      "count",
      "count --keyspace ledger",
      "locate a --keyspace ledger",
      "inspect a --keyspace main",
    ];
    assertEquals(await Promise.all(lines.map(exitOf)), [2, 0, 0, 8]);
    await using kv = await connect({ addresses: `${host}:${port}`, token, keyspace: "ledger" });
    assert((await kv.transaction({ then: [{ op: "get", key: KEY }] })).succeeded);
  },
);

clusterTest(
  "rights: a lock needs the right write for its keyspace, and no other",
  CLUSTER,
  async (cluster) => {
    const { host, port } = cluster.places[0]!;
    const connectWith = async (line: string) =>
      connect({ addresses: `${host}:${port}`, token: await create(cluster, line), keyspace: "ledger" });
    await using writer = await connectWith("writer --write ledger");
    // The first write of a keyspace takes no shortcut, and the second lock does.
    for (const ticket of [/~[0-5]/, /~[6-9]/]) {
      assertMatch(String(await writer.withLock("a", ({ key }) => key)), ticket);
    }
    await using reader = await connectWith("reader --read ledger --write main");
    assertEquals((await assertRejects(() => reader.lock("a"), QuartetError)).code, "forbidden");
    assertEquals(await reader.count("lock/"), 0);
  },
);

clusterTest(
  "rights: a token without monitor gets no verdict that needs it, and no copies of other keyspaces",
  CLUSTER,
  async (cluster) => {
    const [{ host, port, httpPort }] = cluster.places as [TestMember];
    const [shop, monitor] = [
      await create(cluster, "shop --read main"),
      await create(cluster, "eye --monitor"),
    ];
    const run = (token: string, line: string) =>
      runQuartet(["client", "--connect", `${host}:${port}`, ...line.split(" ")], "", {
        QUARTET_TOKEN: token,
      });
    const expected = {
      "status --check": 8,
      "status": 0,
      "status --json": 0,
      "top --for 1ms": 0,
      "show events": 8,
      "wait safe-to-stop r2": 8,
    };
    assertEquals((await cluster.client("wait", "up")).code, 0);
    for (const [line, exit] of Object.entries(expected)) {
      const { code, stdout, stderr } = await run(shop, line);
      const text = stdout + stderr;
      assertEquals(
        [code, text.includes("the right monitor"), text.includes("healthy")],
        [exit, true, false],
        `${line}: ${text}`,
      );
    }
    assertEquals([(await run(shop, "wait up")).code, (await run(monitor, "show events")).code], [0, 0]);
    const statuses = await Promise.all(["main", "other", "none"].map(async (keyspace) => {
      const response = await fetch(`http://${host}:${httpPort}/v1/keyspaces/${keyspace}/copies/${KEY}`, {
        headers: { authorization: `Bearer ${shop}` },
      });
      await response.body?.cancel();
      return response.status;
    }));
    assertEquals(statuses, [200, 403, 403]);
    const { identity } = JSON.parse((await run(shop, "status --json")).stdout).replicas[0].status;
    const connection = await Connection.open({ host, port, secret: shop, timeoutMs: 20_000 });
    connection.close();
    assert(identity && connection.hello.identity === identity, "the hello and the status show the identity");
  },
);
