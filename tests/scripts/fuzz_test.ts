/**
 * Tests of the parts of `deno task fuzz`: what attackers send, the checks of answers, and the judge.
 * @module
 */
import { assert, assertEquals, assertRejects, assertStringIncludes, assertThrows } from "@std/assert";
import { parseFuzzOptions } from "../../scripts/fuzz.ts";
import { ATTACKS, type Scene } from "../../scripts/fuzz/attacks.ts";
import { Budget } from "../../scripts/fuzz/budget.ts";
import { faultObjection, faultThatIs } from "../../scripts/fuzz/faults.ts";
import { openAndReset } from "../../scripts/fuzz/hostile_connection.ts";
import { costly, drawHttp, GUARDED, OPEN, proofOf, SMUGGLED } from "../../scripts/fuzz/http.ts";
import { growthOf, judge, type Observations } from "../../scripts/fuzz/judge.ts";
import { isExplained, Latencies, type Undone } from "../../scripts/fuzz/latencies.ts";
import { HOSTILE_TEXT, mutateBytes, mutateJson } from "../../scripts/fuzz/mutation.ts";
import { draw, drawText } from "../../scripts/fuzz/pattern.ts";
import { KnownKey } from "../../scripts/fuzz/polite_client.ts";
import { MESSAGE, REQUEST } from "../../scripts/fuzz/wire.ts";
import { fail, ok, type Result } from "../../src/base/failure.ts";
import { Random } from "../../src/base/random.ts";
import { parseClusterConfig } from "../../src/config/cluster.ts";
import { Faults } from "../../src/host/faults.ts";
import { ChunkedBody } from "../../src/http/server/chunked_body.ts";
import { parseRequestHead } from "../../src/http/server/request_head.ts";
import type { Failure } from "../../src/protocol/failure.ts";
import { parseMessageLine } from "../../src/transport/codec/message.ts";
import { encodeReply } from "../../src/transport/codec/reply.ts";
import { parseRequestLine } from "../../src/transport/codec/request.ts";

Deno.test("Requests and messages that the fuzzer draws as valid are valid", () => {
  const random = new Random(1);
  for (let count = 0; count < 1000; count++) {
    const requests = parseRequestLine(drawText(random, REQUEST));
    assert(requests.ok && requests.value[0]!.isRequest, JSON.stringify(requests));
    const message = drawText(random, [MESSAGE]);
    assertEquals(parseMessageLine(message)?.skippedCount, 0, message);
  }
});

Deno.test("The fuzzer's correct faults are accepted where faults are on, and wrong ones are refused", () => {
  const random = new Random(2);
  const replica = new Faults({
    selfId: "r1",
    memberIds: ["r1", "r2", "r3", "r4", "r5"],
    nowMs: () => 0,
    after: () => () => {},
    draw: () => 0.5,
    onChange: () => {},
  });
  for (let count = 0; count < 4000; count++) {
    const line = drawText(random, faultThatIs(count % 2 === 0 ? "correct" : "wrong"));
    const requests = parseRequestLine(line);
    assert(requests.ok);
    const parsed = requests.value[0]!;
    const request = parsed.isRequest && parsed.request.op === "fault" ? parsed.request : undefined;
    const result = parsed.isRequest ? replica.answer(request!) : fail(parsed.failure);
    const objection = faultObjection(encodeReply(parsed.id!, result), { faults: true });
    assertEquals(objection, undefined, line);
  }
});

Deno.test("The fuzzer objects to wrong answers to a fault", () => {
  const done = { ok: true, faults: [{ kind: "pause", left_ms: 10 }] };
  const refused = { ok: false, error: "malformed_request", definite: true };
  const cases: readonly [string, object, boolean, string | undefined][] = [
    ["wrong 1", done, true, "was accepted"],
    ["wrong 1", { ...refused, error: "internal" }, true, "not with malformed_request"],
    ["wrong 1", { ...refused, definite: false }, true, "not with malformed_request"],
    ["wrong 1", refused, true, undefined],
    ["correct 1", refused, true, "was rejected"],
    ["correct 1", { ok: true }, true, "was rejected"],
    ["correct 1", { ok: true, faults: [{ kind: "pause", left_ms: 60_000 }] }, true, "lasts longer"],
    ["correct 1", { ok: false, error: "overloaded" }, true, undefined],
    ["correct 1", { ok: true }, false, "was accepted"],
    ["correct 1", refused, false, undefined],
    ["changed 1", done, false, "faults are disabled"],
  ];
  for (const [id, answer, faults, objection] of cases) {
    const seen = faultObjection(JSON.stringify({ id, ...answer }), { faults });
    assertEquals(seen?.includes(objection ?? "") ?? false, objection !== undefined, `${id} ${seen}`);
  }
  assertStringIncludes(faultObjection("null", { faults: true }) ?? "", "not a JSON object");
});

Deno.test("Mutations follow from the seed, mostly make a line invalid, and make no parser throw", () => {
  const lines = (seed: number): string[] => {
    const random = new Random(seed);
    return Array.from({ length: 500 }, () => {
      const bytes = mutateBytes(random, drawText(random, REQUEST));
      return [mutateJson(random, draw(random, REQUEST)), new TextDecoder().decode(bytes)];
    }).flat();
  };
  const drawn = lines(7);
  assertEquals(drawn, lines(7));
  assert(drawn.join() !== lines(8).join());
  let refusedCount = 0;
  for (const line of drawn) {
    const requests = parseRequestLine(line);
    if (!requests.ok || requests.value.some(({ isRequest }) => !isRequest)) refusedCount++;
    parseMessageLine(line);
  }
  assert(
    refusedCount > drawn.length / 3 && refusedCount < drawn.length,
    `${refusedCount} of ${drawn.length}`,
  );
});

function sceneOf(secret?: string, seed = 5): Scene {
  const config = parseClusterConfig({
    cluster: "fuzz",
    default_keyspace: "main",
    ...(secret === undefined ? {} : { secret }),
    replica: [{ id: "r1", address: "127.0.0.1:7411" }],
    keyspace: { main: { keys: "byte", partitioner: "all", replication: 1, default_level: "ONE" } },
  });
  assert(config.ok, JSON.stringify(config));
  return { random: new Random(seed), config: config.value, usedHello: "", server: undefined as never };
}

Deno.test("An early reset reaches the listener as an error, not as the end of the input", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const budget = new Budget();
  await openAndReset({ host: "127.0.0.1", port: listener.addr.port }, budget);
  assertEquals([budget.spent.opened, budget.openCount], [1, 0]);
  // Which of the two calls fails depends on the system.
  await assertRejects(async () => {
    using socket = await listener.accept();
    await socket.read(new Uint8Array(1));
  });
});

Deno.test("The same seed makes the same attacks", () => {
  for (const [name, { as, steps }] of Object.entries(ATTACKS)) {
    // A hello has a nonce, and messages of peers have times.
    if (as === "guest" || as === "peer") continue;
    assertEquals([...steps(sceneOf())], [...steps(sceneOf())], name);
  }
});

Deno.test("The fuzzer objects to answers for attackers without the secret, and to answers for smuggled requests", () => {
  const objects = (name: string, line: string, secret?: string): boolean =>
    ATTACKS[name]!.check!(line, sceneOf(secret)) !== undefined;
  const secret = "a secret of sixteen characters";
  for (const name of ["junk", "first_line", "replayed_proof", "reflected_proof", "wrong_hello"]) {
    assert(objects(name, '{"welcome":{}}', secret) && objects(name, '{"id":1,"ok":true}', secret), name);
    assert(!objects(name, '{"id":1,"ok":false}', secret) && !objects(name, '{"id":1,"ok":true}'), name);
  }
  assert(objects("http_unproven", "HTTP/1.1 200 OK\r", secret));
  assert(!objects("http_unproven", "HTTP/1.1 401 Unauthorized\r", secret));
  assert(objects("http_smuggled", '{"error":{}}HTTP/1.1 200 OK\r'));
  assert(!objects("http_smuggled", "HTTP/1.1 400 Bad Request\r"));
});

Deno.test("Random valid HTTP is parsed as one request, and smuggled requests are refused", () => {
  const random = new Random(9);
  for (let count = 0; count < 1000; count++) {
    const text = drawHttp(random, count % 4 === 0 ? OPEN : GUARDED, proofOf("a secret"));
    const end = text.indexOf("\r\n\r\n");
    const head = parseRequestHead(text.slice(0, end));
    assert(head.ok, text.slice(0, 300));
    const body = new TextEncoder().encode(text.slice(end + 4));
    if (head.value.length === "chunked") {
      assertEquals(new ChunkedBody(1e6).feed(body), { state: "ended", used: body.length }, text);
    } else assertEquals(head.value.length, body.length, text);
    assertStringIncludes(text, "\r\nAuthorization: Bearer a secret\r\n");
  }
  for (let count = 0; count < 500; count++) {
    const text = drawText(random, SMUGGLED);
    assert(!parseRequestHead(text.slice(0, text.indexOf("\r\n\r\n"))).ok, text);
    const expensive = drawText(random, costly(""));
    parseRequestHead(expensive.slice(0, expensive.indexOf("\r\n\r\n")));
  }
});

Deno.test("Names of JavaScript properties are sent as ordinary fields", () => {
  const random = new Random(3);
  const texts = Array.from({ length: 2000 }, () => mutateJson(random, { id: 1, op: "get", key: 7 }));
  for (const name of ["__proto__", "constructor", "toString"]) {
    assert(texts.some((text) => text.includes(`"${name}":`)), name);
  }
});

Deno.test("Hostile texts make no parser throw", () => {
  const random = new Random(5);
  for (let count = 0; count < 200; count++) {
    const line = drawText(random, HOSTILE_TEXT);
    parseRequestLine(line);
    parseMessageLine(line);
  }
});

function latencies(...ms: number[]): Latencies {
  const times = new Latencies();
  for (const one of ms) times.add({ began_ms: 0, ended_ms: one });
  return times;
}

/** A polite request that failed with a timeout. */
function late(began_ms: number, ended_ms: number): Undone {
  return { began_ms, ended_ms, isLate: true, text: "put: timeout" };
}

interface Seen extends Partial<Omit<Observations, "polite" | "vitals">> {
  readonly polite?: Partial<Observations["polite"]>;
  readonly vitals?: Partial<Observations["vitals"]>;
}

/** The verdict on a good run with these changes. */
function judged({ polite, vitals, ...others }: Seen, seconds = 60): ReturnType<typeof judge> {
  return judge({
    complaints: [],
    spent: new Budget().spent,
    disk: { stalls: [], watched_ms: 60_000, worst_ms: 20 },
    ...others,
    polite: {
      requestCount: 1000,
      undoneCount: 0,
      undone: [],
      latencies: { quiet: latencies(2), attacked: latencies(5) },
      ...polite,
    },
    vitals: {
      standstill: { count: 0, worst_ms: 0 },
      load: { max: 1, processors: 2 },
      rssBytes: { r1: [100, 110] },
      ...vitals,
    },
  }, seconds);
}

Deno.test("Only requests that were late while the disk stalled for half of their time are excused", () => {
  const stalls = [{ began_ms: 1000, ended_ms: 2100 }, { began_ms: 5000, ended_ms: 5300 }];
  const [hit, before, halfway, short] = [late(900, 2900), late(0, 1000), late(1600, 3600), late(4000, 6000)];
  assertEquals([hit, before, halfway, short].map((span) => isExplained(span, stalls)), [
    true,
    false,
    false,
    false,
  ]);
  assert(!isExplained(hit, []));

  const disk = { stalls, watched_ms: 600_000, worst_ms: 1100 };
  const refused = { ...hit, isLate: false, text: "put: unavailable" };
  const one = judged({ disk, polite: { undoneCount: 1, undone: [hit] } });
  assertEquals([one.requests_excused, one.violations], [1, []]);
  assertEquals(judged({ disk, polite: { undoneCount: 2, undone: [hit, refused] } }).violations, [
    "1 of 1000 polite requests failed",
    "put: unavailable",
  ]);
  // Requests that were only counted are not excused.
  assertEquals(judged({ disk, polite: { undoneCount: 2, undone: [hit] } }).violations.length, 1);
  const wrong = judged({ disk, polite: { undoneCount: 1, undone: [hit] }, complaints: ["wrong value"] });
  assertEquals(wrong.violations, ["wrong value"]);
});

Deno.test("A run in which the disk stalled for more than 1 % of the time says that it proves nothing about latency", () => {
  const stalls = [{ began_ms: 1000, ended_ms: 2000 }];
  assertEquals(judged({}).unproved, []);
  assertEquals(judged({ disk: { stalls, watched_ms: 100_000, worst_ms: 1000 } }).unproved, []);
  const [text] = judged({ disk: { stalls, watched_ms: 50_000, worst_ms: 1000 } }).unproved;
  assertStringIncludes(text ?? "", "the disk stalled for 2.0 % of the time");
});

Deno.test("Latencies are reported with the stalls of the disk, and without", () => {
  const times = new Latencies();
  for (const [began_ms, ms] of [[1000, 5], [1200, 50], [1500, 900], [4000, 300]] as const) {
    times.add({ began_ms, ended_ms: began_ms + ms });
  }
  const shown = (ended_ms: number): number[] => {
    const { count, max_us } = times.quantiles([{ began_ms: 1400, ended_ms }]);
    return [count, max_us];
  };
  assertEquals([times.quantiles().count, times.quantiles().max_us], [4, 900_000]);
  assertEquals(shown(2300), [3, 300_000]);
  assertEquals(shown(1700), [4, 900_000], "0.2 s do not explain 0.9 s");
});

Deno.test("The judge objects to complaints, growth, slowness, accepted attackers, and runs that prove nothing", () => {
  assertEquals(judged({}).violations, []);
  const { spent } = new Budget();
  const objections = { "junk: accepted": { count: 3, example: "{}" } };
  const bad: readonly [Seen, string][] = [
    [{ complaints: ["a replica died: r1 was ended by SIGSEGV"] }, "a replica died: r1 was ended by SIGSEGV"],
    [{ spent: { ...spent, objections } }, "junk: accepted (3 times): {}"],
    [{ polite: { undoneCount: 10 } }, "10 of 1000 polite requests failed"],
    [{ disk: undefined }, "the disk probe failed"],
    [{ polite: { latencies: { quiet: latencies(), attacked: latencies(5) } } }, "the run proves nothing"],
    [
      { polite: { latencies: { quiet: latencies(2), attacked: latencies(7) } } },
      "under attack, the p99 latency of polite requests is 7000 µs, 3.5 times",
    ],
    [
      { vitals: { rssBytes: { r1: [100, 130] } } },
      "the memory of r1 grew from 100 to 130 bytes, to 1.30 times its size; allowed: 1.2",
    ],
  ];
  for (const [change, expected] of bad) {
    const { violations } = judged(change);
    assertEquals(violations.length, 1, expected);
    assertStringIncludes(violations[0]!, expected);
  }
});

Deno.test("Runs of less than 30 s may be slower, grow more, and fail more requests if the fuzzer was delayed", () => {
  const slow = { latencies: { quiet: latencies(2), attacked: latencies(70) } };
  const grown = { rssBytes: { r1: [100, 130] } };
  assertEquals(judged({ polite: slow, vitals: grown }, 10).violations, []);
  assertEquals(judged({ polite: slow }, 30).violations.length, 1);
  assertEquals(judged({ vitals: grown }, 30).violations.length, 1);

  const undone = (undoneCount: number, lateCount: number, seconds: number): readonly string[] =>
    judged({ polite: { undoneCount }, vitals: { standstill: { count: lateCount, worst_ms: 900 } } }, seconds)
      .violations;
  assertEquals(undone(10, 0, 10), []);
  assertEquals(undone(100, 0, 10).length, 1);
  assertEquals(undone(100, 3, 10), []);
  assertEquals(undone(100, 3, 30).length, 1);
  assertEquals(undone(900, 3, 10), ["900 of 1000 polite requests failed"]);
});

Deno.test("Growth is measured by the median sizes at both ends of a run, and by the peak", () => {
  const sizes = [...Array(10).fill(100), 900, ...Array(79).fill(150), ...Array(10).fill(110)];
  sizes[3] = 1000;
  assertEquals(growthOf(sizes), { startBytes: 100, endBytes: 110, peakBytes: 1000 });
});

Deno.test("A wrong flag of the fuzzer is refused with the allowed values", () => {
  const clusters = (...args: string[]): boolean[][] =>
    parseFuzzOptions(args, 9).clusters.map(({ hasSecret, hasFaults }) => [hasSecret, hasFaults]);
  assertEquals(parseFuzzOptions([], 9).seed, 9);
  assertEquals(clusters("--secret", "yes", "--faults", "no", "--seconds", "20"), [[true, false]]);
  assertEquals(clusters(), [[true, false], [false, true]]);
  assertEquals(clusters("--secret", "yes"), [[true, false], [true, true]]);
  const wrong = {
    "--faults perhaps": "allowed: yes, no, both",
    "--secret perhaps": "allowed: yes, no, both",
  };
  const others = {
    "--seconds 1": "--seconds 1: allowed: 10 to",
    twice: "only flags",
  };
  for (const [line, message] of Object.entries({ ...wrong, ...others })) {
    assertThrows(() => parseFuzzOptions(line.split(" "), 9), TypeError, message);
  }
});

Deno.test("A key may hold the last acknowledged value or later ones of unknown outcome, never a refused one (H15)", () => {
  const key = new KnownKey();
  const failed = (code: Failure["code"], more: Partial<Failure> = {}): Result<never, Failure> =>
    fail({ code, message: "no", ...more });
  key.onPut("a", failed("timeout"));
  assertEquals(key.allowed, []);
  key.onPut("b", ok({}));
  assertEquals(key.allowed, ["b"]);
  key.onPut("c", failed("timeout"));
  key.onPut("d", failed("unavailable"));
  key.onPut("e", failed("overloaded"));
  key.onPut("f", failed("disk_full", { definite: false }));
  assertEquals(key.allowed, ["b", "c", "f"]);
});
