/** Idle replicas with a strong keyspace and the default settings: their messages, and what they notice. @module */
import { assert, assertEquals } from "@std/assert";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";
import { sized } from "../../harness/sized.ts";

interface Idle {
  readonly run: SimRun;
  readonly sent: { count: number };
}

async function idleCluster(seed: number, lossPerMille = 0, cluster = {}): Promise<Idle> {
  const scenario = parseScenario({
    name: "idle",
    seed,
    cluster: {
      replicas: 5,
      keyspace: { main: { mode: "strong", replication: 5 } },
      // Small log files, because the simulator copies them.
      settings: { segment_bytes: 65_536, value_bytes_max: 1000 },
      ...cluster,
    },
    network: { loss_per_mille: lossPerMille },
  });
  assert(scenario.ok);
  const sent = { count: 0 };
  const run = new SimRun(scenario.value, {
    meter: { onSent: () => void sent.count++, onCommitted: () => {} },
  });
  for (const replica of run.replicas) replica.start();
  await run.world.runUntil(5000);
  assert(run.replicas.every(({ seesAll }) => seesAll) && run.leader !== undefined);
  sent.count = 0;
  return { run, sent };
}

function cut({ network }: SimRun, some: readonly string[], others: readonly string[]): void {
  for (const one of some) {
    for (const other of others) {
      network.block(one, other);
      network.block(other, one);
    }
  }
}

Deno.test("Five idle replicas send at most 50 messages a second together", async () => {
  const { run, sent } = await idleCluster(1);
  await run.world.runUntil(25_000);
  assert(sent.count / 20 <= 50, `${sent.count / 20} messages a second`);
});

Deno.test("Four idle replicas with five keyspaces send at most 65 messages a second together", async () => {
  const keyspace = { main: { mode: "strong", replication: 3 }, a: {}, b: {}, c: {}, d: {} };
  const { run, sent } = await idleCluster(1, 0, { replicas: 4, keyspace });
  await run.world.runUntil(15_000);
  assert(sent.count / 10 <= 65, `${sent.count / 10} messages a second`);
});

Deno.test("An idle leader and its followers need no ticks for most of the time", async () => {
  const { run: { world, replicas } } = await idleCluster(1);
  const resting: string[] = [];
  for (let i = 1; i <= 100; i++) {
    await world.runUntil(5000 + 37 * i);
    resting.push(...replicas.filter(({ restMs }) => restMs > 20).map(({ id }) => id));
  }
  for (const { id } of replicas) {
    const count = resting.filter((each) => each === id).length;
    assert(count >= 70, `${id} rests at ${count} of 100 moments`);
  }
});

Deno.test("A replica rests while a watch waits, and still answers it when its wait ends", async () => {
  const { run: { world, replicas: [replica] } } = await idleCluster(1);
  const answers: { next: string; atMs: number }[] = [];
  const watch = (id: number, after?: string): void =>
    void replica!.request(
      id,
      { op: "watch", after, wait_ms: 4010 },
      {
        onReply(result): void {
          assert(result.ok && result.value.kind === "changes");
          answers.push({ next: result.value.changes.next, atMs: world.queue.nowMs });
        },
        onLost(): void {},
      },
    );
  watch(1);
  await world.runUntil(6000);
  watch(2, answers[0]!.next);
  let restCount = 0;
  for (let i = 1; i <= 100; i++) {
    await world.runUntil(6000 + 37 * i);
    if (replica!.restMs > 20) restCount++;
  }
  assert(restCount >= 70, `it rests at ${restCount} of 100 moments`);
  await world.runUntil(11_000);
  const lateMs = answers[1]!.atMs - 10_010;
  assert(lateMs >= 0 && lateMs <= 40, `the answer came ${lateMs} ms late`);
});

Deno.test("All idle replicas notice the death of a leader or a follower within 1.1 s, and no other", async () => {
  for (let seed = 0; seed < sized(4, 100); seed++) {
    const { run, run: { world, replicas } } = await idleCluster(seed);
    await world.runUntil(5000 + 37 * seed);
    const dead = seed % 2 === 0 ? run.leader! : replicas.find((each) => each !== run.leader)!;
    const others = replicas.filter((each) => each !== dead);
    // No connection breaks, as when a machine loses power.
    cut(run, [dead.id], others.map(({ id }) => id));
    await world.runUntil(world.queue.nowMs + 1100);
    for (const { status } of others) {
      assertEquals(
        status!.peers.filter(({ alive }) => !alive).map(({ id }) => id),
        [dead.id],
        `seed ${seed}`,
      );
    }
  }
});

const MINUTES = sized(1, 60);

Deno.test(`Idle replicas raise no false alarm in ${MINUTES} minutes, although 5 % of the messages are lost`, async () => {
  const { run: { world, replicas } } = await idleCluster(2, 50);
  for (let atMs = 5000; atMs < 5000 + MINUTES * 60_000; atMs += 10) {
    await world.runUntil(atMs);
    assert(replicas.every(({ seesAll }) => seesAll), `a false alarm after ${atMs} ms`);
  }
});

Deno.test("Two followers that cannot reach each other notice it within six seconds", async () => {
  const { run } = await idleCluster(3);
  const [one, other] = run.replicas.filter((each) => each !== run.leader);
  cut(run, [one!.id], [other!.id]);
  await run.world.runUntil(11_000);
  assertEquals(run.replicas.filter(({ seesAll }) => !seesAll), [one, other]);
});
