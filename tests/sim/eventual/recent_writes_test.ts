/** A client that keeps to one replica reads its own writes, whichever replicas coordinate its requests. @module */
import { assert, assertEquals } from "@std/assert";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import type { ForwardedMessage, ForwardMessage } from "../../../src/messages/reads_and_writes.ts";
import type { Agreed } from "../../../src/protocol/agreed.ts";
import type { Level } from "../../../src/protocol/level.ts";
import type { Receipt } from "../../../src/protocol/reply.ts";
import type { KeyRequest, Request } from "../../../src/protocol/request.ts";
import { reaches } from "../../../src/replica/eventual/read_round.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { known, MemberStage, table } from "../../harness/member_stage.ts";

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
  cluster.fault({ kind: "slow_link", replicas: [coordinator], peers: ["r4"], delayMs: 2 });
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
  assert(reaches(held, { stamp: 7, origin: "r1.aa" }), "it wins over a lower origin");
  assert(reaches(held, { stamp: 7, origin: "r2.aa" }), "it is the same write");
  assert(!reaches(held, { stamp: 7, origin: "r3.aa" }), "it loses to a higher origin");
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

const ASKED = table("r1 r2 r3 r4");
const SPREAD = table("r1 r2 r3 r4", { coordination: "spread" });
const MOVE = { former: table("r1 r2 r3", { coordination: "spread" }), step: "hand over" } as const;

/** The test plays the coordinators to which r1 forwards requests for key 7. All four replicas have a copy. */
class Forwarder {
  readonly r1: MemberStage;

  constructor(file = SPREAD) {
    this.r1 = MemberStage.founder(file);
    // The key has a local copy with the stamp 5.
    this.r1.plant(7, [{ stamp: 5, origin: "r1.e1", value: "v" }]);
  }

  change(content: ClusterTable, more: Partial<Agreed> = {}): this {
    this.r1.learn(known(this.r1.chosen.number + 1, content, more)).hear("r2 r3 r4");
    return this;
  }

  after(passMs: number): this {
    this.r1.tick(passMs);
    return this;
  }

  /** Forwards a put, and returns the function with which its coordinator answers. */
  beginPut(key = 7): (reply: ForwardedMessage["reply"]) => void {
    const { to, message: { round } } = this.#forward({ op: "put", key, value: "v", level: "ONE" });
    return (reply) => this.r1.deliver(to, { type: "forwarded", round, reply });
  }

  /** Forwards a put, which gets this stamp. */
  put(stamp: number, { acked = "r2", key = 7 } = {}): this {
    this.beginPut(key)(written(stamp, acked));
    return this;
  }

  /** A request as its coordinator gets it. */
  forwarded(request: KeyRequest): { readonly after_stamp?: number; readonly after_origin?: string } {
    const { to, message } = this.#forward(request);
    this.r1.deliver(to, { type: "forwarded", round: message.round, reply: failed("malformed_request") });
    return message.request as KeyRequest;
  }

  /** The stamp of the write that a get must not miss. */
  awaited(level: Level = "ONE"): number | undefined {
    return this.forwarded({ op: "get", key: 7, level }).after_stamp;
  }

  #forward(request: KeyRequest): { to: string; message: ForwardMessage } {
    // Gets of another key use up the turns until r1 has had its own, so that a peer is next.
    do this.r1.get(0); while (this.r1.takeSent("forward").length > 0);
    this.r1.request(request);
    return this.r1.takeSent("forward")[0]!;
  }
}

function written(stamp: number, acked: string): ForwardedMessage["reply"] {
  const receipt = {
    coordinator: "r2",
    keyspace: "main",
    level: "ONE",
    required: 1,
    copies: 4,
    version: { stamp, origin: "r2.e2", wall_ms: 0 },
    acked: acked.split(" "),
    owed: [],
    repaired: [],
  } as const;
  return { ok: true, value: { kind: "written", receipt } };
}

function failed(code: "timeout" | "malformed_request"): ForwardedMessage["reply"] {
  return { ok: false, failure: { code, message: "failed" } };
}

Deno.test("A get awaits the latest write of its key, in whichever order the writes are answered", () => {
  const { after_stamp, after_origin } = new Forwarder().put(7).put(9).put(8).forwarded({
    op: "get",
    key: 7,
    level: "ONE",
  });
  assertEquals({ after_stamp, after_origin }, { after_stamp: 9, after_origin: "r2.e2" });
});

Deno.test("A get awaits no write that its level must meet, but a delete follows the write at any level", () => {
  const forwarder = new Forwarder().put(9, { acked: "r2" });
  assertEquals(forwarder.awaited("THREE"), 9, "three of four replicas may all lack the write");
  assertEquals(forwarder.awaited("ALL"), undefined);
  assertEquals(forwarder.forwarded({ op: "delete", key: 7, level: "ALL" }).after_stamp, 9);
});

Deno.test("A get awaits the later of the recent write and the client's own after_stamp", () => {
  const forwarder = new Forwarder().put(9);
  const get = { op: "get", key: 7, level: "ONE" } as const;
  assertEquals(forwarder.forwarded({ ...get, after_stamp: 8 }).after_stamp, 9);
  assertEquals(forwarder.forwarded({ ...get, after_stamp: 10 }).after_stamp, 10);
});

for (
  const { name, acked, awaited } of [
    { name: "awaits a write that only this replica has", acked: "r1", awaited: 9 },
    { name: "awaits a write that a live and a dead replica have", acked: "r2 r3", awaited: 9 },
    {
      name: "awaits no write that only a dead and a silent replica have",
      acked: "r3 r4",
      awaited: undefined,
    },
  ]
) {
  Deno.test(`A get ${name}`, () => {
    const forwarder = new Forwarder().put(9, { acked });
    forwarder.r1.lose("r3");
    forwarder.r1.silence("r4");
    assertEquals(forwarder.after(650).awaited(), awaited);
  });
}

Deno.test("A write is remembered for two generations of 5 s", () => {
  const forwarder = new Forwarder().after(6000).put(9);
  assertEquals(forwarder.after(5000).awaited(), 9);
  assertEquals(forwarder.after(4999).awaited(), 9);
  assertEquals(forwarder.after(1).awaited(), undefined);
});

Deno.test("Writes of other keys do not make a replica forget a write", () => {
  const forwarder = new Forwarder();
  for (const key of [7, 1, 2, 3]) forwarder.put(9, { key });
  assertEquals(forwarder.awaited(), 9);
});

Deno.test("A write that all replicas have acknowledged is not remembered", () => {
  assertEquals(new Forwarder().put(9, { acked: "r1 r2 r3 r4" }).awaited(), undefined);
});

Deno.test("A write that began during a move is remembered although all replicas have acknowledged it", () => {
  const forwarder = new Forwarder().change(SPREAD, MOVE);
  const answer = forwarder.beginPut();
  forwarder.change(SPREAD);
  answer(written(9, "r1 r2 r3 r4"));
  assertEquals(forwarder.awaited(), 9);
});

Deno.test("A write that ended during a move is remembered although all replicas have acknowledged it", () => {
  const forwarder = new Forwarder();
  const answer = forwarder.beginPut();
  forwarder.change(SPREAD, MOVE);
  answer(written(9, "r1 r2 r3 r4"));
  assertEquals(forwarder.awaited(), 9);
});

for (
  const { name, file, more, isRemembered } of [
    {
      name: "does not remember its own write if it gets all requests for the key",
      file: ASKED,
      isRemembered: false,
    },
    { name: "remembers its own write with spread", file: SPREAD, isRemembered: true },
    { name: "remembers its own write during a move", file: ASKED, more: MOVE, isRemembered: true },
  ]
) {
  Deno.test(`A coordinator ${name}`, () => {
    const forwarder = new Forwarder(file).change(file, more);
    const { r1 } = forwarder;
    const put = r1.put(8, "v");
    assert(r1.reply(put)?.ok, "r1 has the first turn");
    // Only with spread is a get forwarded. The older copy cannot stand in for the write after that change.
    const { stamp } = r1.held(8)[0]!;
    r1.plant(8, [{ stamp: 5, origin: "r1.e1", value: "v" }]);
    const { after_stamp } = forwarder.change(SPREAD).forwarded({ op: "get", key: 8, level: "ONE" });
    assertEquals(after_stamp === stamp, isRemembered);
  });
}

for (
  const [name, start] of [
    ["the first", () => new Forwarder(ASKED)],
    ["a later", () => new Forwarder(SPREAD).change(ASKED)],
  ] as const
) {
  Deno.test(`After ${name} change to spread, the local copy stands in for earlier writes for one generation`, () => {
    const forwarder = start().after(100).change(SPREAD);
    assertEquals(forwarder.after(4999).awaited(), 5);
    assertEquals(forwarder.after(1).awaited(), undefined);
  });
}

Deno.test("After a change to spread, a get awaits the later of the local copy and the recent write", () => {
  assertEquals(new Forwarder(ASKED).change(SPREAD).put(4).awaited(), 5);
  assertEquals(new Forwarder(ASKED).change(SPREAD).put(6).awaited(), 6);
});

Deno.test("A failed write is not remembered", () => {
  const forwarder = new Forwarder();
  forwarder.beginPut()(failed("timeout"));
  assertEquals(forwarder.awaited(), undefined);
});

Deno.test("A get does not await a write of another key", () => {
  assertEquals(new Forwarder().put(9, { key: 8 }).awaited(), undefined);
});
