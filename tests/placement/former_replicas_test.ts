/** Tests of reads while former replicas hand over their writes. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { Result } from "../../src/base/failure.ts";
import { keyspacesOf } from "../../src/placement/keyspace.ts";
import type { Failure } from "../../src/protocol/failure.ts";
import type { Reply } from "../../src/protocol/reply.ts";
import type { Request } from "../../src/protocol/request.ts";
import { configOf, type StageOptions } from "../harness/replica_stage.ts";
import { StagedCluster } from "../harness/staged_cluster.ts";

const MAIN = { keys: "text", replication: 3, read_repair: "off" };
const FROM: StageOptions = { memberCount: 4, main: { ...MAIN, partitioner: "consistent-hash" } };
const TO: StageOptions = { memberCount: 4, main: { ...MAIN, partitioner: "all" } };

/** A key that moves from r2, r3 and r4 to r1, r2 and r3. */
const KEY = Array.from({ length: 100 }, (_, index) => `key ${index}`).find((name) => {
  const former = keyspacesOf(configOf(FROM)).get("main")!;
  const parsed = former.parseKey(name);
  return parsed.ok && former.replicasOf(parsed.value).join() === "r2,r3,r4";
})!;

const GET: Request = { op: "get", key: KEY, level: "ALL" };
const SCAN: Request = { op: "scan", level: "ALL" };

/** A cluster in the step `hand over`, in which only r4 has a write of `KEY` that it has acknowledged. */
function handingOver(r4State: "up" | "down"): { readonly cluster: StagedCluster; readonly session: string } {
  const copying = new StagedCluster({ ...TO, moving: { from: FROM, step: "copy" } }, {
    before: new StagedCluster(FROM),
  });
  copying.tick(8000);
  copying.isCarried = () => false;
  const r4 = copying.stage("r4");
  const put = r4.request({ op: "put", key: KEY, value: "new", level: "ONE", session: "" });
  const written = r4.reply(put);
  assert(written?.ok && written.value.kind === "written", r4.outcome(put));
  const cluster = new StagedCluster({ ...TO, moving: { from: FROM, step: "hand over" } }, {
    before: copying,
    up: ["r1", "r2", "r3"],
  });
  // The write stays on r4, which sends only heartbeats and the messages of reads.
  cluster.isCarried = ({ from, message }) =>
    from !== "r4" || /^(heartbeat|read|answer|scan)/.test(message.type);
  if (r4State === "up") cluster.start("r4");
  cluster.tick(3000);
  return { cluster, session: written.value.receipt.session! };
}

function ask(cluster: StagedCluster, through: string, request: Request): Result<Reply, Failure> {
  const stage = cluster.stage(through);
  const id = stage.request(request);
  cluster.tick(3000);
  return stage.reply(id)!;
}

/** The values in an answer, or the code of its failure. */
function shown(result: Result<Reply, Failure>): string {
  if (!result.ok) return result.failure.code;
  const reply = result.value;
  if (reply.kind === "page") return reply.page.entries.map(({ value }) => value).join();
  return reply.kind === "value" ? reply.value : reply.kind;
}

Deno.test("H26: gets and scans at ALL read a put at ONE that only a former replica has", () => {
  const { cluster } = handingOver("up");
  for (const through of ["r1", "r2", "r4"]) {
    assertEquals([GET, SCAN].map((request) => shown(ask(cluster, through, request))), ["new", "new"]);
  }
});

Deno.test("H26: gets and scans at ALL are refused while a former replica is down", () => {
  const { cluster } = handingOver("down");
  for (const request of [GET, SCAN]) {
    const result = ask(cluster, "r1", request);
    assert(!result.ok, shown(result));
    assertEquals(result.failure.code, "unavailable");
    assertStringIncludes(result.failure.message, "ALL also needs 3 of their former replicas");
  }
});

Deno.test("H26: gets and scans at ALL fail if a former replica lives but does not answer", () => {
  const { cluster } = handingOver("up");
  const { isCarried } = cluster;
  cluster.isCarried = (carried) =>
    isCarried(carried) && (carried.from !== "r4" || !["answer", "scanned"].includes(carried.message.type));
  for (const request of [GET, SCAN]) {
    const result = ask(cluster, "r1", request);
    assert(!result.ok, shown(result));
    assertStringIncludes(result.failure.message, "ALL also needs 3 of their former replicas");
  }
});

Deno.test("Gets and scans at QUORUM need no former replica", () => {
  const { cluster } = handingOver("down");
  const results = [GET, SCAN].map((request) => shown(ask(cluster, "r1", { ...request, level: "QUORUM" })));
  assertEquals(results, ["not_found", ""]);
});

Deno.test("H12: a get says that it may lack a write that only an unreachable former replica has", () => {
  const { cluster, session } = handingOver("down");
  const found = ask(cluster, "r1", { op: "get", key: KEY, level: "QUORUM", session });
  assert(!found.ok, shown(found));
  assertEquals([found.failure.code, found.failure.maybe_stale], ["not_found", true]);
});
