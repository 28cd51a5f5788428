/**
 * The log of a stopped replica is damaged while another one is away. No acknowledged write may be lost
 * unnoticed, and in the end all copies must be equal (HAZARD H29).
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import type { ByteString } from "../../../src/base/bytes.ts";
import { Random } from "../../../src/base/random.ts";
import type { Operation } from "../../../src/checker/history/history.ts";
import { isIndexKey, LEAF_STATE_KEY } from "../../../src/placement/store_keys.ts";
import type { Disk, DiskFile } from "../../../src/ports.ts";
import type { Level } from "../../../src/protocol/level.ts";
import { mergeOf } from "../../../src/replica/merge.ts";
import type { KeyRequest } from "../../../src/sim/clients/record.ts";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";
import type { SimReplica } from "../../../src/sim/world/sim_replica.ts";
import { CorruptionError } from "../../../src/storage/corruption.ts";
import { readStore } from "../../../src/storage/recovery/inspection.ts";

const SEGMENT_BYTES = 256 * 1024;
const CUT_BYTES = 4096;
/** `QUARTET_FLIPS=500` tests more flipped bits. */
const FLIP_COUNT = Number(Deno.env.get("QUARTET_FLIPS") ?? 40);
const KEYSPACES = ["main", "carts", "ledger"];
const KEY_COUNT = 60;

/** Three replicas. r3 was away while r1 and r2 acknowledged all the writes. */
class DamagedCluster {
  readonly #run: SimRun;
  #clientCount = 0;

  private constructor(seed: number) {
    const scenario = parseScenario({
      name: "damage",
      seed,
      cluster: {
        replicas: 3,
        keyspace: {
          main: { keys: "text" },
          carts: { keys: "text", siblings: true },
          ledger: { keys: "text", mode: "strong", replication: 3 },
        },
        settings: { segment_bytes: SEGMENT_BYTES, value_bytes_max: 16 * 1024 },
      },
    });
    assert(scenario.ok, scenario.ok ? "" : scenario.failure);
    this.#run = new SimRun(scenario.value);
  }

  static async begin(seed: number): Promise<DamagedCluster> {
    const cluster = new DamagedCluster(seed);
    for (const replica of cluster.#run.replicas) replica.start();
    await cluster.until(() => cluster.#run.replicas.every((each) => each.seesAll && !each.isRecovering));
    cluster.replica("r3").crash("kill");
    for (const keyspace of KEYSPACES) {
      for (let i = 0; i < KEY_COUNT; i++) {
        const put = {
          op: "put",
          keyspace,
          key: `k${i}`,
          value: valueOf(i),
          level: levelOf(keyspace),
        } as const;
        const { outcome } = await cluster.ask(put, "r1");
        assertEquals(outcome, "ok", `put k${i} in ${keyspace}`);
      }
    }
    return cluster;
  }

  replica(id: string): SimReplica {
    return this.#run.replicas.find((replica) => replica.id === id)!;
  }

  async ask(request: KeyRequest, through: string): Promise<Operation> {
    const client = ++this.#clientCount;
    this.#run.workload.turnTo(client, through, { stays: true });
    let ended: Operation | undefined;
    this.#run.workload.ask(client, request, (operation) => ended = operation);
    await this.until(() => ended !== undefined);
    return ended!;
  }

  /** Waits until the condition holds. */
  async until(isSo: () => boolean, withinMs = 60_000): Promise<void> {
    const { world } = this.#run;
    const endMs = world.queue.nowMs + withinMs;
    while (!isSo()) {
      assert(world.queue.nowMs < endMs, `not within ${withinMs} ms: ${isSo}`);
      await world.runNext(endMs);
    }
    assertEquals(world.complaints, []);
  }

  async pass(ms: number): Promise<void> {
    await this.#run.world.runUntil(this.#run.world.queue.nowMs + ms);
  }
}

function levelOf(keyspace: string): Level {
  return keyspace === "ledger" ? "LINEARIZABLE" : "QUORUM";
}

function getOf(keyspace: string): KeyRequest {
  return { op: "get", keyspace, key: "k59", level: levelOf(keyspace) };
}

function valueOf(i: number): string {
  return `${i} `.repeat(400);
}

/** Whether an entry is derived data, which this test does not derive from the log. */
function isDerived(key: ByteString): boolean {
  return key[0] === LEAF_STATE_KEY || isIndexKey(key);
}

/** A directory that can only be read. */
function readOnlyDisk(files: ReadonlyMap<string, Uint8Array>): Disk {
  const refuse = (): never => {
    throw new TypeError("recovery must not write");
  };
  return {
    open: (name) => {
      const bytes = files.get(name)!;
      const file: DiskFile = {
        size: () => Promise.resolve(bytes.length),
        read: (buffer, offset) => {
          const part = bytes.subarray(offset, offset + buffer.length);
          buffer.set(part);
          return part.length;
        },
        write: refuse,
        sync: refuse,
        close: () => {},
      };
      return Promise.resolve(file);
    },
    list: () => Promise.resolve([...files.keys()]),
    remove: refuse,
    rename: refuse,
    freeBytes: () => Infinity,
    syncDirectory: refuse,
    lock: refuse,
    pause: refuse,
  };
}

Deno.test("H29: a replica refuses a damaged log, or starts with all of its data", async () => {
  for (const stop of ["closed", "killed when idle"]) {
    const cluster = await DamagedCluster.begin(29);
    const r1 = cluster.replica("r1");
    if (stop === "closed") await stopped(cluster, r1);
    else {
      // A replica stores its positions for up to 1.5 s after the last write.
      await cluster.pass(3000);
      r1.crash("kill");
    }
    const files = new Map(r1.disk.names().map((name) => [name, r1.disk.peek(name)]));
    const logs = [...files.keys()].filter((name) => name.startsWith("log-"));
    assert(logs.length > 0);
    const contents = async (damaged: ReadonlyMap<string, Uint8Array>): Promise<string | undefined> => {
      try {
        const entries = await readStore(readOnlyDisk(damaged), mergeOf(r1.config));
        const range = { begin: "" as ByteString, end: "\xff" as ByteString, countMax: 1e6, bytesMax: 1e9 };
        return entries.scan(range).entries.filter(({ key }) => !isDerived(key))
          .map(({ key, value }) => `${key}=${value}`).join();
      } catch (error) {
        if (error instanceof CorruptionError) return undefined;
        throw error;
      }
    };
    const whole = await contents(files);
    assert(whole !== undefined);
    let refused = 0;
    const judge = async (name: string, bytes: Uint8Array, what: string): Promise<void> => {
      const found = await contents(new Map([...files, [name, bytes]]));
      if (found === undefined) refused++;
      else assert(found === whole, `${stop}: ${name} with ${what} starts with other data`);
    };
    for (const name of logs) {
      const bytes = files.get(name)!;
      for (let end = 0; end < bytes.length; end += CUT_BYTES) {
        await judge(name, bytes.subarray(0, end), `${end} bytes`);
      }
    }
    assert(refused >= SEGMENT_BYTES / CUT_BYTES, `${refused} cuts refused`);
    const random = new Random(500);
    refused = 0;
    for (let i = 0; i < FLIP_COUNT; i++) {
      const name = random.pick(logs);
      const bytes = files.get(name)!.slice();
      // Half of them in the used part of the file.
      const end = bytes.findLastIndex((byte) => byte !== 0) + 1;
      const offset = random.below(random.chance(500) ? Math.max(end, 1) : bytes.length);
      const bit = random.below(8);
      bytes[offset]! ^= 1 << bit;
      await judge(name, bytes, `bit ${bit} of byte ${offset} flipped`);
    }
    assert(refused > FLIP_COUNT / 8, `${refused} flips refused`);
  }
});

async function stopped(cluster: DamagedCluster, replica: SimReplica): Promise<void> {
  let isStopped = false;
  replica.stop(() => isStopped = true);
  await cluster.until(() => isStopped);
}

Deno.test("H29: with another replica away, a replica with a truncated log does not answer, and recovers in the end", async () => {
  const cluster = await DamagedCluster.begin(30);
  const [r1, r2, r3] = ["r1", "r2", "r3"].map((id) => cluster.replica(id));
  await stopped(cluster, r1!);
  r2!.crash("kill");
  const log = r1!.disk.names().filter((name) => name.startsWith("log-")).sort().at(0)!;
  r1!.disk.truncate(log, CUT_BYTES);
  r1!.onDamage(log);
  r1!.start();
  r3!.start();
  for (const keyspace of KEYSPACES) {
    const { outcome, value } = await cluster.ask(getOf(keyspace), "r3");
    assert(outcome !== "ok", `${keyspace} answers ${value}, but all replicas that are up lack the write`);
  }
  r2!.start();
  await cluster.until(() => [r1, r2, r3].every((each) => each!.seesAll && !each!.isRecovering));
  await cluster.until(() =>
    KEYSPACES.every((keyspace) => {
      const [first, ...others] = [r1, r2, r3].map((each) => JSON.stringify([...each!.held(keyspace)].sort()));
      return others.every((other) => other === first);
    })
  );
  for (const keyspace of KEYSPACES) {
    for (const through of ["r1", "r2", "r3"]) {
      const { value } = await cluster.ask(getOf(keyspace), through);
      assertEquals(value, valueOf(59), `${keyspace} through ${through}`);
    }
  }
});
