/** Tests of the judges in `src/checker/calls/`: each accepts a right run, and objects to a wrong one. @module */
import { assertEquals } from "@std/assert";
import type { BrokenPromise, Call, StoredWrite } from "../../src/checker/calls/call.ts";
import { judgeRefusals, judgeRefusalsAfterFreezes } from "../../src/checker/calls/fail_fast.ts";
import { type BacklogOutcome, judgeBacklog, judgeHealthyCalls } from "../../src/checker/calls/healthy.ts";
import { judgeLimits } from "../../src/checker/calls/limits.ts";
import { judgeStreams, type StreamCall } from "../../src/checker/calls/outage.ts";
import { judgeProgress } from "../../src/checker/calls/progress.ts";
import { type Excuses, judgeReadYourWrites } from "../../src/checker/calls/read_your_writes.ts";
import { judgeWatch } from "../../src/checker/calls/watches.ts";
import { judgeAtMostOnce, judgeCallOrder, judgeWriteOrder } from "../../src/checker/calls/writes.ts";
import type { Operation } from "../../src/checker/history/history.ts";

type Fields = Partial<Operation> & Partial<Omit<Call, "operation">>;

/** A successful call of program 1 through r1. */
function call(op: Operation["op"], invokedMs: number, endedMs: number, fields: Fields = {}): Call {
  const plain = { client: 1, key: "k", required: 2, coordinator: "r1", outcome: "ok", acked: [] } as const;
  return {
    program: 1,
    keyspace: "main",
    limitMs: 1000,
    pausedMs: 0,
    standstills: [],
    isQueued: false,
    releasedMs: invokedMs,
    sentMs: invokedMs,
    sentTo: ["r1"],
    hasFallenBack: false,
    ...fields,
    operation: { ...plain, op, invokedMs, endedMs, ...fields },
  };
}

function unknown(op: Operation["op"], invokedMs: number, gaveUpMs: number, fields: Fields = {}): Call {
  return call(op, invokedMs, Infinity, { outcome: "info", code: "timeout", gaveUpMs, ...fields });
}

function at(stamp: number, value?: string): Fields {
  return { version: { stamp, origin: "r1" }, value };
}

function stored(stamp: number, value: string | null): StoredWrite {
  return { stamp, origin: "r1", value, atMs: 5 };
}

function kinds(broken: readonly BrokenPromise[]): string {
  return broken.map(({ kind }) => kind).join();
}

Deno.test("A call is late after its limit, and only the default limit leaves out five freezes", () => {
  const judge = (endedMs: number, fields?: Fields): string =>
    kinds(judgeLimits([call("get", 0, endedMs, fields)]));
  const still = (...spans: [number, number][]): Fields => ({
    standstills: spans.map(([beginMs, endMs]) => ({ beginMs, endMs })),
  });
  assertEquals([judge(1040), judge(1100)], ["", "late"]);
  assertEquals([judge(50, { abortedMs: 50 }), judge(55, { abortedMs: 50 })], ["", "abort_ignored"]);
  assertEquals([judge(1400, still([0, 400])), judge(1400, still([990, 1390]))], ["late", ""]);
  const sixTimes = Array.from(
    { length: 6 },
    (_, index): [number, number] => [500 * index, 500 * index + 400],
  );
  const frozen = { ...still(...sixTimes), hasDefaultLimit: true };
  assertEquals([judge(3000, frozen), judge(3400, frozen)], ["", "late"]);
  assertEquals(judge(1200, { ...still([0, 200], [300, 500]), hasDefaultLimit: true }), "late");
});

Deno.test("The limit of an unsent call begins again when a call ahead of it is answered", () => {
  const behind = (first: Call, fields: Fields = {}): string =>
    kinds(judgeLimits([first, call("put", 1, 1500, { sentMs: 500, ...fields })]));
  const [answered, ofOtherKey] = [call("put", 0, 500), call("get", 0, 500, { key: "other" })];
  assertEquals([behind(answered), behind(answered, { sentMs: 1 })], ["", "late"]);
  assertEquals([behind(ofOtherKey), behind(ofOtherKey, { isQueued: true })], ["late", ""]);
  assertEquals(behind(unknown("put", 0, 500), { isQueued: true }), "late");
  const behindTimeout = (fields: Fields): string =>
    kinds(
      judgeLimits([
        unknown("delete", 0, 900, fields),
        call("delete", 1, 1500, { ...fields, hasDefaultLimit: true }),
      ]),
    );
  assertEquals([behindTimeout({}), behindTimeout({ hasSteps: true })], ["late", ""]);
});

Deno.test("In a healthy cluster a call fails only if its program has hurried it", () => {
  const judge = (each: Call): string => kinds(judgeHealthyCalls([each], 1000));
  const timedOut = (fields?: Fields): string => judge(unknown("put", 0, 9, fields));
  assertEquals(
    [judge(call("put", 0, 9)), judge(call("put", 0, 9, { outcome: "fail", code: "conflict" }))],
    ["", ""],
  );
  assertEquals([timedOut(), timedOut({ limitMs: 5 }), timedOut({ abortedMs: 9 })], ["failed", "", ""]);
});

Deno.test("A healthy cluster may be unavailable only while its replicas still connect", () => {
  const judge = (invokedMs: number, code: "unavailable" | "timeout"): string =>
    kinds(judgeHealthyCalls([unknown("put", invokedMs, invokedMs + 9, { code })], 1000));
  assertEquals(judge(999, "unavailable"), "");
  assertEquals(judge(1000, "unavailable"), "failed");
  assertEquals(judge(999, "timeout"), "failed");
});

Deno.test("In an outage a call is answered promptly if it can be served, and otherwise ends within its limit", () => {
  const outage = { beginMs: 1000, endMs: 20_000, requestTimeoutMs: 2000, sides: [["r1"], ["r2", "r3"]] };
  const judge = (...given: Partial<StreamCall>[]): string => {
    const prompt = { holders: ["r2", "r3"], requiredCount: 2, invokedMs: 8000, endedMs: 8010 };
    const calls = given.map((fields) => ({ ...prompt, ...fields }));
    return kinds(judgeStreams([{ keyspace: "main", name: "puts", limitMs: 5000, calls }], outage));
  };
  assertEquals(judge({}), "");
  assertEquals(judge({ error: "refused" }), "failed");
  assertEquals(judge({ endedMs: 9000 }), "delayed");
  assertEquals(judge({ invokedMs: 4000 }), "");
  const split = { holders: ["r1", "r2"], error: "refused" };
  assertEquals(judge({ ...split, endedMs: 13_000 }), "");
  assertEquals(judge({ ...split, endedMs: 13_100 }), "late");
  assertEquals(judge({ ...split, endedMs: Infinity }), "late");
  assertEquals(judge({ ...split, invokedMs: 19_000, endedMs: 25_000 }), "");
  assertEquals(judge({ endedMs: 8200 }, { ...split, endedMs: 13_100 }), "");
  assertEquals(judge({ ...split, endedMs: 13_100 }, { endedMs: 8200 }), "late");
  assertEquals(judge({ holders: ["r1"], requiredCount: 1 }, { endedMs: 9000 }), "");
});

Deno.test("In an outage the answer to a later call restarts a limit only in the same queue, and only at first", () => {
  const outage = { beginMs: 1000, endMs: 20_000, requestTimeoutMs: 2000, sides: [["r2", "r3"]] };
  const refused = { holders: ["r1", "r2"], requiredCount: 2, invokedMs: 6000, endedMs: 11_500, error: "no" };
  const judge = (keyspace: string, name: string, endedMs: number): string => {
    const answered = { holders: ["r2", "r3"], requiredCount: 2, invokedMs: 6100, endedMs };
    return kinds(judgeStreams([
      { keyspace: "main", name: "puts", limitMs: 5000, calls: [refused] },
      { keyspace, name, limitMs: 5000, calls: [answered] },
    ], outage));
  };
  assertEquals(judge("main", "puts", 6500), "");
  assertEquals(judge("main", "puts", 6400), "late");
  assertEquals(judge("main", "puts", 7000), "late");
  assertEquals(judge("main", "gets", 6500), "late");
  assertEquals(judge("items", "puts", 6500), "late");
});

Deno.test("If no side of a partition can serve all calls, any answer restarts the limits of its queue", () => {
  const outage = { beginMs: 1000, endMs: 20_000, requestTimeoutMs: 2000, sides: [["r1"], ["r2", "r3"]] };
  const refused = { holders: ["r1", "r2"], requiredCount: 2, invokedMs: 8000, endedMs: 14_000, error: "no" };
  const judge = (...holders: string[]): string => {
    const served = holders.map((id) => ({ holders: [id], requiredCount: 1, invokedMs: 9000, endedMs: 9010 }));
    const calls = [refused, ...served];
    return kinds(judgeStreams([{ keyspace: "main", name: "puts", limitMs: 5000, calls }], outage));
  };
  assertEquals(judge("r1", "r2"), "");
  assertEquals(judge("r2", "r3"), "late");
  const answered = [9000, 19_000].flatMap((invokedMs) =>
    ["r1", "r2"].map((id) => ({ holders: [id], requiredCount: 1, invokedMs, endedMs: invokedMs + 10 }))
  );
  const calls = [{ ...refused, endedMs: Infinity }, ...answered];
  const stalled = judgeStreams([{ keyspace: "main", name: "puts", limitMs: 5000, calls }], outage);
  assertEquals(kinds(stalled), "late", "an answer does not revive a limit that has run out");
});

const REFUSED = "not sent (fail_fast): no leader";

/** A call that needs two of three replicas, and is refused at once. */
function refusedAt(invokedMs: number): StreamCall {
  return { holders: ["r1", "r2", "r3"], requiredCount: 2, invokedMs, endedMs: invokedMs + 1, error: REFUSED };
}

Deno.test("With fail_fast, calls are refused at once when a majority or all replicas have been lost for long enough", () => {
  const judge = (
    last: Partial<StreamCall>,
    { sides = [["r1"]], needsLeader = true, requestTimeoutMs = 2000 } = {},
  ): string => {
    const earlier = Array.from(
      { length: 12 },
      (_, index) => ({ ...refusedAt(1000 * index), error: "timeout" }),
    );
    const calls = [...earlier, { ...refusedAt(12_000), ...last }];
    const stream = { keyspace: "main", name: "puts", limitMs: 1000, needsLeader, freezes: [], calls };
    const outage = { beginMs: 0, endMs: 20_000, requestTimeoutMs, sides };
    return kinds(judgeRefusals(stream, outage, { requestTimeoutMs, attemptMs: 2500, callMs: 1000 }));
  };
  const slow = { error: "timeout" };
  assertEquals(judge({}), "");
  assertEquals(judge(slow), "not_refused");
  assertEquals(judge({ endedMs: 12_500 }), "not_refused");
  assertEquals(judge(slow, { requestTimeoutMs: 5000 }), "", "the probes take longer");
  assertEquals(judge(slow, { sides: [["r1", "r2"]] }), "", "a majority is left");
  assertEquals(judge(slow, { needsLeader: false }), "", "an eventual keyspace lacks its quorum");
  assertEquals(judge(slow, { needsLeader: false, sides: [[]] }), "not_refused");
});

Deno.test("With fail_fast, no call is refused after a freeze at whose end the cluster had recovered", () => {
  const judge = (beginMs: number, endMs: number, call: StreamCall): string => {
    const stream = { keyspace: "main", name: "puts", limitMs: 5000, needsLeader: true };
    return kinds(
      judgeRefusalsAfterFreezes({ ...stream, freezes: [{ beginMs, endMs }], calls: [call] }, 10_000),
    );
  };
  assertEquals(judge(9000, 14_000, refusedAt(14_000)), "stale_refusal");
  assertEquals(judge(9000, 14_000, { ...refusedAt(14_000), error: "timeout" }), "");
  assertEquals(judge(9000, 14_000, refusedAt(8999)), "", "the call came before the freeze");
  assertEquals(judge(9000, 11_000, refusedAt(11_000)), "", "the cluster may have no leader yet");
  assertEquals(judge(13_500, 14_000, refusedAt(14_000)), "", "the freeze was short");
});

Deno.test("A backlog ends without a failure, keeps its lease, and leaves the values of its writes", () => {
  const expected = new Map([["k", "2"]]);
  const right = { keyspace: "main", name: "2 puts", errors: [], rejectedCount: 0, expected, found: expected };
  const judge = (fields: Partial<BacklogOutcome>): string => kinds(judgeBacklog({ ...right, ...fields }));
  assertEquals(
    [judge({}), judge({ errors: ["timeout"] }), judge({ found: undefined })],
    ["", "failed", "unfinished"],
  );
  assertEquals([judge({ lostLease: "expired" }), judge({ rejectedCount: 1 })], ["lease_lost", "rejected"]);
  assertEquals(judge({ wrongResult: "update 2 of key k returned 1" }), "wrong_result");
  for (const found of [new Map(), new Map([["k", "1"]]), new Map([...expected, ["other", "1"]])]) {
    assertEquals(judge({ found }), "wrong_value");
  }
});

Deno.test("A put is stored once at most, and not after a definite failure", () => {
  const judge = (put: Call, ...stamps: number[]): string =>
    kinds(
      judgeAtMostOnce({ calls: [put], stored: stamps.map((each) => stored(each, "a")) }, { siblings: false }),
    );
  const [lost, refused] = [
    unknown("put", 0, 9, { value: "a" }),
    call("put", 0, 9, { value: "a", outcome: "fail" }),
  ];
  assertEquals([judge(lost), judge(lost, 1), judge(lost, 1, 2)], ["", "", "put_twice"]);
  assertEquals([judge(refused), judge(refused, 1)], ["", "definite_failure"]);
});

Deno.test("Each tombstone needs a delete of its own that may have happened, except with siblings", () => {
  const judge = (calls: Call[], { siblings } = { siblings: false }): string =>
    kinds(judgeAtMostOnce({ calls, stored: [stored(1, null), stored(2, null)] }, { siblings }));
  const done = call("delete", 0, 9, at(2));
  assertEquals([judge([done]), judge([done], { siblings: true })], ["surplus_delete", ""]);
  assertEquals(judge([done, unknown("delete", 1, 9)]), "");
  assertEquals(judge([done, unknown("delete", 6, 9)]), "surplus_delete");
  assertEquals(judge([done, call("delete", 1, 9, { outcome: "fail" })]), "surplus_delete");
});

Deno.test("An acknowledged write wins over the writes of its program that had ended, with any outcome", () => {
  const judge = (value: string | null, ...earlier: Call[]): string =>
    kinds(judgeWriteOrder({
      calls: [...earlier, call("put", 10, 20, at(1, "b"))],
      stored: [stored(2, value), stored(1, "b")],
    }));
  assertEquals(judge("a", call("put", 0, 9, at(2, "a"))), "after_acknowledged");
  assertEquals(judge("a", unknown("put", 0, 9, { value: "a" })), "after_unknown");
  assertEquals(judge(null, unknown("delete", 0, 9)), "after_unknown");
  assertEquals(judge("a", call("put", 0, 11, at(2, "a"))), "");
  assertEquals(judge("a", call("put", 0, 9, { ...at(2, "a"), program: 2 })), "");
  assertEquals(judge(null, unknown("delete", 0, 9), unknown("delete", 1, 9, { program: 2 })), "");
});

Deno.test("Overlapping writes keep the order of their calls, unless one was forwarded", () => {
  const judge = (stamp: number, fields?: Fields): string => {
    const calls = [call("put", 0, 9, at(2, "a")), call("put", 1, 9, { ...at(stamp, "b"), ...fields })];
    return kinds(judgeCallOrder({ calls, stored: [] }));
  };
  assertEquals([judge(3), judge(1), judge(1, { sentTo: ["r2"] })], ["", "overtaken", ""]);
});

Deno.test("A get shows the write of its program or a later one, unless it has an excuse", () => {
  const judge = (
    get: Fields,
    put: Fields = {},
    given: Partial<Excuses> = {},
    writes: StoredWrite[] = [],
  ): string => {
    const calls = [call("put", 0, 9, { ...at(2, "b"), ...put }), call("get", 10, 20, get)];
    const excuses = {
      copies: 3,
      mayForward: false,
      diskLosses: [],
      wasAway: () => false,
      wasCutOff: () => false,
      wasHealthy: () => false,
      ...given,
    };
    return kinds(judgeReadYourWrites({ calls, stored: writes }, excuses));
  };
  const [old, away] = [at(1, "a"), { wasAway: () => true }];
  assertEquals([judge(at(2, "b")), judge(at(3, "c")), judge(old), judge({})], ["", "", "stale", "stale"]);
  assertEquals([judge({}, {}, {}, [stored(3, null)]), judge({}, {}, {}, [stored(1, null)])], ["", "stale"]);
  assertEquals(judge({ ...old, hasFallenBack: true }), "");
  assertEquals([judge(old, { required: 1 }, away), judge(old, {}, away)], ["", "stale"]);
  assertEquals([1, 2, 3].map((required) => judge({ ...old, required }, { required: 1 })), [
    "stale",
    "",
    "stale",
  ]);
  const [marked, cut] = [{ ...old, required: 1, maybeStale: true } as const, { wasCutOff: () => true }];
  assertEquals(judge(marked, { required: 1 }, cut), "");
  assertEquals(judge(marked, { required: 1 }), "stale");
  assertEquals(judge(marked, { required: 2 }, cut), "stale");
  assertEquals(judge({ ...old, required: 1 }, { required: 1 }, cut), "stale");
  assertEquals(judge(old, {}, { diskLosses: [{ replica: "r1", atMs: 9 }] }), "");
  const through = (id: string, required: number): Fields => ({ sentTo: [id], required });
  const forwarded = (get: Fields, { isHealthy }: { isHealthy: boolean }): string =>
    judge({ ...old, ...get }, through("r1", 1), { mayForward: true, wasHealthy: () => isHealthy });
  assertEquals([1, 2, 3].map((count) => forwarded(through("r1", count), { isHealthy: true })), [
    "stale",
    "stale",
    "stale",
  ]);
  assertEquals([1, 2, 3].map((count) => forwarded(through("r1", count), { isHealthy: false })), [
    "",
    "",
    "stale",
  ]);
  assertEquals([1, 2, 3].map((count) => forwarded(through("r2", count), { isHealthy: true })), [
    "stale",
    "",
    "stale",
  ]);
});

Deno.test("A strong watch has no gap or repeat, and never goes back", () => {
  const puts = [1, 2, 3].map((stamp) => call("put", 0, 9, at(stamp, `v${stamp}`)).operation);
  const judge = (...stamps: number[]): string => {
    const changes = stamps.map((stamp) => ({ atMs: 9, stamp, value: `v${stamp}` }));
    return kinds(judgeWatch({ program: 1, keyspace: "main", key: "k", changes }, puts));
  };
  assertEquals(
    [judge(1, 2, 3), judge(2), judge(1, 3), judge(2, 2), judge(2, 1)],
    ["", "", "gap", "repeat", "back"],
  );
});

Deno.test("A watch may report the expiry of a value with the stamp of that value, but only once", () => {
  const put = { atMs: 9, stamp: 1, value: "v" };
  const expiry = { atMs: 9, stamp: 1, isExpiry: true };
  const verdicts = [[put, expiry], [put, expiry, expiry], [put, { atMs: 9, stamp: 1 }]].map((changes) =>
    kinds(judgeWatch({ program: 1, keyspace: "main", key: "k", changes }, []))
  );
  assertEquals(verdicts, ["", "repeat", "repeat"]);
});

Deno.test("A program behind a balancer leaves a replica without a majority", () => {
  const judge = (...replicas: string[]): string =>
    kinds(
      judgeProgress(
        replicas.map((cutOff, index) =>
          call("get", 1000 * index, 1000 * index + 999, { outcome: "fail", code: "unavailable", cutOff })
        ),
      ),
    );
  assertEquals([judge("r1", "r1"), judge("r1", "r2", "r1"), judge("r1", "r1", "r1")], ["", "", "cut_off"]);
});

Deno.test("A write waits only for writes of its own keyspace", () => {
  const judge = (keyspace: string, releasedMs: number): string =>
    kinds(judgeProgress([
      unknown("put", 0, 900, { keyspace }),
      call("put", 10, 950, { releasedMs, sentMs: 900 }),
      call("put", 20, 30, { key: "other" }),
    ]));
  assertEquals([judge("items", 11), judge("main", 900), judge("items", 900)], ["", "", "other_keyspace"]);
  const brief = call("put", 0, 100, { keyspace: "items" });
  const late = [brief, call("put", 10, 950, { releasedMs: 900 }), call("put", 20, 30, { key: "other" })];
  assertEquals(kinds(judgeProgress(late)), "");
});
