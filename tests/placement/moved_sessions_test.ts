/** Tests of sessions while keys move to other replicas. @module */
import { assert, assertEquals } from "@std/assert";
import { keyspacesOf } from "../../src/placement/keyspace.ts";
import { configOf, type StageOptions } from "../harness/replica_stage.ts";
import { StagedCluster } from "../harness/staged_cluster.ts";

const MAIN = {
  keys: "text",
  partitioner: "consistent-hash",
  replication: 3,
  read_repair: "off",
};

/** Writes a key at ONE in a new session, and returns the session's token. */
function putInSession(cluster: StagedCluster, through: string, key: string): string {
  const stage = cluster.stage(through);
  const put = stage.request({ op: "put", key, value: "new", level: "ONE", session: "" });
  cluster.carry();
  const written = stage.reply(put);
  assert(written?.ok && written.value.kind === "written", stage.outcome(put));
  return written.value.receipt.session!;
}

Deno.test("H12: a new replica of a key knows that it may lack a write that a session made during the move", () => {
  const from: StageOptions = { memberCount: 4, main: MAIN };
  const to: StageOptions = { memberCount: 5, main: MAIN };
  const copying = new StagedCluster(
    { ...to, moving: { from, step: "copy" } },
    { before: new StagedCluster(from) },
  );
  copying.tick(8000);
  const old = keyspacesOf(configOf(from)).get("main")!;
  const next = keyspacesOf(configOf(to)).get("main")!;
  const key = Array.from({ length: 100 }, (_, index) => `key ${index}`).find((name) => {
    const parsed = next.parseKey(name);
    return parsed.ok && next.replicasOf(parsed.value).includes("r5") &&
      old.replicasOf(parsed.value).includes("r1");
  })!;
  // Only r1 stores the write before the next step.
  copying.isCarried = ({ message }) => !["write", "compare", "fill", "filled"].includes(message.type);
  const session = putInSession(copying, "r1", key);
  copying.tick(2000);
  const moving = { from, step: "hand over" } as const;
  const up = ["r2", "r3", "r4", "r5"];
  // r5 has missed the joint step, and cannot fetch the write from r1.
  const handingOver = new StagedCluster({ ...to, moving }, { before: copying, up });
  const brought = ["filled", "give", "given", "compare", "compared", "listed", "write"];
  handingOver.isCarried = ({ from, message }) => from !== "r1" || !brought.includes(message.type);
  handingOver.start("r1");
  handingOver.tick(3000);
  const r5 = handingOver.stage("r5");
  assertEquals([r5.status().recovering, r5.values(key)], [true, []]);
  const get = r5.request({ op: "get", key, level: "ONE", session });
  handingOver.carry();
  assertEquals(r5.outcome(get).slice(0, 9), "value new");
});
