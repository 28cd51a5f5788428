/** A client that keeps to one replica reads its own writes, whichever replicas coordinate its requests. @module */
import { assert, assertEquals } from "@std/assert";
import type { ByteString } from "../../../src/base/bytes.ts";
import { type Keyspace, keyspacesOf } from "../../../src/placement/keyspace.ts";
import type { Level } from "../../../src/protocol/level.ts";
import type { Receipt } from "../../../src/protocol/reply.ts";
import type { KeyRequest, Request } from "../../../src/protocol/request.ts";
import { reaches } from "../../../src/replica/eventual/read_round.ts";
import { mayBeReadElsewhere, RecentWrites } from "../../../src/replica/eventual/recent_writes.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { encodeRecord } from "../../../src/versions/record.ts";
import { known, MemberStage, table } from "../../harness/member_stage.ts";
import { configOf, type StageOptions } from "../../harness/replica_stage.ts";

/** r4 has no copies. */
function start(coordination: string, settings = {}): Promise<SimCluster> {
  const main = { keys: "text", partitioner: "all", replication: 3, coordination, default_level: "ONE" };
  return SimCluster.start({ keyspace: { main }, settings, network: { near_ms: 0.01 } });
}

async function ask(
  cluster: SimCluster,
  through: string,
  request: Request,
): Promise<Receipt & { value?: string }> {
  const result = await cluster.request(request, { through });
  assert(result.ok && "receipt" in result.value, JSON.stringify(result));
  return { ...result.value.receipt, value: result.value.kind === "value" ? result.value.value : undefined };
}

Deno.test("With spread a replica or a proxy shows the write that it has acknowledged, and keeps the turns", async () => {
  await using cluster = await start("spread");
  // r3 always lacks the latest write of another coordinator when its turn comes.
  cluster.fault({ kind: "slow_disk", replicas: ["r3"], firstMs: 20, lastMs: 20 });
  for (const [through, session] of [["r1", undefined], ["r4", undefined], ["r2", ""]] as const) {
    const turns: string[] = [];
    for (let round = 0; round < 15; round++) {
      const put = await ask(cluster, through, { op: "put", key: through, value: `v${round}`, session });
      const get = await ask(cluster, through, { op: "get", key: through, session });
      assertEquals([get.value, get.session === undefined], [`v${round}`, session === undefined]);
      turns.push(put.coordinator, get.coordinator);
    }
    assertEquals(["r1", "r2", "r3"].map((id) => turns.filter((turn) => turn === id).length), [10, 10, 10]);
  }
});

Deno.test("A replica without a copy shows its forwarded write to a get and to a get_many", async () => {
  await using cluster = await start("asked");
  const { coordinator } = await ask(cluster, "r4", { op: "put", key: "k", value: "first" });
  const others = ["r1", "r2", "r3"].filter((id) => id !== coordinator);
  cluster.fault({ kind: "slow_disk", replicas: others, firstMs: 200, lastMs: 200 });
  cluster.fault({ kind: "slow_link", replicas: [coordinator], peers: ["r4"], firstMs: 2, lastMs: 2 });
  for (let round = 0; round < 4; round++) {
    await ask(cluster, "r4", { op: "put", key: "k", value: `v${round}` });
    if (round % 2 === 0) assertEquals(await cluster.get("k", { through: "r4" }), `v${round}`);
    const many = await cluster.request({ op: "get_many", keys: ["k"] }, { through: "r4" });
    assertEquals(many, { ok: true, value: { kind: "values", values: [`v${round}`] } });
  }
});

Deno.test("A write wins over the previous one through the same replica, although its coordinator missed that", async () => {
  await using cluster = await start("spread");
  cluster.partition(["r1"], ["r2", "r3"]);
  await cluster.advance(3000);
  cluster.fault({ kind: "clock", replicas: ["r1"], skewMs: 500 });
  let before = 0;
  for (let round = 0; round < 6; round++) {
    const { version } = await ask(cluster, "r4", { op: "put", key: "k", value: `v${round}` });
    assert(version!.stamp > before, `write ${round} loses to the one before it`);
    before = version!.stamp;
  }
});

Deno.test("A get does not wait for a write whose only copy is on a silent replica", async () => {
  await using cluster = await start("spread");
  cluster.partition(["r1"], ["r2", "r3"]);
  assertEquals((await ask(cluster, "r4", { op: "put", key: "k", value: "v" })).acked, ["r1"]);
  cluster.fault({ kind: "pause", replicas: ["r1"] });
  await cluster.advance(650);
  const begunMs = cluster.nowMs;
  for (let round = 0; round < 3; round++) await cluster.get("k", { through: "r4" });
  assert(cluster.nowMs - begunMs < 100, `three gets took ${cluster.nowMs - begunMs} ms`);
});

Deno.test("A get is answered if its first coordinator freezes with the only copy of a recent write", async () => {
  await using cluster = await start("spread", { failure_timeout_ms: 3000 });
  cluster.partition(["r1"], ["r2", "r3"]);
  assertEquals((await ask(cluster, "r4", { op: "put", key: "k", value: "v" })).acked, ["r1"]);
  cluster.fault({ kind: "pause", replicas: ["r1"] });
  const results = await Promise.all(
    [1, 2, 3].map(() => cluster.request({ op: "get", key: "k" }, { through: "r4" })),
  );
  assertEquals(results.map((result) => result.ok || result.failure.code), Array(3).fill("not_found"));
});

Deno.test("Without spread the writes of a key meet one coordinator, and the keys share the replicas", async () => {
  await using cluster = await start("asked");
  const used = new Set<string>();
  for (let index = 0; index < 12; index++) {
    const put = (): Promise<Receipt> => ask(cluster, "r4", { op: "put", key: `k${index}`, value: "v" });
    const coordinators = (await Promise.all([put(), put(), put()])).map(({ coordinator }) => coordinator);
    assertEquals(new Set(coordinators).size, 1);
    used.add(coordinators[0]!);
  }
  assertEquals(used.size, 3);
});

Deno.test("A write with the same stamp stands in for a recent write only if it wins over it", () => {
  const held = [{ stamp: 7, origin: "r2.aa", value: "v" }];
  assertEquals(["r1.aa", "r2.aa", "r3.aa"].map((origin) => reaches(held, { stamp: 7, origin })), [
    true,
    true,
    false,
  ]);
});

Deno.test("A coordinator that loses a key right after its write waits for a replica that has the write", () => {
  const [former, content] = [table(), table("r1 r2 r3", { replication: 2 })];
  const r3 = MemberStage.founder(former, { id: "r3" });
  r3.learn(known(1, content, { former, step: "copy", joint: true })).hear("r1 r2");
  const put = r3.put(7, "a", "ONE");
  r3.ack("r2", r3.takeSent("write").find(({ to }) => to === "r2")!.message.round);
  assert(r3.reply(put)?.ok);
  r3.learn(known(2, content, { former, step: "hand over", settled: 1 })).hear("r1 r2");
  const get = r3.get(7, "ONE");
  const { round } = r3.takeSent("read")[0]!.message;
  r3.deliver("r1", { type: "answer", round, versions: [] });
  r3.deliver("r2", { type: "answer", round, versions: r3.held(7) });
  assertEquals(r3.outcome(get), "value a answered=r1,r2");
});

/** The recent writes of r1 alone. Each of its local copies has the stamp 5. r3 is dead, and r4 is silent. */
class Memory {
  readonly #core = {
    selfId: "r1",
    config: configOf({}),
    queue: { now: { monotonicMs: 60_000 } },
    peers: { isAlive: (id: string) => id === "r2" || id === "r4", isSilent: (id: string) => id === "r4" },
    store: { get: () => encodeRecord([{ stamp: 5, origin: "r1.e1", value: "v" }]) },
  };
  readonly #recent: RecentWrites;

  constructor(options: StageOptions = {}) {
    this.#core.config = configOf(options);
    this.#recent = new RecentWrites(this.#core as never);
  }

  get main(): Keyspace {
    return keyspacesOf(this.#core.config).get("main")!;
  }

  configure(options: StageOptions): this {
    this.#core.config = configOf(options);
    this.#recent.configure();
    return this;
  }

  after(passMs: number): this {
    this.#core.queue.now.monotonicMs += passMs;
    this.#recent.tick();
    return this;
  }

  write(stamp: number, { acked = "r2", key = "k", keyspace = this.main } = {}): this {
    const receipt = { version: { stamp, origin: "r2.e2" }, acked: acked.split(" ") } as never;
    this.#recent.onAnswer(keyspace, key as ByteString, { ok: true, value: { kind: "written", receipt } });
    return this;
  }

  fail(): this {
    this.#recent.onAnswer(this.main, "k" as ByteString, {
      ok: false,
      failure: { code: "timeout", message: "" },
    });
    return this;
  }

  /** The stamp that the next request for the key k must not miss, or 0. */
  awaited(level: Level = "ONE", request: KeyRequest = { op: "get", key: "k" }): number {
    return this.stamped(request, level).after_stamp ?? 0;
  }

  stamped(request: KeyRequest, level: Level): KeyRequest {
    return this.#recent.addStamp(request, this.main, "k" as ByteString, level);
  }
}

const SPREAD = { main: { coordination: "spread" } };
const MOVING = { moving: { from: { memberCount: 3 }, step: "hand over" } } as const;

Deno.test("A get awaits the latest write unless its level must meet it or no holder answers; a delete always follows it", () => {
  const memory = new Memory().write(7).write(9).write(8);
  assertEquals([memory.awaited("THREE"), memory.awaited("ALL")], [9, 0]);
  const get = { op: "get", key: "k" } as const;
  assertEquals(memory.stamped(get, "ONE"), { ...get, after_stamp: 9, after_origin: "r2.e2" });
  assertEquals([8, 10].map((after_stamp) => memory.awaited("ONE", { op: "get", key: "k", after_stamp })), [
    9,
    10,
  ]);
  assertEquals(["r1", "r2 r3", "r3 r4"].map((acked) => memory.write(9, { acked }).awaited()), [9, 9, 0]);
  assertEquals(memory.awaited("ALL", { op: "delete", key: "k" }), 9);
});

Deno.test("A write is remembered for two generations, whether or not other keys are written", () => {
  const memory = new Memory().write(9);
  assertEquals([1, 1, 4998, 4999, 1].map((passMs) => memory.after(passMs).awaited()), [9, 9, 9, 9, 0]);
  for (const key of "kabc") memory.write(9, { key });
  assertEquals(memory.awaited(), 9);
});

Deno.test("A write that began or ended during a move is remembered although all replicas have acknowledged it", () => {
  const awaited = [[{}, {}], [MOVING, {}], [{}, MOVING]].map(([before, after]) => {
    const memory = new Memory(before);
    const keyspace = memory.main;
    return memory.configure(after!).write(9, { acked: "r1 r2 r3 r4", keyspace }).awaited();
  });
  assertEquals(awaited, [0, 9, 9]);
  assertEquals([{}, SPREAD, MOVING].map((options) => mayBeReadElsewhere(new Memory(options).main)), [
    false,
    true,
    true,
  ]);
});

Deno.test("After each change to spread, the local copy stands in for earlier writes for one generation", () => {
  for (const memory of [new Memory(), new Memory(SPREAD).configure({})]) {
    assertEquals(memory.configure(SPREAD).after(4999).awaited(), 5);
    assertEquals(memory.after(1).awaited(), 0);
  }
  assertEquals([4, 6].map((stamp) => new Memory().configure(SPREAD).write(stamp).awaited()), [5, 6]);
});

Deno.test("A failed write is not remembered, and a write of another key is not awaited", () => {
  assertEquals(new Memory().fail().write(9, { key: "other" }).awaited(), 0);
});
