/** Watches real replicas while clients write, and replicas are killed and cut off. @module */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../src/base/random.ts";
import { readConfigFile } from "../../src/config/file/config_file.ts";
import { pause } from "../../src/cli/local/os_process.ts";
import { Caller } from "../../src/client/caller.ts";
import { TcpLink } from "../../src/client/tcp_link.ts";
import { type WatchBatch, watchKeys, type WatchOptions } from "../../src/client/watch.ts";
import type { ClusterConfig } from "../../src/config/cluster.ts";
import { runFaults, SEED } from "../harness/fault_run.ts";
import { RealCluster } from "../../src/testing/real_cluster.ts";
import { Watcher } from "../harness/watcher.ts";

const KEYSPACES = {
  ledger: { keys: "text", mode: "strong", replication: 3 },
  items: { keys: "text", partitioner: "consistent-hash", replication: 3 },
};
const WRITERS = 8;
const WATCHERS = 2;
const KEYS = 50;

function callerFor({ cluster, members }: ClusterConfig): Caller {
  const link = new TcpLink({ cluster });
  return new Caller({ link, replicas: members, areAllMembers: true, timeoutMs: 3000 });
}

/** Watches a keyspace as a client that often turns to another replica. */
async function* watch(
  config: ClusterConfig,
  random: Random,
  options: Pick<WatchOptions, "keyspace" | "signal">,
): AsyncGenerator<WatchBatch> {
  const caller = callerFor(config);
  const ports = {
    ask: async (request: Parameters<Caller["request"]>[0]) => {
      if (request.op === "watch" && random.below(200) === 0) {
        caller.turnTo(random.pick(config.members).id, { stays: false });
      }
      return (await caller.request(request)).result;
    },
    pause,
    turnAway: () => caller.turnAway(),
  };
  yield* watchKeys(ports, { ...options, waitMs: 1000 });
  caller.close();
}

/** Writes until `isOver`, and returns the stamps of the acknowledged puts. */
async function write(
  config: ClusterConfig,
  { random, name, keyspace, isOver }: {
    readonly random: Random;
    readonly name: string;
    readonly keyspace: string;
    readonly isOver: () => boolean;
  },
): Promise<number[]> {
  const caller = callerFor(config);
  const stamps: number[] = [];
  for (let count = 0; !isOver(); count++) {
    const key = `k${random.below(KEYS)}`;
    const isDelete = random.below(10) === 0;
    const { result } = await caller.request(
      isDelete ? { op: "delete", keyspace, key } : { op: "put", keyspace, key, value: `${name} ${count}` },
    );
    if (!result.ok) caller.turnAway();
    else if (result.value.kind === "written" && !isDelete) stamps.push(result.value.receipt.version!.stamp);
    await pause(20);
  }
  caller.close();
  return stamps;
}

/** The values of a ring with three copies; undefined while copies differ. */
async function storedIn(cluster: RealCluster, keyspace: string): Promise<Map<string, string> | undefined> {
  const copies = new Map<string, (string | null)[]>();
  for (const id of cluster.ids) {
    for (const [key, { value }] of await cluster.held(id, keyspace)) {
      copies.set(key, [...copies.get(key) ?? [], value ?? null]);
    }
  }
  const stored = new Map<string, string>();
  for (const [key, values] of copies) {
    if (values.length !== 3 || new Set(values).size > 1) return undefined;
    if (values[0] !== null) stored.set(key, values[0]!);
  }
  return stored;
}

Deno.test("Watches miss nothing under kills and partitions", async () => {
  await using cluster = await RealCluster.start({ keyspace: KEYSPACES });
  const config = await readConfigFile(cluster.config);
  assert(config.ok);
  const random = new Random(SEED);
  const watchersOf = (keyspace: string): Watcher[] =>
    Array.from({ length: WATCHERS }, () => {
      const own = random.fork();
      return new Watcher((signal) => watch(config.value, own, { keyspace, signal }));
    });
  const ledger = watchersOf("ledger");
  const items = watchersOf("items");
  await cluster.until(() => [...ledger, ...items].every(({ next }) => next !== ""), {
    what: "the watches have begun",
  });
  let isOver = false;
  const writers = Array.from({ length: WRITERS }, (_, index) =>
    write(config.value, {
      random: random.fork(),
      name: `writer ${index}`,
      keyspace: index % 2 === 0 ? "ledger" : "items",
      isOver: () => isOver,
    }));
  await runFaults(cluster, {
    loops: [["kill", "isolate", "kill"]],
    served: () => {
      const goal = ledger[0]!.changes.length + 60;
      return cluster.until(() => ledger[0]!.changes.length >= goal, { what: "a watcher sees more changes" });
    },
  });
  isOver = true;
  const stamps = await Promise.all(writers);

  await cluster.put("end", "", { keyspace: "ledger" });
  const endOf = ({ changes }: Watcher): number => changes.findIndex(({ key }) => key === "end");
  await cluster.until(() => ledger.every((watcher) => endOf(watcher) >= 0), {
    what: "all watchers of the log have seen the last write",
  });
  const changes = ledger[0]!.changes.slice(0, endOf(ledger[0]!));
  const logged = changes.map(({ version }) => version!.stamp);
  assertEquals(logged.toSorted((a, b) => a - b), logged, "the changes are in order");
  assertEquals(new Set(logged).size, logged.length, "no change comes twice");
  for (const watcher of ledger) {
    assertEquals(watcher.resetCount, 0);
    assertEquals(watcher.changes.slice(0, endOf(watcher)), changes);
  }
  const seen = new Set(logged);
  const acknowledged = stamps.filter((_, index) => index % 2 === 0).flat();
  assert(acknowledged.length > 100, `only ${acknowledged.length} puts were acknowledged`);
  assertEquals(acknowledged.filter((stamp) => !seen.has(stamp)), [], "every acknowledged put is reported");

  let stored: ReadonlyMap<string, string> | undefined;
  await cluster.until(async () => (stored = await storedIn(cluster, "items")) !== undefined, {
    what: "all copies are equal",
  });
  const sorted = (map: ReadonlyMap<string, string>): [string, string][] => [...map].sort();
  for (const { known } of items) {
    await cluster.until(() => JSON.stringify(sorted(known)) === JSON.stringify(sorted(stored!)), {
      what: "a watcher ends with what is stored",
    });
  }
  await Promise.all([...ledger, ...items].map((watcher) => watcher.end()));
});
