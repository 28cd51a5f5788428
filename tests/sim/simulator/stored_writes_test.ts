/** Tests of `src/sim/programs/stored_writes.ts`. @module */
import { assert } from "@std/assert";
import type { ByteString } from "../../../src/base/bytes.ts";
import type { DiskLoss } from "../../../src/checker/history/history.ts";
import { parseClusterConfig } from "../../../src/config/cluster.ts";
import { keyspacesOf } from "../../../src/placement/keyspace.ts";
import { StoredWrites } from "../../../src/sim/programs/stored_writes.ts";
import { EventQueue } from "../../../src/sim/world/event_queue.ts";
import { encodeRecord } from "../../../src/versions/record.ts";

Deno.test("A version is lost only if each replica that stored it has since got a disk without it", () => {
  const config = parseClusterConfig({
    cluster: "test",
    replica: [{ id: "r1", address: "sim:1" }, { id: "r2", address: "sim:2" }],
    keyspace: { main: { keys: "text", replication: 2 } },
  });
  assert(config.ok);
  const main = keyspacesOf(config.value).get("main")!;
  const queue = new EventQueue();
  const stored = new StoredWrites(queue, () => main);
  const write = {
    key: main.storeKey("x" as ByteString),
    value: encodeRecord([{ stamp: 1, origin: "r1.00000001", value: "v" }]),
  };
  queue.after(10, () => stored.onStored("r1", [write]));
  queue.after(20, () => stored.onStored("r2", [write]));
  while (queue.runNext(20));
  const isLostWith = (...more: DiskLoss[]): boolean =>
    stored.isLost(stored.of("main", "x")[0]!, [{ replica: "r1", atMs: 30 }, ...more]);
  assert(isLostWith({ replica: "r2", atMs: 30 }));
  assert(isLostWith({ replica: "r2", atMs: 30, copiedMs: 5 }));
  assert(!isLostWith(), "r2 has kept its disk");
  assert(!isLostWith({ replica: "r2", atMs: 15 }), "r2 stored it on its new disk");
  assert(!isLostWith({ replica: "r2", atMs: 30, copiedMs: 25 }), "the old copy has it");
});
