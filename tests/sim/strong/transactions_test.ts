/** Tests of transactions and increments on whole replicas. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import type { Condition, Operation, Request } from "../../../src/protocol/request.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const MAIN = { mode: "strong", keys: "text" } as const;
const ELECTION_MS = 500;

/** Three replicas with r1 as leader. */
function ledCluster(settings: Readonly<Record<string, number>> = {}): StagedCluster {
  const cluster = new StagedCluster({ memberCount: 3, main: MAIN, settings });
  cluster.tick(1000);
  assertEquals(cluster.stage("r1").status().groups![0]!.role, "leader");
  return cluster;
}

/** The answer to a client of `id` within `passMs`. */
function ask(cluster: StagedCluster, id: string, request: Request, passMs = 50): string {
  const stage = cluster.stage(id);
  const asked = stage.request(request);
  cluster.tick(passMs);
  return stage.outcome(asked);
}

/** The message of the failure of a request to `id`. */
function failureOf(cluster: StagedCluster, id: string, request: Request): string {
  const stage = cluster.stage(id);
  const asked = stage.request(request);
  cluster.tick(50);
  const { code, message } = stage.failure(asked);
  return `${code}: ${message}`;
}

function txn(
  given: {
    if?: readonly Condition[];
    then?: readonly Operation[];
    else?: readonly Operation[];
    keyspace?: string;
  },
): Request {
  return { op: "txn", if: [], then: [], else: [], ...given };
}

function add(key: string, by: number): Operation {
  return { op: "increment", key, by };
}

const READ: Request = txn({ then: [{ op: "get", key: "a" }, { op: "get", key: "b" }] });

Deno.test("A transaction and its receipt are the same through every replica", () => {
  const cluster = ledCluster();
  const transfer = txn({
    if: [{ key: "a", exists: true }],
    then: [add("a", -10), add("b", 10)],
    else: [{ op: "put", key: "a", value: "100" }],
  });
  assertEquals(ask(cluster, "r3", transfer), "else a=undefined");
  assertEquals(ask(cluster, "r2", transfer), "then a=90 b=10");
  assertEquals(ask(cluster, "r1", transfer), "then a=80 b=20");
  for (const id of ["r1", "r2", "r3"]) assertEquals(ask(cluster, id, READ), "then a=80 b=20");
  const stage = cluster.stage("r2");
  const asked = stage.request(transfer);
  cluster.tick(50);
  const result = stage.reply(asked);
  assert(result?.ok && result.value.kind === "transacted");
  const { results, receipt } = result.value;
  assertEquals(results.map(({ version }) => version), [receipt.version, receipt.version]);
  assertEquals([receipt.coordinator, receipt.level, receipt.required], ["r1", "LINEARIZABLE", 2]);
  assertEquals(ask(cluster, "r3", { op: "get", key: "a" }).slice(0, 8), "value 70");
});

Deno.test("An increment returns the new value, through every replica", () => {
  const cluster = ledCluster();
  assertMatch(ask(cluster, "r1", { op: "increment", key: "n" }), /^value 1 /);
  assertMatch(ask(cluster, "r2", { op: "increment", key: "n", by: 41 }), /^value 42 /);
  assertMatch(ask(cluster, "r3", { op: "increment", key: "n", by: -50 }), /^value -8 /);
  ask(cluster, "r1", { op: "put", key: "text", value: "x" });
  for (const id of ["r1", "r2"]) {
    assertEquals(ask(cluster, id, { op: "increment", key: "text" }), "conflict definite");
  }
  assertStringIncludes(
    failureOf(cluster, "r2", { op: "increment", key: "text" }),
    'key "text" holds a value that is not a counter',
  );
});

Deno.test("H19: increments and transactions happen once, although their answers are lost and leaders die", () => {
  const cluster = ledCluster();
  assertMatch(ask(cluster, "r2", { op: "increment", key: "n" }), /^value 1 /);
  cluster.isCarried = ({ message }) => message.type !== "forwarded";
  const stage = cluster.stage("r2");
  const asked = [
    stage.request({ op: "increment", key: "n" }),
    stage.request(txn({ if: [{ key: "a", absent: true }], then: [add("a", 1), { op: "get", key: "n" }] })),
  ];
  cluster.tick(100);
  assertEquals(asked.map((id) => stage.outcome(id)), ["waiting", "waiting"]);
  cluster.isCarried = () => true;
  cluster.crash("r1");
  cluster.tick(3 * ELECTION_MS);
  assertMatch(stage.outcome(asked[0]!), /^value 2 /);
  assertEquals(stage.outcome(asked[1]!), "then a=1 n=2");
  assertMatch(ask(cluster, "r3", { op: "get", key: "n" }), /^value 2 /);
});

Deno.test("A transaction that only reads is not in the log, and a leader without a majority does not answer it", () => {
  const cluster = ledCluster();
  ask(cluster, "r1", txn({ then: [add("a", 1), add("b", 2)] }));
  const { last } = cluster.stage("r1").status().groups![0]!;
  assertEquals(ask(cluster, "r1", READ), "then a=1 b=2");
  assertEquals(ask(cluster, "r3", READ), "then a=1 b=2");
  assertEquals(cluster.stage("r1").status().groups![0]!.last, last);
  cluster.isCarried = ({ message }) => message.type !== "group";
  assertEquals(ask(cluster, "r1", READ), "waiting");
  assertEquals(ask(cluster, "r1", READ, 3000), "no_leader definite");
});

Deno.test("Transactions are applied again after a crash of all replicas, and are part of snapshots", () => {
  const cluster = ledCluster({ value_bytes_max: 1024, segment_bytes: 65_536 });
  cluster.isCarried = ({ from, to }) => from !== "r3" && to !== "r3";
  ask(cluster, "r2", { op: "increment", key: "a" });
  for (let i = 0; i < 300; i++) {
    ask(
      cluster,
      i % 2 === 0 ? "r1" : "r2",
      txn({
        then: [add("a", 1), { op: "put", key: `k${i % 9}`, value: "x".repeat(400) }, { op: "get", key: "a" }],
      }),
    );
  }
  assertEquals(ask(cluster, "r1", READ), "then a=301 b=undefined");
  cluster.isCarried = () => true;
  cluster.tick(5000);
  assert(cluster.stage("r3").counter("received_group_snapshot") > 0);
  ask(cluster, "r1", txn({ then: [add("a", 1), add("b", 1)] }), 0);
  cluster.tick(50);
  for (const id of ["r1", "r2", "r3"]) cluster.crash(id);
  for (const id of ["r1", "r2", "r3"]) cluster.start(id);
  cluster.tick(3000);
  for (const id of ["r1", "r2", "r3"]) assertEquals(ask(cluster, id, READ), "then a=302 b=1");
  assertEquals(ask(cluster, "r1", { op: "transfer", keyspace: "main", to: "r3" }, 1000), "led");
  assertEquals(ask(cluster, "r3", READ), "then a=302 b=1");
  assertEquals(cluster.stage("r3").status().warnings ?? [], []);
});

Deno.test("A snapshot with the largest value and large results fits into lines", () => {
  const cluster = ledCluster();
  const large = "\0".repeat(cluster.stage("r1").config.settings.valueBytesMax);
  // So many that the log does not have all of them.
  for (let i = 0; i < 5; i++) {
    assertMatch(ask(cluster, "r1", { op: "put", key: "z", value: large }, 1100), /^written/);
  }
  ask(cluster, "r1", { op: "put", key: "a", value: "x".repeat(200_000) });
  assertMatch(ask(cluster, "r2", txn({ then: [{ op: "get", key: "a" }, add("n", 1)] }), 2500), /^then/);
  cluster.crash("r3");
  cluster.start("r3", { epoch: "f3" });
  cluster.tick(3000);
  assert(cluster.stage("r3").counter("received_group_snapshot") > 0);
  assertEquals(cluster.stage("r3").values("n"), ["1"]);
});

Deno.test("Invalid transactions are refused definitely, with the reason", () => {
  const cluster = new StagedCluster({
    memberCount: 3,
    main: MAIN,
    others: { bytes: { mode: "strong", keys: "byte" }, plain: { keys: "text" } },
    settings: { value_bytes_max: 300 },
  });
  cluster.tick(1000);
  const reason = (request: Request): string => failureOf(cluster, "r1", request);
  assertMatch(
    reason(txn({ keyspace: "plain", then: [add("n", 1)] })),
    /^malformed_request: "plain" is an eventual/,
  );
  assertMatch(
    reason({ op: "increment", keyspace: "plain", key: "n" }),
    /increments cannot be added up/,
  );
  assertMatch(reason(txn({ keyspace: "bytes", then: [{ op: "get", key: 256 }] })), /^key_out_of_range/);
  assertMatch(
    reason(txn({ keyspace: "bytes", then: [{ op: "delete", key: 7 }, { op: "put", key: "7", value: "x" }] })),
    /"then" writes the key "7" twice/,
  );
  const long = { op: "put", key: "long", value: "x".repeat(250) } as const;
  assertMatch(
    reason(txn({ then: [long, { ...long, key: "other" }] })),
    /^too_large: .*value_bytes_max is 300/,
  );
  ask(cluster, "r1", long);
  assertMatch(
    reason(txn({ then: [{ op: "get", key: "long" }] })),
    /^too_large: the transaction and its results are together larger/,
  );
  assertMatch(reason(txn({ then: [{ op: "get", key: "long" }, add("n", 1)] })), /^too_large/);
  assertEquals(ask(cluster, "r1", { op: "get", key: "n" }), "not_found definite acked=r1");
});

Deno.test("A session continues after a transaction: with its writes, and later than everything it has read", () => {
  const cluster = ledCluster();
  ask(cluster, "r1", { op: "put", key: "a", value: "1" });
  const stage = cluster.stage("r2");
  const sessionOf = (request: Request): string => {
    const asked = stage.request(request);
    cluster.tick(50);
    const result = stage.reply(asked);
    assert(result?.ok && "receipt" in result.value);
    return result.value.receipt.session!;
  };
  const first = sessionOf({ ...READ, session: "" } as Request);
  const second = sessionOf({ ...txn({ then: [add("a", 1)] }), session: first } as Request);
  assert(first < second);
  cluster.isCarried = ({ to }) => to !== "r3";
  const third = sessionOf({ ...txn({ then: [add("a", 1)] }), session: second } as Request);
  const late = cluster.stage("r3").request({ op: "get", key: "a", level: "ONE", session: third });
  assertEquals(cluster.stage("r3").outcome(late), "waiting");
  cluster.isCarried = () => true;
  cluster.tick(1000);
  assertMatch(cluster.stage("r3").outcome(late), /^value 3 /);
});

Deno.test("H15: a forwarded transaction with too large results fails as definite, even if its first answer was lost", () => {
  const cluster = ledCluster({ value_bytes_max: 1024 });
  for (const key of ["a", "b"]) {
    assertMatch(ask(cluster, "r1", { op: "put", key, value: "x".repeat(700) }), /^written/);
  }
  assertMatch(ask(cluster, "r2", { op: "put", key: "c", value: "1" }), /^written/);
  let lostCount = 0;
  cluster.isCarried = ({ message }) => message.type !== "forwarded" || ++lostCount > 1;
  const gets = ["a", "b"].map((key) => ({ op: "get", key }) as const);
  const request = txn({ then: [...gets, { op: "put", key: "c", value: "2" }] });
  assertEquals(ask(cluster, "r2", request, ELECTION_MS), "too_large definite");
  assertEquals(lostCount, 2);
});
