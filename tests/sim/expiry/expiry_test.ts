/**
 * Simulated runs in which values expire while replicas are partitioned, lose power or their disks, and while
 * clocks jump.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { sized } from "../../harness/sized.ts";
import { attemptFault } from "../../harness/random_fault.ts";

const IDS = ["r1", "r2", "r3"];
const KEY_COUNT = 40;
const SKEW_MAX_MS = 1000;
/** Clocks jump by up to this time. A replica that is cut off cannot notice that. */
const JUMP_MS = 4000;
const FAULTS_MS = 12_000;

/** A key, which is put once. */
interface Key {
  readonly name: string;
  readonly keyspace: "main" | "ledger";
  /** Undefined for a permanent value. */
  readonly ttlMs: number | undefined;
  isAcked: boolean;
  /** The true time at which the value expires, if clocks are right. */
  expiresMs: number;
  /** The true time when a linearizable get found it gone. */
  goneMs: number;
}

/** One run, which a seed determines. */
class Play {
  readonly cluster: SimCluster;
  readonly random: Random;
  readonly keys: Key[] = [];
  readonly complaints: string[] = [];
  /** The number of gets that found an expired key. */
  goneCount = 0;
  isOver = false;

  constructor(cluster: SimCluster, seed: number) {
    this.cluster = cluster;
    this.random = new Random(seed);
    for (let i = 0; i < KEY_COUNT; i++) {
      const ttlMs = this.random.chance(200) ? undefined : this.random.between(1, 8000);
      const keyspace = i % 2 === 0 ? "main" : "ledger";
      this.keys.push({
        name: `key ${i}`,
        keyspace,
        ttlMs,
        isAcked: false,
        expiresMs: Infinity,
        goneMs: Infinity,
      });
    }
  }

  async write(): Promise<void> {
    for (const key of this.keys) {
      const { name, keyspace, ttlMs } = key;
      const through = this.random.pick(IDS);
      const ttl = ttlMs === undefined ? {} : { ttl_ms: ttlMs };
      const result = await this.cluster.request(
        { op: "put", keyspace, key: name, value: "x", ...ttl },
        { through },
      );
      key.isAcked = result.ok;
      if (ttlMs !== undefined) key.expiresMs = this.cluster.nowMs + ttlMs;
      await this.cluster.advance(this.random.below(300));
    }
  }

  /** Reads keys in a session. No answer may contradict the session or earlier linearizable gets. */
  async read(): Promise<void> {
    const { cluster, random } = this;
    let session = "";
    const seen = new Set<Key>();
    const gone = new Set<Key>();
    while (!this.isOver) {
      const askedMs = cluster.nowMs;
      // Keys that are about to expire, or have just expired, are read most often.
      const near = this.keys.filter(({ expiresMs }) => Math.abs(expiresMs - askedMs) < SKEW_MAX_MS);
      const key = random.pick(near.length > 0 && random.chance(800) ? near : this.keys);
      const { name, keyspace } = key;
      const level = keyspace === "ledger" ? "LINEARIZABLE" : random.pick(["ONE", "QUORUM"] as const);
      const result = await cluster.request(
        { op: "get", keyspace, key: name, level, session },
        { through: random.pick(IDS) },
      );
      if (result.ok && result.value.kind === "value") {
        session = result.value.receipt.session!;
        seen.add(key);
        if (gone.has(key)) {
          this.complain(key, `a session read it at ${askedMs} after it had found it expired`);
        }
        if (askedMs > key.goneMs) this.complain(key, `read at ${askedMs}, but gone at ${key.goneMs}`);
        if (askedMs > key.expiresMs + SKEW_MAX_MS + JUMP_MS) {
          this.complain(key, `read at ${askedMs}, which is late`);
        }
      } else if (!result.ok && result.failure.code === "not_found") {
        session = result.failure.session ?? session;
        const { version, maybe_stale } = result.failure;
        // A replica that is cut off may not have the value yet. Its answer says so.
        if (version?.expires_ms !== undefined || seen.has(key) && maybe_stale !== true) {
          this.goneCount++;
          gone.add(key);
          if (key.ttlMs === undefined) this.complain(key, "a permanent value has expired");
        }
        if (keyspace === "ledger" && key.isAcked) key.goneMs = Math.min(key.goneMs, cluster.nowMs);
      }
      await cluster.advance(random.below(100));
    }
  }

  async disturb(): Promise<void> {
    const { cluster, random } = this;
    const endMs = cluster.nowMs + FAULTS_MS;
    while (cluster.nowMs < endMs) {
      const replicas = [random.pick(IDS)];
      const forMs = random.between(200, 2500);
      const kind = random.pick(["partition", "power", "wipe", "clock", "kill"] as const);
      const skewMaxMs = kind !== "clock" ? 0 : random.pick([SKEW_MAX_MS / 2, JUMP_MS]);
      const skewMs = random.between(0, 2 * skewMaxMs) - skewMaxMs;
      attemptFault(cluster, kind === "clock" ? { kind, replicas, skewMs } : { kind, replicas, forMs });
      await cluster.advance(random.between(500, 3000));
    }
    cluster.heal();
    cluster.fault({ kind: "clock", replicas: IDS, skewMs: 0 });
  }

  complain({ name, keyspace, expiresMs }: Key, what: string): void {
    this.complaints.push(`${keyspace} ${name}, which expires at ${expiresMs}: ${what}`);
  }
}

const SEEDS = sized(2, 6);

Deno.test("Under faults no expired value is seen again, and all of them disappear from all disks", async () => {
  let goneCount = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    await using cluster = await SimCluster.start({
      seed,
      replicas: 3,
      keyspace: { main: { keys: "text" }, ledger: { keys: "text", mode: "strong" } },
      settings: { clock_skew_max_ms: SKEW_MAX_MS, tombstone_grace_ms: 500 },
    });
    const play = new Play(cluster, seed);
    const readers = [play.read(), play.read(), play.read()];
    await Promise.all([play.write(), play.disturb()]);
    await cluster.advance(8000);
    play.isOver = true;
    await Promise.all(readers);
    assertEquals(play.complaints, [], `seed ${seed}`);
    const count = (id: string): number => cluster.held(id, "main").size + cluster.held(id, "ledger").size;
    const permanentCount = play.keys.filter(({ ttlMs }) => ttlMs === undefined).length;
    await cluster.until(() => IDS.every((id) => count(id) <= permanentCount), { withinMs: 60_000 });
    await cluster.assertConverged();
    for (const keyspace of ["main", "ledger"]) {
      const permanent = play.keys.filter((key) => key.keyspace === keyspace && key.ttlMs === undefined);
      const acked = permanent.filter(({ isAcked }) => isAcked).map(({ name }) => name);
      for (const id of IDS) {
        const held = [...cluster.held(id, keyspace).keys()];
        const names = permanent.map(({ name }) => name);
        assertEquals(held.filter((name) => !names.includes(name)), [], `seed ${seed}: expired keys on ${id}`);
        assertEquals(acked.filter((name) => !held.includes(name)), [], `seed ${seed}: lost on ${id}`);
      }
    }
    goneCount += play.goneCount;
  }
  assert(goneCount > 50 * SEEDS, `only ${goneCount} gets found expired keys`);
});

Deno.test("A hint delivers a value that has a time to live", async () => {
  const keyspace = { main: { keys: "text", replication: 3, anti_entropy: false } };
  await using cluster = await SimCluster.start({ replicas: 3, keyspace });
  const kv = await cluster.connect();
  cluster.fault({ kind: "kill", replicas: ["r3"] });
  await cluster.advance(3000);
  await kv.put("k", "v", { ttl: "1h" });
  cluster.heal();
  await cluster.assertConverged();
});
