/** Tests of reads while former replicas hand over their writes. @module */
import { assert, assertEquals } from "@std/assert";
import type { Result } from "../../../src/base/failure.ts";
import { keyspacesOf } from "../../../src/placement/keyspace.ts";
import type { Failure } from "../../../src/protocol/failure.ts";
import type { Reply } from "../../../src/protocol/reply.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";
import { configOf, type StageOptions } from "../../harness/replica_stage.ts";
import type { StagedCluster } from "../../harness/staged_cluster.ts";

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

/** A cluster in the step `copy`, in which only r4 has a write of `KEY` that it has acknowledged. */
function copying(): { readonly changing: ChangingCluster; readonly session: string } {
  const changing = new ChangingCluster(configOf(FROM).content);
  assertEquals(changing.begin(configOf(TO).content), undefined);
  changing.cluster.tick(8000);
  // The write stays on r4, which sends only heartbeats, votes and the messages of reads.
  changing.isCarried = ({ from, message }) =>
    from !== "r4" || /^(heartbeat|vote|read|answer|scan)/.test(message.type);
  const r4 = changing.cluster.stage("r4");
  const put = r4.request({ op: "put", key: KEY, value: "new", level: "ONE", session: "" });
  const written = r4.reply(put);
  assert(written?.ok && written.value.kind === "written", r4.outcome(put));
  changing.cluster.carry();
  return { changing, session: written.value.receipt.session! };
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

Deno.test("H26: gets and scans at ALL read a put at ONE that only a former replica has, in every step", () => {
  const { changing } = copying();
  const values = (): string[] =>
    ["r1", "r2", "r4"].flatMap((id) =>
      [GET, SCAN].map((request) => shown(ask(changing.cluster, id, request)))
    );
  changing.advance("joint");
  changing.release();
  assertEquals([values(), changing.phase], [Array(6).fill("new"), "joint"]);
  changing.isCarried = () => true;
  changing.advance("hand over");
  changing.cluster.crash("r4");
  assertEquals([GET, SCAN].map((request) => shown(ask(changing.cluster, "r1", request))), ["new", "new"]);
});

Deno.test("H26: in the joint step, gets and scans at ALL fail if a former or a next replica does not answer", () => {
  for (const silent of ["r4", "r1"]) {
    const { changing } = copying();
    changing.advance("joint");
    const { isCarried } = changing;
    changing.isCarried = (carried) =>
      isCarried(carried) &&
      (carried.from !== silent || !["answer", "scanned"].includes(carried.message.type));
    for (const request of [GET, SCAN]) {
      const result = ask(changing.cluster, "r2", request);
      assert(!result.ok, `${silent}: ${shown(result)}`);
    }
  }
});

Deno.test("While a former replica is down, gets and scans are refused at ALL, and answered at QUORUM", () => {
  const { changing } = copying();
  changing.advance("joint");
  changing.cluster.crash("r4");
  const results = (["ALL", "QUORUM"] as const).flatMap((level) =>
    [GET, SCAN].map((request) => shown(ask(changing.cluster, "r1", { ...request, level } as Request)))
  );
  assertEquals(results, ["unavailable", "unavailable", "not_found", ""]);
});

Deno.test("H12: a get says that it may lack a write that only an unreachable former replica has", () => {
  const { changing, session } = copying();
  changing.advance("joint");
  changing.cluster.crash("r4");
  const found = ask(changing.cluster, "r1", { op: "get", key: KEY, level: "QUORUM", session });
  assert(!found.ok, shown(found));
  assertEquals([found.failure.code, found.failure.maybe_stale], ["not_found", true]);
});
