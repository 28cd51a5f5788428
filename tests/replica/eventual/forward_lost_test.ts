/**
 * Tests of forwarded requests whose coordinator is cut off, on real replicas:
 * `src/replica/eventual/forwards.ts`.
 * @module
 */
import { assertEquals } from "@std/assert";
import { FORWARD_ROOM_MS } from "../../../src/protocol/limits.ts";
import type { KeyRequest } from "../../../src/protocol/request.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const SPREAD = { replication: 3, coordination: "spread" };
const HOLDERS = ["r1", "r2", "r3"];

/** Two heartbeat intervals and a tick. */
const SILENCE_MS = 550;

/** Four members; r4 has no copies, and key 7 is "before" on the others. */
function four(main: Readonly<Record<string, unknown>> = {}): StagedCluster {
  const cluster = new StagedCluster({ main: { ...SPREAD, ...main } });
  cluster.stage("r1").put(7, "before", "ALL");
  cluster.tick(500);
  assertEquals(cluster.values(7).slice(0, 3), HOLDERS.map((id) => `${id}=before`));
  return cluster;
}

/** Drops all messages from and to a replica; its peers have not noticed yet. */
function cutOff(cluster: StagedCluster, lost: string): void {
  cluster.isCarried = ({ from, to }) => from !== lost && to !== lost;
  for (const [id, stage] of cluster.stages) {
    if (id === lost) { for (const other of stage.peers()) stage.silence(other); }
    else stage.silence(lost);
  }
}

/** Sends enough requests for each replica of the key to coordinate one. */
function askAll(cluster: StagedCluster, asked: string, request: KeyRequest): number[] {
  const ids = HOLDERS.map(() => cluster.stage(asked).request(request));
  cluster.carry();
  return ids;
}

for (const asked of ["r1", "r4"]) {
  Deno.test(`If a coordinator was just cut off, all gets succeed, and soon all writes (through ${asked})`, () => {
    for (const level of ["ONE", "QUORUM"] as const) {
      for (const op of ["put", "get", "delete"] as const) {
        const cluster = four();
        cutOff(cluster, "r2");
        const request = op === "put" ? { op, key: 7, value: "after", level } : { op, key: 7, level };
        const done = op === "get" ? "value" : "written";
        const kinds = (ids: readonly number[]): string[] =>
          ids.map((id) =>
            cluster.stage(asked).outcome(id).split(" acked")[0]!.replace(/^(value|written).*/, "$1")
          )
            .toSorted();
        const ids = askAll(cluster, asked, request);
        assertEquals(kinds(ids), [done, done, "waiting"].toSorted(), "one was forwarded to r2");
        cluster.tick(SILENCE_MS);
        // H15: r2 may have done the write, so no other replica repeats it.
        assertEquals(kinds(ids), [done, done, op === "get" ? done : "waiting"].toSorted(), `${op} ${level}`);
        // A silent replica is not picked, long before it counts as dead.
        assertEquals(kinds(askAll(cluster, asked, request)), [done, done, done], `${op} ${level}`);
        cluster.tick(2000 + FORWARD_ROOM_MS - SILENCE_MS);
        const last = op === "get" ? done : "timeout indefinite";
        assertEquals(kinds(ids), [done, done, last].toSorted(), `${op} ${level}`);
      }
    }
  });
}

Deno.test("A stopping replica refuses the forwarded writes that are on their way, and gets no more", () => {
  const cluster = four();
  const [stopping, asked] = [cluster.stage("r2"), cluster.stage("r4")];
  const put = { op: "put", key: 7, value: "after", level: "QUORUM" } as const;
  const ids = HOLDERS.map(() => asked.request(put));
  stopping.leave();
  cluster.carry();
  const forwardedCount = asked.counter("forwarded");
  ids.push(...askAll(cluster, "r4", put));
  assertEquals(ids.map((id) => asked.reply(id)?.ok), ids.map(() => true));
  assertEquals([forwardedCount, asked.counter("forwarded"), stopping.counter("coordinated")], [4, 7, 0]);
});

Deno.test("H15: a write is forwarded only after a heartbeat from its coordinator, and is otherwise coordinated locally", () => {
  for (const asked of ["r1", "r4"]) {
    for (
      const request of [
        { op: "put", key: 7, value: "after", level: "ONE" },
        { op: "delete", key: 7 },
      ] as const
    ) {
      const cluster = four();
      cutOff(cluster, "r2");
      cluster.tick(60);
      const ids = askAll(cluster, asked, request);
      for (let i = 0; i < 10; i++) cluster.tick(30);
      const outcomes = ids.map((id) => cluster.stage(asked).outcome(id).split(" ")[0]);
      assertEquals(outcomes, Array(3).fill("written"), `${request.op} through ${asked}`);
    }
  }
});

Deno.test("A write is forwarded as soon as its coordinator answers the heartbeat", () => {
  const cluster = four();
  cluster.tick(60);
  const ids = askAll(cluster, "r1", { op: "put", key: 7, value: "after", level: "ONE" });
  const outcomes = ids.map((id) => cluster.stage("r1").outcome(id));
  assertEquals(new Set(outcomes.map((outcome) => /acked=(r\d)/.exec(outcome)?.[1])).size, 3, `${outcomes}`);
});

Deno.test("A write that its coordinator certainly refused is coordinated by the replica that the client asked", () => {
  const cluster = four();
  const r2 = cluster.stage("r2");
  r2.disk.roomBytes = 0;
  r2.put(8, "x", "ONE");
  cluster.tick(100);
  const ids = askAll(cluster, "r1", { op: "put", key: 7, value: "after", level: "ONE" });
  cluster.tick(50);
  assertEquals(ids.map((id) => cluster.stage("r1").outcome(id).split(" ")[0]), Array(3).fill("written"));
});

Deno.test("H15: a write has certainly not happened if all links broke before it was forwarded", () => {
  const cluster = four();
  const r4 = cluster.stage("r4");
  cutOff(cluster, "r4");
  cluster.tick(60);
  const put = r4.put(7, "after", "ONE");
  for (const id of HOLDERS) r4.lose(id);
  cluster.tick(50);
  assertEquals(r4.outcome(put), "unavailable definite");
  assertEquals(r4.takeSent("forward"), []);
});
