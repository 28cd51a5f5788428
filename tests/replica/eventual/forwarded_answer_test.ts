/**
 * Tests of gets whose coordinator reaches fewer replicas than the one that forwarded them:
 * `src/replica/eventual/forwards.ts`.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { ok } from "../../../src/base/failure.ts";
import { FORWARD_ROOM_MS } from "../../../src/protocol/limits.ts";
import type { Receipt } from "../../../src/protocol/reply.ts";
import type { KeyRequest } from "../../../src/protocol/request.ts";
import type { ForwardedMessage } from "../../../src/messages/reads_and_writes.ts";
import { ReplicaStage } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const SPREAD = { replication: 3, coordination: "spread" };
const TIMEOUT_MS = 2000;

/** r4 reaches all replicas, but r1 and the two others do not reach each other. All have "old" for key 7. */
function torn(): StagedCluster {
  const cluster = new StagedCluster({ main: { ...SPREAD, read_repair: "off" } });
  cluster.stage("r1").put(7, "old", "ALL");
  cluster.carry();
  cluster.isCarried = ({ from, to }) => from === "r4" || to === "r4" || (from === "r1") === (to === "r1");
  for (const other of ["r2", "r3"]) {
    cluster.stage("r1").lose(other);
    cluster.stage(other).lose("r1");
  }
  return cluster;
}

/** Puts a value that only r1 stores, and returns the session after it. */
function putAtOne(cluster: StagedCluster, key: number, value: string): string {
  const put = cluster.stage("r1").request({ op: "put", key, value, level: "ONE", session: "" });
  cluster.carry();
  const result = cluster.stage("r1").reply(put);
  assert(result?.ok && result.value.kind === "written", JSON.stringify(result));
  assertEquals(result.value.receipt.acked, ["r1"]);
  return result.value.receipt.session!;
}

/** The answers to six gets with a session through r4, so that each replica coordinates twice. */
function heardInTurns(cluster: StagedCluster, request: Partial<KeyRequest>): string[] {
  return Array.from({ length: 6 }, () => {
    const get = cluster.stage("r4").request({ op: "get", key: 7, level: "ONE", ...request } as KeyRequest);
    cluster.carry();
    const result = cluster.stage("r4").reply(get);
    if (!result) return "waiting";
    if (!result.ok) return `${result.failure.code}${result.failure.maybe_stale ? " maybe stale" : ""}`;
    assert(result.value.kind === "value");
    return `${result.value.value}${result.value.receipt.maybe_stale ? " maybe stale" : ""}`;
  });
}

Deno.test("H12: a get with a session is not stale if the asked replica reaches a fresh one", () => {
  const cluster = torn();
  const session = putAtOne(cluster, 7, "new");
  assertEquals(heardInTurns(cluster, { session }), Array(6).fill("new"));
  const onlyThere = putAtOne(cluster, 8, "one");
  assertEquals(heardInTurns(cluster, { key: 8, session: onlyThere }), Array(6).fill("one"));
  assertEquals(heardInTurns(cluster, { key: 9, session: onlyThere }), Array(6).fill("not_found"));
});

Deno.test("A get whose coordinator reaches too few replicas is coordinated by the asked one if that reaches more", () => {
  assertEquals(heardInTurns(torn(), { level: "QUORUM" }), Array(6).fill("old"));
});

/** The answer of a coordinator that could not ask r3: the value of a write with this stamp. */
function maybeStale(round: number, coordinator: string, stamp: number): ForwardedMessage {
  const receipt: Receipt = {
    ...{ coordinator, keyspace: "main", level: "ONE", required: 1, copies: 3 },
    ...{ acked: ["r1", "r2"], owed: [], repaired: [], maybe_stale: true },
    version: { stamp, origin: "r1.e1", wall_ms: 0 },
  };
  return { type: "forwarded", round, reply: ok({ kind: "value", value: `of ${stamp}`, receipt }) };
}

Deno.test("A get with a session returns the later answer of two coordinators if neither reaches all replicas", () => {
  const session = "0000000000009000-r1.e1:6y0";
  for (const stamp of [4000, 6000]) {
    const stage = ReplicaStage.whole({ id: "r4", main: SPREAD });
    const ask = (): number => {
      const get = stage.request({ op: "get", key: 7, level: "ONE", session });
      const [handed] = stage.takeSent("forward");
      stage.tick(TIMEOUT_MS);
      stage.deliver(handed!.to, maybeStale(handed!.message.round, handed!.to, stamp));
      assertEquals(stage.outcome(get), "waiting", "r3 may have a later version");
      return get;
    };
    const get = ask();
    for (const { to, message } of stage.takeSent("read")) {
      const versions = to === "r2" ? [{ stamp: 5000, origin: "r1.e1", value: "of 5000" }] : [];
      if (to !== "r3") stage.deliver(to, { type: "answer", round: message.round, versions });
    }
    stage.lose("r3");
    const expected = stamp > 5000 ? "value of 6000 answered=r1,r2" : "value of 5000 answered=r1,r2";
    assertEquals(stage.outcome(get), expected);

    stage.meet("r3");
    const silent = ask();
    stage.tick(FORWARD_ROOM_MS);
    assertEquals(stage.outcome(silent), `value of ${stamp} answered=r1,r2`, "no replica answered in time");
  }
});

Deno.test("A trace shows the steps of both coordinators of a get once, even if the network repeats an answer", () => {
  const cluster = torn();
  const session = putAtOne(cluster, 7, "new");
  const stage = cluster.stage("r4");
  const { isCarried } = cluster;
  cluster.isCarried = (carried) => {
    if (carried.message.type === "forwarded") stage.deliver(carried.from, structuredClone(carried.message));
    return isCarried(carried);
  };
  stage.get(7);
  const get = stage.request({ op: "get", key: 7, level: "ONE", session, trace: true });
  cluster.tick(50);
  const result = stage.reply(get);
  assert(result?.ok && result.value.kind === "value", JSON.stringify(result));
  const steps = result.value.receipt.trace!.map(({ what, replica, replicas = [] }) =>
    `${what} ${replica ?? replicas.join()}`
  );
  assertEquals(
    steps.join("; "),
    [
      "received r4; forwarded r2; received r2; asked r3; not_asked r1; answered r2; answered r3",
      "received r4; asked r1,r2,r3; answered r1; level_met r1; answered r2; answered r3",
    ].join("; "),
  );
});
