/** Tests of the client library, `src/client/library`, with replicas whose answers a test chooses. @module */
import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { getEventListeners } from "node:events";
import { ok } from "../../../src/base/failure.ts";
import { Caller, type CallerLink } from "../../../src/client/caller.ts";
import { Calls } from "../../../src/client/library/calls.ts";
import { connect } from "../../../src/client/library/connect.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { TcpLink } from "../../../src/client/tcp_link.ts";
import type { KeyOperation } from "../../../src/protocol/request.ts";
import { encodeSession, parseSession } from "../../../src/protocol/tokens.ts";
import { type Answer, errorOf, RECEIPT, type Received, ScriptedReplica } from "./scripted_replica.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { resultsOfFailed } from "../../harness/batches.ts";

const VERSION = RECEIPT.version;

/** Runs the test with a client of one replica that gives these answers in turn, and then the last one. */
async function withReplica(
  answers: readonly Answer[],
  { isStrong = false }: { readonly isStrong?: boolean },
  body: (kv: KvClient, received: readonly Received[], replica: ScriptedReplica) => Promise<void>,
): Promise<void> {
  let count = 0;
  const answer = (): Answer => answers[Math.min(count++, answers.length - 1)]!;
  await using replica = new ScriptedReplica(answer, { isStrong });
  await using kv = await connect({ addresses: replica.address, keyspace: "items", timeout_ms: 5000 });
  await body(kv, replica.received, replica);
}

/** The request without its id and the identity of the write. */
function fieldsOf({ id: _id, once: _once, ...fields }: Received): Record<string, unknown> {
  return fields;
}

Deno.test("a missing key is undefined, and a value comes with its version", () =>
  withReplica([errorOf("not_found"), { ...RECEIPT, value: "x" }], {}, async (kv, received) => {
    assertEquals(await kv.get("a", { level: "TWO" }), undefined);
    assertEquals(await kv.entry("a"), { key: "a", value: "x", version: VERSION });
    assertEquals(received.map(fieldsOf), [
      { op: "get", keyspace: "items", key: "a", level: "TWO" },
      { op: "get", keyspace: "items", key: "a" },
    ]);
  }));

Deno.test("read tells whether the absence of a key may be out of date, and has the context of its delete", () => {
  const missing = { ...errorOf("not_found") as object, version: VERSION, context: "c.1", maybe_stale: true };
  return withReplica([missing, errorOf("not_found"), { ...RECEIPT, value: "x" }], {}, async (kv) => {
    const known = { key: "a", version: VERSION, context: "c.1", maybe_stale: true };
    assertEquals<unknown>(await kv.read("a"), known);
    assertEquals<unknown>(await kv.read("a"), { key: "a" });
    assertEquals<unknown>(await kv.read("a"), { key: "a", value: "x", version: VERSION });
  });
});

Deno.test("increments, transactions and expiry have the fields of the wire protocol", () => {
  const results = [{ key: "a", version: VERSION }, { key: "n", value: "2", version: VERSION }];
  const answers = [RECEIPT, { ...RECEIPT, value: "43" }, { ...RECEIPT, succeeded: true, results }];
  return withReplica(answers, { isStrong: true }, async (kv, received) => {
    await kv.put("a", "100", { ttl_ms: 60_000 });
    assertEquals(await kv.increment("n", 2), 43);
    const then = [{ op: "put", key: "a", value: "90" }, { op: "increment", key: "n", by: 1 }] as const;
    const transaction = { if: [{ key: "a", value: "100" }, { key: "b", absent: true }], then } as const;
    assertEquals(await kv.transaction(transaction), { succeeded: true, results });
    assertEquals(received.map(fieldsOf), [
      { op: "put", keyspace: "items", key: "a", value: "100", ttl_ms: 60_000 },
      { op: "increment", keyspace: "items", key: "n", by: 2 },
      { op: "txn", keyspace: "items", ...transaction, else: [] },
    ]);
  });
});

Deno.test("compare-and-set takes a value, a version or no value, and a conflict is no error", () =>
  withReplica(
    [RECEIPT, errorOf("conflict"), RECEIPT, RECEIPT],
    { isStrong: true },
    async (kv, received) => {
      assertEquals((await kv.cas("a", undefined, "1"))?.version, VERSION);
      assertEquals(await kv.cas("a", "2", "3"), undefined);
      assert(await kv.cas("a", { version: 5 }, "4"));
      assert(await kv.cas("a", "4", null));
      assertEquals(received.map(({ op, value, expect }) => [op, value, expect]), [
        ["put", "1", { absent: true }],
        ["put", "3", { value: "2" }],
        ["put", "4", { version: 5 }],
        ["delete", undefined, { value: "4" }],
      ]);
    },
  ));

Deno.test("H19 a write to a strong keyspace is repeated under its number after a lost connection", () =>
  withReplica(["close", RECEIPT], { isStrong: true }, async (kv, received, { registered }) => {
    assertEquals((await kv.put("a", "1")).version, VERSION);
    const [first, second] = received.map(({ once }) => once as Record<string, unknown>);
    assertEquals(first, { client: registered[0], sequence: 0, acked_below: 0 });
    assertEquals(second, first);
    await Promise.all([kv.delete("b"), kv.delete("c")]);
    const later = received.slice(2).map(({ once }) => once as Record<string, unknown>);
    assertEquals(later.map(({ sequence, acked_below }) => [sequence, acked_below]), [[1, 1], [2, 1]]);
    assertEquals(new Set(registered).size, 1);
  }));

Deno.test("a write to an eventual keyspace is not repeated after a lost connection, and its outcome is unknown", () =>
  withReplica(["close", RECEIPT], {}, async (kv, received) => {
    const error = await assertRejects(() => kv.put("a", "1"), QuartetError);
    assertEquals([error.code, error.definite, received.length], ["connection_lost", false, 1]);
  }));

Deno.test("reads are repeated after any temporary failure, writes only if they were refused", () => {
  const refusals = [errorOf("unavailable"), errorOf("overloaded")];
  const read = ["close", errorOf("timeout"), ...refusals, { ...RECEIPT, value: "x" }] as const;
  return withReplica([...read, ...refusals, RECEIPT], {}, async (kv, received) => {
    assertEquals(await kv.get("a"), "x");
    await kv.put("a", "1");
    assertEquals(received.length, 8);
  });
});

Deno.test("H15 a refusal after an attempt that may have happened does not make the failure definite", () =>
  withReplica([RECEIPT, "close", errorOf("no_leader")], { isStrong: true }, async (kv) => {
    // The first write registers the client. Why: the registration must not run into a short timeout.
    await kv.put("a", "0");
    const error = await assertRejects(() => kv.put("a", "1", { timeout_ms: 300 }), QuartetError);
    assertEquals([error.code, error.definite], ["connection_lost", false]);
    const refused = await assertRejects(() => kv.put("a", "1", { timeout_ms: 300 }), QuartetError);
    assertEquals([refused.code, refused.definite], ["no_leader", true]);
  }));

Deno.test("H15 the lower limit of another replica does not decide about an earlier attempt", () =>
  withReplica(["close", errorOf("too_large")], { isStrong: true }, async (kv) => {
    const error = await assertRejects(() => kv.put("a", "1"), QuartetError);
    assertEquals([error.code, error.definite], ["connection_lost", false]);
  }));

Deno.test("a value that JSON cannot express is refused", () =>
  withReplica([RECEIPT], {}, async (kv) => {
    const error = await assertRejects(() => kv.get(5n as unknown as number), QuartetError, "BigInt");
    assertEquals(error.code, "malformed_request");
  }));

Deno.test("the outcome of a repeated write counts for its earlier attempts", () =>
  withReplica(["close", errorOf("conflict")], { isStrong: true }, async (kv) => {
    assertEquals(await kv.cas("a", "1", "2"), undefined);
  }));

Deno.test("an increment without an answer is unknown, whatever the connection says", () =>
  withReplica([RECEIPT, "silence"], { isStrong: true }, async (kv) => {
    // The first write registers the client. Why: the registration must not run into a short timeout.
    await kv.put("a", "0");
    const error = await assertRejects(() => kv.increment("n", 1, { timeout_ms: 200 }), QuartetError);
    assertEquals([error.code, error.definite], ["timeout", false]);
  }));

Deno.test("an aborted call ends at once: a read and an unsent write are definite, a sent write is unknown", () =>
  withReplica(["silence"], {}, async (kv, received) => {
    const outcomeOf = async (
      call: (signal: AbortSignal) => Promise<unknown>,
      { isEarly = false } = {},
    ): Promise<unknown> => {
      const controller = new AbortController();
      if (isEarly) controller.abort(new Error("stop"));
      const count = received.length;
      const called = assertRejects(() => call(controller.signal), QuartetError);
      if (!isEarly) await sent(received, count + 1);
      controller.abort(new Error("stop"));
      const { code, definite, message } = await called;
      assertStringIncludes(message, "stop");
      return [code, definite];
    };
    assertEquals(await outcomeOf((signal) => kv.get("a", { signal })), ["timeout", true]);
    assertEquals(await outcomeOf((signal) => kv.put("a", "1", { signal })), ["timeout", false]);
    assertEquals(await outcomeOf((signal) => kv.put("a", "1", { signal }), { isEarly: true }), [
      "timeout",
      true,
    ]);
    assertEquals(received.length, 2);
  }));

Deno.test("a client moves on when its replica goes away, and stays with the next one", async () => {
  await using second = new ScriptedReplica(() => ({ ...RECEIPT, value: "second" }));
  const first = new ScriptedReplica(() => ({ ...RECEIPT, value: "first" }));
  await using kv = await connect({ addresses: [first.address, second.address] });
  await kv.get("a");
  await first[Symbol.asyncDispose]();
  assertEquals(await Promise.all([kv.get("a"), kv.get("a")]), ["second", "second"]);
});

Deno.test("a session joins the tokens of concurrent answers, so that no write is missing in it", () => {
  const tokenOf = (vector: Record<string, number>, expiredMs: number): string =>
    encodeSession({ stamp: Math.max(...Object.values(vector)), vector, expiredMs });
  const [one, other] = [{ "r1.aa": 3584000000000000 }, { "r2.bb": 3584000000004096 }];
  const answers = [
    { ...RECEIPT, session: tokenOf(one, 1_700_000_000_005) },
    { ...RECEIPT, session: tokenOf(other, 1_700_000_000_000) },
  ];
  return withReplica([...answers, errorOf("not_found")], {}, async (kv, received) => {
    const session = kv.session();
    await Promise.all([session.put("a", "1"), session.put("b", "2")]);
    const { vector, expiredMs } = parseSession(session.sessionToken!)!;
    assertEquals([vector, expiredMs], [{ ...one, ...other }, 1_700_000_000_005]);
    await session.keyspace("others").get("a");
    await kv.session(session.sessionToken).get("a");
    await kv.get("a");
    const sent = received.map(({ session }) => session);
    assertEquals(sent, ["", "", session.sessionToken, session.sessionToken, undefined]);
  });
});

Deno.test("JSON and bytes are stored as text, and other text is reported", () =>
  withReplica([RECEIPT, RECEIPT, { ...RECEIPT, value: '{"n":1}' }, { ...RECEIPT, value: "AQL/" }], {}, async (
    kv,
    received,
  ) => {
    await kv.putJson("a", { n: 1 });
    const error = await kv.putJson("a", undefined).catch(({ message }) => message);
    assertEquals(error, "a value of type undefined cannot be written as JSON");
    await kv.putBytes("b", new Uint8Array([1, 2, 255]));
    assertEquals(received.map(({ value }) => value), ['{"n":1}', "AQL/"]);
    assertEquals(await kv.getJson("a"), { n: 1 });
    assertEquals(await kv.getBytes("b"), new Uint8Array([1, 2, 255]));
    await assertRejects(() => kv.getJson("b"), TypeError, 'key "b" is not JSON');
  }));

Deno.test("a scan continues after the last key of a page, even if the page is empty", () => {
  const { version: _version, acked: _acked, owed: _owed, repaired: _repaired, ...page } = RECEIPT;
  const entry = (key: string): Record<string, unknown> => ({ key, value: "x", version: VERSION });
  const pages = [
    { ...page, entries: [entry("a1")], more: true, last: "a3" },
    { ...page, entries: [], more: true, last: "a5" },
    { ...page, entries: [entry("a7")], more: false },
  ];
  return withReplica(pages, {}, async (kv, received) => {
    const keys: unknown[] = [];
    for await (const { key } of kv.scan("a")) keys.push(key);
    assertEquals([keys, received.map(({ after }) => after)], [["a1", "a7"], [undefined, "a3", "a5"]]);
    for await (const key of kv.keys({ prefix: "a" })) keys.push(key);
    assertEquals([keys.length, received[3]?.keys_only], [3, true]);
  });
});

Deno.test("a batch has a result for each operation, and one failure does not affect the others", () =>
  withReplica([{ ...RECEIPT, value: "x" }, RECEIPT, errorOf("too_large")], {}, async (kv) => {
    const [got, put, failed] = await resultsOfFailed(kv.batch([
      { op: "get", key: "a" },
      { op: "put", key: "b", value: "1" },
      { op: "put", key: "c", value: "2" },
    ]));
    assertEquals([got, put], [{ key: "a", value: "x", version: VERSION }, { key: "b", version: VERSION }]);
    assertEquals([failed?.key, failed?.error?.code], ["c", "too_large"]);
    const [unknown] = await resultsOfFailed(
      kv.batch([{ op: "PUT", key: "a", value: "1" } as unknown as KeyOperation]),
    );
    assertStringIncludes(unknown!.error!.message, '"op" is "PUT"; allowed: get, put');
  }));

Deno.test("the sum of an increment in a batch has all digits", () =>
  withReplica([{ ...RECEIPT, value: "9007199254740993" }], { isStrong: true }, async (kv) => {
    const results = await kv.batch([{ op: "increment", key: "n", by: 1 }]);
    assertEquals(results, [{ key: "n", value: "9007199254740993" }]);
  }));

const CURSOR = "5.0123456789abcdef";
/** The fields of an answer to a watch that do not matter here. */
const REPORT = { ok: true, replica: "r1", keyspace: "items" };

Deno.test("a watch begins with its call, continues at its cursor after a lost connection, and ends with its signal", () => {
  const change = { key: "a", value: "1", version: VERSION };
  const later = { ...REPORT, changes: [change], next: "6.0123456789abcdef" };
  const answers: Answer[] = [{ ...REPORT, changes: [], next: CURSOR }, "close", later];
  return withReplica([...answers, "silence"], {}, async (kv, received) => {
    const controller = new AbortController();
    const changes = kv.watch({ prefix: "a", signal: controller.signal });
    await sent(received, 1);
    assertEquals(await changes.next(), { done: false, value: { ...change, cursor: later.next } });
    await sent(received, 4);
    assertEquals(received.map(({ prefix, after }) => [prefix, after]), [
      ["a", undefined],
      ["a", CURSOR],
      ["a", CURSOR],
      ["a", later.next],
    ]);
    const next = changes.next();
    controller.abort();
    assertEquals(await next, { done: true, value: undefined });
  });
});

Deno.test("a watch reports its cursor after the changes before it, a lost leader, and a lost cluster", async () => {
  const later = "6.0123456789abcdef";
  const changed = (key: string): Answer => ({ ...REPORT, changes: [{ key, value: "1" }], next: later });
  const stale = { ...REPORT, changes: [], next: later, maybe_stale: true };
  const events: string[] = [];
  const first = [changed("a"), stale];
  await using replica = new ScriptedReplica(() =>
    first.shift() ?? (events.includes("unavailable") ? changed("b") : errorOf("unavailable"))
  );
  await using kv = await eventually(() => connect({ addresses: replica.address, timeout_ms: 500 }), {
    withinMs: 20_000,
    what: "the client connects within its short timeout",
  });
  const changes = kv.watch({
    after: CURSOR,
    onProgress: ({ next, maybe_stale }) => void events.push(maybe_stale ? "stale" : next),
    onFailure: ({ code }) => void events.push(code),
  });
  for await (const { key } of changes) {
    events.push(`${key}`);
    if (key === "b") break;
  }
  assertEquals(events, ["a", later, "stale", "unavailable", "b"]);
  assertEquals(replica.received[0]!.after, CURSOR);
});

Deno.test("the watches of a closed client end", () =>
  withReplica([{ ...REPORT, changes: [], next: CURSOR }, "silence"], {}, async (kv, received) => {
    const next = kv.watch("a").next();
    await sent(received, 2);
    kv.close();
    assertEquals(await next, { done: true, value: undefined });
    assertEquals(await kv.watch("a").next(), { done: true, value: undefined });
  }));

Deno.test("connect refuses wrong options, and names the way out", async () => {
  await assertRejects(() => connect({}), TypeError, "`addresses`");
  await assertRejects(() => connect({ addresses: "localhost" }), TypeError, "allowed: HOST:PORT");
  await assertRejects(() => connect({ addresses: "a:1", config: "b" }), TypeError, "use one of them");
  await assertRejects(() => connect({ config: "missing.toml" }), TypeError, "missing.toml");
});

Deno.test("a closed client refuses calls, and the process can end", () =>
  withReplica([RECEIPT], {}, async (kv, received) => {
    kv.close();
    const error = await assertRejects(() => kv.put("a", "1"), QuartetError);
    assertEquals([error.code, error.definite, received.length], ["unavailable", true, 0]);
  }));

Deno.test("a watch that has ended leaves no listener on its signal", () =>
  withReplica([{ ...REPORT, changes: [{ key: "a", version: VERSION }], next: CURSOR }], {}, async (kv) => {
    const { signal } = new AbortController();
    for await (const _ of kv.watch({ signal })) {
      assertEquals(getEventListeners(signal, "abort").length, 1);
      break;
    }
    assertEquals(getEventListeners(signal, "abort"), []);
  }));

Deno.test("a request that finds its replica down after the client was closed is not sent to another", async () => {
  const down = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { port } = down.addr;
  down.close();
  await using replica = new ScriptedReplica(() => RECEIPT);
  const replicas = [
    { id: "r1", host: "127.0.0.1", port },
    { id: "r2", host: "127.0.0.1", port: Number(replica.address.split(":")[1]) },
  ];
  const caller = new Caller({ link: new TcpLink({}), replicas, areAllMembers: true, timeoutMs: 5000 });
  const outcome = caller.request({ op: "put", keyspace: "items", key: "a", value: "1" });
  caller.close();
  const { result } = await outcome;
  assertEquals([result.ok, replica.received.length], [false, 0]);
});

Deno.test("the registration before a first write takes its time from that write", async () => {
  const times: number[] = [];
  const link: CallerLink = {
    attempt: ({ request, timeoutMs }, done) => {
      times.push(timeoutMs);
      const result = ok({ kind: "registered", client: "a" } as const);
      setTimeout(
        () => done(performance.now(), { kind: "answered", result }),
        request.op === "register" ? 50 : 0,
      );
    },
    another: () => link,
    onLost: () => {},
    learn: () => {},
    close: () => {},
  };
  const replicas = [{ id: "r1", host: "", port: 0 }];
  const caller = new Caller({ link, replicas, areAllMembers: true, timeoutMs: 1000 });
  const calls = new Calls(caller, { timeoutMs: 1000, attemptMs: 1000 });
  await calls.send({ op: "delete", key: "a" });
  calls.close();
  assertEquals(times.length, 2);
  assert(times[1]! <= 960, `the write has ${times[1]} ms`);
});

/** Waits until the replica has received so many requests. */
async function sent(received: readonly unknown[], count: number): Promise<void> {
  await eventually(() => received.length >= count, { withinMs: 10_000, what: `${count} requests arrive` });
}

Deno.test("ttl is sent as ttl_ms, and a transaction with an unknown field is not sent", () =>
  withReplica([errorOf("conflict")], { isStrong: true }, async (kv, received) => {
    const put = { op: "put", key: "a", value: "x", ttl: "1h30m" } as const;
    const misspelt = { If: [{ key: "a", absent: true }], then: [put] };
    await assertRejects(() => kv.transaction(misspelt), QuartetError, 'unknown field "If"');
    await assertRejects(() => kv.put("a", "x", { ttl: "soon" }), QuartetError, '"ttl" is "soon"');
    assertEquals(received, []);
    await assertRejects(() => kv.put("a", "x", { ttl: put.ttl }));
    await kv.cas("a", "w", "x", { ttl: put.ttl });
    await assertRejects(() => kv.batch([put]));
    await assertRejects(() => kv.transaction({ then: [put] }));
    const ttls = JSON.stringify(received).match(/"ttl\w*":[^,}]*/g);
    assertEquals(ttls, Array(4).fill('"ttl_ms":5400000'));
  }));
