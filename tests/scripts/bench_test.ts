/** Tests of `deno task bench` and its parts. @module */
import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { operationName } from "../../scripts/bench/dialects.ts";
import { Histogram } from "../../scripts/bench/histogram.ts";
import { measureHttp, readSample } from "../../scripts/bench/http_load.ts";
import { measure, type Row } from "../../scripts/bench/measurement.ts";
import { coordinatorOf, parseBenchOptions } from "../../scripts/bench/options.ts";
import { spreadOf, takeTurns } from "../../scripts/bench/rounds.ts";
import { PEERS, startQuartet } from "../../scripts/bench/stores.ts";
import { UsageError } from "../../src/cli/text/arguments.ts";
import { hasProgram, unless, WHY_NOT_LINUX } from "../harness/abilities.ts";
import { usageOf } from "../../scripts/bench/process_usage.ts";

Deno.test("The output of wrk and ab is read, with all errors", () => {
  const wrk = "  12345 requests in 3.00s, 4.10MB read\nRequests/sec:   4115.50\nTransfer/sec:      1.37MB\n";
  assertEquals(readSample(wrk), { perSecond: 4115.5, errorCount: 0 });
  const trouble = "  Socket errors: connect 1, read 2, write 0, timeout 3\n  Non-2xx or 3xx responses: 10\n";
  assertEquals(readSample(trouble + wrk).errorCount, 16);
  const ab = "Complete requests:      20000\nFailed requests:        7\n" +
    "Non-2xx responses:      2\nRequests per second:    12852.12 [#/sec] (mean)\n";
  assertEquals(readSample(ab), { perSecond: 12852.12, errorCount: 9 });
  assertThrows(() => readSample("apr_socket_recv: Connection refused"), Error, "no rate");
});

const programs = [
  ...(await hasProgram("wrk") ? ["wrk"] : []),
  ...(await hasProgram("ab") ? ["ab"] : []),
];

Deno.test({
  ...unless(
    WHY_NOT_LINUX ?? (programs.length > 0 ? undefined : "neither wrk nor ab is installed"),
    "Puts over HTTP are compared with the wire protocol, by the programs that are installed",
  ),
  fn: async () => {
    const options = parseBenchOptions(["--http", "--clients", "4", "--rounds", "1", "--seconds", "1"]);
    await using quartet = await startQuartet(options);
    const { lines } = await measureHttp(quartet, options);
    const [wire = "", ...others] = lines;
    assertMatch(wire, /^put-ONE at 4 clients: wire [1-9]\d* \(\d+–\d+\)\/s$/);
    assertEquals(others.length, programs.length);
    for (const [index, program] of programs.entries()) {
      assertMatch(
        others[index]!,
        new RegExp(`^  HTTP by ${program}: [1-9].*/s, \\d.* times the wire rate, 0 errors$`),
      );
    }
  },
});

Deno.test("Histograms have exact quantiles, and are sent and merged without loss", () => {
  const [left, right] = [new Histogram(), new Histogram()];
  for (let us = 1000; us > 0; us--) (us % 3 === 0 ? left : right).add(us + 0.2);
  const both = new Histogram(JSON.parse(JSON.stringify([...left, ...right])));
  assertEquals(both.count, 1000);
  assertEquals([0.001, 0.5, 0.99, 0.9901, 1].map((share) => both.quantileUs(share)), [
    1,
    500,
    990,
    991,
    1000,
  ]);
  assertEquals(new Histogram([[7, 99], [8, 1]]).quantileUs(0.99), 7);
  assertEquals(new Histogram().quantileUs(0.5), 0);
});

Deno.test("The median of an even number of values is the mean of the middle two", () => {
  assertEquals(spreadOf([9, 1, 5]), { median: 5, min: 1, max: 9 });
  assertEquals(spreadOf([9, 1, 5, 100]), { median: 7, min: 1, max: 100 });
});

Deno.test("In each round, the contenders take their turns in the reverse order", async () => {
  const calls: string[] = [];
  const contender = (name: string) => ({
    name,
    take: () => Promise.resolve({ perSecond: calls.push(name) }),
  });
  const samples = await takeTurns(2, [[contender("a"), contender("b")], [contender("c")]]);
  assertEquals(calls.join(""), "abcbac");
  const rates = samples.map((run) => run.map((taken) => taken.map(({ perSecond }) => perSecond)));
  assertEquals(rates, [[[1, 5], [2, 4]], [[3, 6]]]);
});

Deno.test("Bench parses its flags, and has the defaults that its README names", () => {
  const options = parseBenchOptions([]);
  assertEquals(options.mode, "load");
  assertEquals(options.clientCounts, [1, 16, 64, 256]);
  assertEquals(options.operations.map(operationName), ["put-TWO", "get-ONE", "mix"]);
  assertEquals([options.seconds, options.rounds, options.valueSizes, options.peer], [3, 5, [128], undefined]);
  const given = parseBenchOptions(
    ["--ops", "get-all", "--clients", "2,3", "--seconds", "1", "--coordinator", "r2", "--json"],
  );
  assertEquals(parseBenchOptions(["--value-bytes", "128,1024"]).valueSizes, [128, 1024]);
  assertEquals(parseBenchOptions(["--peer", "redis"]).peer, "redis");
  assertEquals(given.operations, [{ op: "get", level: "ALL" }]);
  assertEquals([given.clientCounts, given.seconds, given.coordinator, given.isJson], [[2, 3], 1, "r2", true]);
  assertEquals(parseBenchOptions(["--fill", "10"]).mode, "fill");
  assertEquals(parseBenchOptions(["--start"]).mode, "start");
});

Deno.test("With etcd there are as many replicas, linearizable operations, and clients that share connections", () => {
  const options = parseBenchOptions(["--peer", "etcd"]);
  assertEquals(options.operations, [{ op: "put", level: undefined }, { op: "get", level: undefined }]);
  assertEquals(options.operations.map(operationName), ["put", "get"]);
  assertEquals([options.replicaCount, options.clientsPerConnection], [3, 64]);
  const alone = parseBenchOptions(["--ops", "get,get-ONE"]);
  assertEquals([alone.replicaCount, alone.clientsPerConnection], [4, 1]);
  const coordinators = (...flags: string[]): string[] =>
    alone.operations.map((operation) => coordinatorOf(operation, parseBenchOptions(flags)));
  assertEquals(coordinators(), ["leader", "all"]);
  assertEquals(coordinators("--library"), ["all", "all"]);
  assertEquals(coordinators("--coordinator", "all"), ["all", "all"]);
  assertEquals(coordinators("--coordinator", "r2"), ["r2", "r2"]);
});

Deno.test("Bench rejects a wrong flag and names the allowed values", () => {
  const refusals: [string[], string][] = [
    [["--ops", "put-FOUR"], "allowed: mix, put, put-ONE"],
    [["--ops", "delete-ONE"], "allowed: mix, put, put-ONE"],
    [["--clients", "0"], "1 to 4000"],
    [["--clients", "1,,2"], "1 to 4000"],
    [["--seconds", "0.5", "--http"], "1 to 3600"],
    [["--ycsb", "C,G"], "allowed: A to F"],
    [["--strong"], "needs --ycsb"],
    [["--coordinator", "r9"], "allowed: r1, r2, r3, r4, all"],
    [["--coordinator", "r4", "--peer", "etcd"], "allowed: r1, r2, r3, all"],
    [["--fill", "10", "--start"], "cannot be combined"],
    [["--fill", "10", "--ops", "get"], "--ops get: allowed: put, put-ONE"],
    [["--peer", "memcached"], "allowed: redis, etcd"],
    [["--peer", "redis", "--connections", "4"], "needs its own connection"],
    [["--peer", "nats"], "needs --library"],
    [["--latency", "--peer", "redis"], "--latency and --peer cannot be combined"],
    [["--watches", "100", "--clients", "8"], "--watches and --clients cannot be combined"],
    [["--save", "../x"], "allowed: 1 to 64 letters"],
    [["put-TWO"], "only flags"],
  ];
  for (const [args, words] of refusals) assertThrows(() => parseBenchOptions(args), UsageError, words);
});

Deno.test({
  ...unless(WHY_NOT_LINUX, "The usage of a process grows when it works"),
  fn(): void {
    const before = usageOf(Deno.pid);
    assert(before.rssBytes > 1e6, `${before.rssBytes} bytes`);
    const deadline = performance.now() + 10_000;
    while (usageOf(Deno.pid).cpuUs === before.cpuUs) assert(performance.now() < deadline, "no tick in 10 s");
  },
});

const hasRedis = await hasProgram("redis-server");

Deno.test({
  ...unless(WHY_NOT_LINUX, `Bench measures a real cluster${hasRedis ? ", in turn with a real Redis" : ""}`),
  async fn(): Promise<void> {
    // Uses a mixed load. Why: one run then covers both puts and gets.
    const shape = ["--clients", "4", "--keys", "100", "--seconds", "1", "--rounds", "1", "--generators", "2"];
    const options = parseBenchOptions(["--ops", "mix", ...shape]);
    await using quartet = await startQuartet(options);
    await using redis = hasRedis
      ? await PEERS.redis.start({ generatorCount: 1, isLibrary: false })
      : undefined;
    const rows = await measure(redis ? [quartet, redis] : [quartet], options);
    assertEquals(rows.length, 1);
    const [row] = rows as [Row];
    for (const measured of [row.ours, ...(row.peer ? [row.peer] : [])]) {
      assertEquals([measured.errorCount, measured.firstError], [0, undefined]);
      assert(measured.perSecond.median > 0, `${measured.perSecond.median}/s`);
      assert(measured.p50Us > 0 && measured.p50Us <= measured.p99Us && measured.p99Us <= measured.maxUs);
    }
    assertEquals([row.ours.serverCpuUs.length, row.ours.rssBytes.length], [4, 4]);
    assertEquals(
      [row.peer?.serverCpuUs.length, row.ratio !== undefined],
      hasRedis ? [3, true] : [undefined, false],
    );
    assert(row.ours.syncsPerOperation! > 0, "puts were not synced");
  },
});
