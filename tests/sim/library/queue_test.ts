/** Tests of `src/client/library/queue.ts`, in simulated time. @module */
import { assert, assertEquals, assertLess, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { KvClient } from "../../../src/client/library/kv_client.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import type { Queue } from "../../../src/client/library/queue.ts";
import type { Job, JobEnding, WorkOptions } from "../../../src/client/library/queue_types.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const NO_JOBS = { delayed: 0, waiting: 0, running: 0, failed: 0 };
const GIVE_BACK: JobEnding = {
  if: [{ key: "tenant", exists: true }],
  then: [{ op: "increment", key: "pending", by: -1 }],
};

/** A cluster, a client and its queue. */
class Stage implements AsyncDisposable {
  readonly #stop = new AbortController();
  readonly #working: Promise<void>[] = [];
  readonly cluster: SimCluster;
  readonly kv: KvClient;
  readonly queue: Queue;

  static async start({ replicas = 1, settings = {} } = {}): Promise<Stage> {
    const keyspace = { main: { keys: "text", mode: "strong" }, loose: { keys: "text" } };
    const cluster = await SimCluster.start({ replicas, keyspace, settings });
    return new Stage(cluster, await cluster.connect());
  }

  private constructor(cluster: SimCluster, kv: KvClient) {
    this.cluster = cluster;
    this.kv = kv;
    this.queue = kv.queue("mails");
  }

  /** Starts a worker with a client of its own, and returns that client. */
  async work(handle: (job: Job<unknown>) => unknown, options: WorkOptions = {}): Promise<KvClient> {
    const kv = await this.cluster.connect();
    this.#working.push(kv.queue("mails").work(handle, { signal: this.#stop.signal, ...options }));
    return kv;
  }

  /** Adds a job that takes one of the tenant's quota. */
  async addWithQuota(id: string, giveUpWith = GIVE_BACK): Promise<boolean> {
    const job = await this.queue.prepare({}, { id, giveUpWith });
    const then = [
      { op: "increment", key: "pending", by: 1 },
      { op: "put", key: "tenant", value: "" },
    ] as const;
    return (await this.kv.transaction({ if: job.conditions, then: [...then, ...job.operations] })).succeeded;
  }

  /** Resolves when the signal aborts. */
  static aborted({ signal }: Job<unknown>): Promise<unknown> {
    return new Promise((resolve) => signal.addEventListener("abort", resolve));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#working);
    await this.cluster[Symbol.asyncDispose]();
  }
}

Deno.test("Jobs run in their order and after their delays, whatever the handler returns, and leave no key", async () => {
  await using stage = await Stage.start();
  const { cluster, kv, queue } = stage;
  const beganMs = cluster.nowMs;
  await queue.add("late", { delay: "5s" });
  await Promise.all([
    queue.add(0, { delay: -1000 }),
    ...[1, null, [3], { n: 4 }].map((data) => queue.add(data)),
  ]);
  assertEquals(await queue.counts(), { ...NO_JOBS, waiting: 5, delayed: 1 });
  const seen: unknown[] = [];
  await stage.work(({ data }) => ({ accepted: seen.push(data) }));
  await cluster.until(() => seen.length === 6);
  assertEquals(seen, [0, 1, null, [3], { n: 4 }, "late"]);
  assert(cluster.nowMs - beganMs >= 5000 && cluster.nowMs - beganMs < 5100, `${cluster.nowMs - beganMs} ms`);
  await cluster.advance(50);
  await queue.add("soon");
  await cluster.until(() => seen.length === 7, { withinMs: 50 });
  await cluster.advance(50);
  assertEquals(await kv.count(), 0);
});

Deno.test("Adding an id that is still in the queue adds nothing, and fails its whole transaction", async () => {
  await using stage = await Stage.start();
  const { kv, queue } = stage;
  const results = await Promise.all(["a", "b", "a"].map((id, data) => queue.add(data, { id })));
  assertEquals(results.map(({ added }) => added), [true, true, false]);
  assertEquals(await queue.get("a"), { id: "a", state: "waiting", data: 0, attempts: 0 });
  assertEquals([await stage.addWithQuota("a"), await kv.get("pending")], [false, undefined]);
  assertEquals(await kv.queue("mails/job").counts(), NO_JOBS);
  assertEquals(
    [await queue.cancel("a"), await queue.get("a"), await stage.addWithQuota("a")],
    [true, undefined, true],
  );
});

Deno.test("A job that keeps failing waits longer each time, is set aside, and gives its quota back once", async () => {
  await using stage = await Stage.start();
  const { cluster, kv, queue } = stage;
  await stage.addWithQuota("a");
  const starts: [attempt: number, seconds: number][] = [];
  const beganMs = cluster.nowMs;
  await stage.work(({ attempt, endWith }) => {
    starts.push([attempt, Math.round((cluster.nowMs - beganMs) / 1000)]);
    endWith(GIVE_BACK);
    throw new Error("fetch failed", { cause: new Error("refused") });
  }, { attempts: 3 });
  await cluster.advance(20_000);
  assertEquals(starts, [[1, 0], [2, 1], [3, 3]]);
  const error = "Error: fetch failed (Error: refused)";
  assertEquals(await Array.fromAsync(queue.failed()), [{
    id: "a",
    state: "failed",
    data: {},
    attempts: 3,
    error,
  }]);
  assertEquals([await queue.retry("a"), await queue.retry("a")], [true, false]);
  await cluster.advance(5000);
  assertEquals([starts.length, await kv.get("pending")], [6, "0"], "a retry drops the old way to give up");
  const job = (await queue.prepareRetry("a", { giveUpWith: GIVE_BACK }))!;
  await kv.transaction({
    if: job.conditions,
    then: [{ op: "increment", key: "pending", by: 1 }, ...job.operations],
  });
  await cluster.advance(5000);
  assertEquals([await queue.cancel("a"), await kv.get("pending"), await kv.count("queues/")], [true, "0", 0]);
});

Deno.test("An ending is dropped if its condition fails, and sets its job aside if it is refused for good", async () => {
  await using stage = await Stage.start();
  const { cluster, kv, queue } = stage;
  await kv.put("text", "no number");
  await stage.addWithQuota("refused");
  await stage.addWithQuota("both refused", { then: [{ op: "increment", key: "text", by: 1 }] });
  let runCount = 0;
  await stage.work(async ({ id, endWith }) => {
    runCount++;
    endWith(GIVE_BACK);
    if (id === "deleted") await kv.batch(["tenant", "pending"].map((key) => ({ op: "delete", key })));
    else endWith({ then: [{ op: "increment", key: "text", by: 1 }] });
  });
  await cluster.advance(5000);
  const [both, refused] = await Array.fromAsync(queue.failed());
  assertMatch(refused!.error!, /^the handler has returned, but its ending was refused: key "text" holds/);
  assertMatch(both!.error!, /; the operations for giving up were refused: /);
  assertEquals([runCount, await kv.get("pending")], [2, "1"]);
  await stage.addWithQuota("deleted");
  await cluster.advance(5000);
  assertEquals([runCount, await queue.get("deleted"), await kv.get("pending")], [3, undefined, undefined]);
});

Deno.test("A job is set aside at once if its ending is invalid, or if a cancel cannot give it up", async () => {
  await using stage = await Stage.start();
  const { cluster, kv, queue } = stage;
  await kv.put("text", "no number");
  await stage.addWithQuota("cancelled", { then: [{ op: "increment", key: "text", by: 1 }] });
  await assertRejects(() => queue.cancel("cancelled"), QuartetError, "the job is set aside");
  for (const id of ["twice", "no text"]) await stage.addWithQuota(id);
  let runCount = 0;
  await stage.work(({ id, endWith }) => {
    runCount++;
    endWith(GIVE_BACK);
    if (id === "twice") assertThrows(() => endWith(GIVE_BACK));
    else endWith({ then: [{ op: "put", key: "k", value: {} as never }] });
  });
  await cluster.advance(5000);
  assertEquals(
    [runCount, await kv.get("pending"), await queue.counts()],
    [2, "1", { ...NO_JOBS, failed: 3 }],
  );
  assert(await queue.cancel("cancelled"));
});

Deno.test("A long job keeps its claim, a dead worker's job returns, and a death in the last attempt gives up", async () => {
  await using stage = await Stage.start();
  const { cluster, kv, queue } = stage;
  await stage.addWithQuota("a");
  const attempts: number[] = [];
  const handle = (job: Job<unknown>): Promise<unknown> => {
    attempts.push(job.attempt);
    return Stage.aborted(job);
  };
  const first = await stage.work(handle, { attempts: 2 });
  await cluster.until(() => attempts.length === 1);
  const second = await stage.work(handle, { attempts: 2 });
  await cluster.advance(60_000);
  assertEquals([attempts, (await queue.get("a"))!.state], [[1], "running"]);
  first.close();
  await cluster.until(() => attempts.length === 2, { withinMs: 18_000 });
  second.close();
  await stage.work(handle, { attempts: 2 });
  await cluster.advance(15_000);
  assertEquals([attempts, await kv.get("pending")], [[1, 2], "0"]);
  assertMatch((await queue.get("a"))!.error!, /worker has died/);
});

Deno.test("A job that is cancelled while it runs is given up once, and its handler's signal aborts", async () => {
  await using stage = await Stage.start();
  const { cluster, kv, queue } = stage;
  for (const id of ["slow", "fast"]) await stage.addWithQuota(id);
  let endedCount = 0;
  await stage.work(async (job) => {
    job.endWith(GIVE_BACK);
    assert(await queue.cancel(job.id));
    if (job.id === "slow") await Stage.aborted(job);
    endedCount++;
  }, { concurrency: 2 });
  await cluster.until(() => endedCount === 2, { withinMs: 4000 });
  await cluster.advance(100);
  assertEquals([await kv.get("pending"), await kv.count("queues/")], ["0", 0]);
});

Deno.test("A worker outlasts an outage, and a handler that returns because of its signal has not succeeded", async () => {
  await using stage = await Stage.start({ replicas: 3 });
  const { cluster, queue } = stage;
  await queue.add("a");
  const attempts: number[] = [];
  await stage.work(async (job) => {
    if (attempts.push(job.attempt) > 1) return;
    cluster.fault({ kind: "kill", replicas: ["r1", "r2", "r3"], forMs: 40_000 });
    await Stage.aborted(job);
  });
  await cluster.advance(60_000);
  assertEquals([attempts, await queue.counts()], [[1, 2], NO_JOBS]);
});

Deno.test("A signal or a drain lets running jobs finish, and leaves the others", async () => {
  for (const how of ["signal", "drain"]) {
    await using stage = await Stage.start();
    const { cluster, queue } = stage;
    await Promise.all([1, 2, 3].map((data) => queue.add(data)));
    const kv = await cluster.connect();
    const stop = new AbortController();
    const working = kv.queue("mails").work(async () => {
      await cluster.advance(15_000);
      await kv.increment("done");
    }, { concurrency: 2, signal: stop.signal });
    await cluster.advance(1000);
    if (how === "signal") stop.abort();
    else assert(await kv.drain({ timeout_ms: 60_000 }));
    await working;
    assertEquals([await stage.kv.get("done"), await queue.counts()], ["2", { ...NO_JOBS, waiting: 1 }], how);
  }
});

Deno.test("Four workers with 32 places each keep at least 120 busy", async () => {
  await using stage = await Stage.start({ replicas: 3 });
  const { cluster, queue } = stage;
  await Promise.all(Array.from({ length: 900 }, (_, data) => queue.add(data)));
  let busyCount = 0;
  const handle = ({ data }: Job<unknown>): Promise<unknown> => {
    busyCount++;
    return cluster.advance(490 + Number(data) % 21).then(() => busyCount--);
  };
  for (let count = 0; count < 4; count++) await stage.work(handle, { concurrency: 32 });
  await cluster.advance(600);
  let busySum = 0;
  for (let count = 0; count < 500; count++) busySum += await cluster.advance(5).then(() => busyCount);
  assertLess(120, busySum / 500);
});

Deno.test("A worker that cannot end its jobs claims no further ones", async () => {
  await using stage = await Stage.start();
  const { cluster, kv, queue } = stage;
  await Promise.all(Array.from({ length: 10 }, (_, data) => queue.add(data)));
  const full = new QuartetError({ code: "disk_full", message: "the disk is full" });
  const transaction = KvClient.prototype.transaction;
  KvClient.prototype.transaction = function (move): ReturnType<KvClient["transaction"]> {
    return JSON.stringify(move).includes("blocked") ? Promise.reject(full) : transaction.call(this, move);
  };
  try {
    await stage.work(({ endWith }) => endWith({ then: [{ op: "increment", key: "blocked", by: 1 }] }));
    await cluster.advance(2000);
    assertEquals(await queue.counts(), { ...NO_JOBS, running: 2, waiting: 8 });
  } finally {
    KvClient.prototype.transaction = transaction;
  }
  await cluster.advance(1000);
  assertEquals(await kv.get("blocked"), "10");
});

Deno.test("Keys that are no jobs stop nothing, and a small value_bytes_max only makes the claims fewer", async () => {
  await using stage = await Stage.start({ settings: { value_bytes_max: 1000 } });
  const { cluster, kv, queue } = stage;
  const strays = [
    "due/",
    "due/-5/x",
    "due/0",
    "due/0000000000000001/none",
    "running/none",
    "failed/",
    "failed/none",
  ];
  const garbled = ["due/0000000000000002/garbled", "job/garbled", "running/lost", "job/lost"];
  const many = Array.from({ length: 300 }, (_, at) => `due/!${at}`);
  await kv.batch(
    [...strays, ...garbled, ...many].map((key) => ({ op: "put", key: `queues/mails/${key}`, value: "?" })),
  );
  await Promise.all(Array.from({ length: 40 }, (_, data) => queue.add(data)));
  let doneCount = 0;
  await stage.work(() => doneCount++, { concurrency: 32 });
  await cluster.until(() => doneCount === 40, { withinMs: 2000 });
  assertEquals((await Array.fromAsync(queue.failed())).map(({ id }) => id), ["garbled", "lost", "none"]);
  assert(!(await queue.add(1, { id: "none" })).added);
  for (const id of ["garbled", "none"]) assert(await queue.cancel(id));
});

Deno.test("A job that a restore writes after its key under due is set aside, and not lost", async () => {
  await using stage = await Stage.start();
  const { cluster, kv, queue } = stage;
  await queue.add(1, { id: "a" });
  const saved = await Array.fromAsync(kv.scan("queues/"));
  await kv.deletePrefix("queues/");
  let doneCount = 0;
  await stage.work(() => doneCount++);
  for (const { key, value } of saved) await kv.put(key, value).then(() => cluster.advance(100));
  assert(await queue.retry("a"));
  await cluster.until(() => doneCount === 1, { withinMs: 100 });
});

Deno.test("A queue refuses what it cannot use, before it stores or claims anything", async () => {
  await using stage = await Stage.start();
  const { kv, queue } = stage;
  assertThrows(() => kv.queue(""), QuartetError, "name");
  await assertRejects(() => queue.add(undefined), TypeError);
  const calls: [text: string, call: () => Promise<unknown>][] = [
    ["did you mean delay", () => queue.add(1, { dealy: 5 } as object)],
    ['"delay"', () => queue.add(1, { delay: NaN })],
    ['"delay"', () => queue.add(1, { delay: "soon" })],
    ["id is", () => queue.add(1, { id: "" })],
    ["id is", () => queue.cancel(undefined as never)],
    ["else", () => queue.add(1, { giveUpWith: { else: [] } as object })],
    ["then[0]", () => queue.add(1, { giveUpWith: { then: [{ op: "incr", key: "n" } as never] } })],
    ["giveUpWith", () => queue.add(1, { giveUpWith: [{ op: "delete", key: "n" }] as never })],
    ["twice", () => queue.add(1, { giveUpWith: { then: [...GIVE_BACK.then!, ...GIVE_BACK.then!] } })],
    ["at most 120", () => queue.add(1, { giveUpWith: { if: Array(121).fill(GIVE_BACK.if![0]) } })],
    ["concurrency", () => queue.work(() => {}, { concurrency: 0 })],
    ["function", () => queue.work({} as never)],
    ["strong", () => kv.keyspace("loose").queue("mails").add(1)],
    ["strong", () => kv.keyspace("loose").queue("mails").work(() => {})],
    ["none", () => kv.keyspace("none").queue("mails").work(() => {})],
  ];
  for (const [text, call] of calls) await assertRejects(call, QuartetError, text);
  assertEquals(await kv.count(), 0);
});
