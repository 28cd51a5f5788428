/** What a replica reports about its health, and the verdict that follows from it. @module */
import { assertEquals } from "@std/assert";
import { RoundTrip } from "../../src/membership/round_trip.ts";
import { Journal } from "../../src/replica/journal.ts";
import { healthOf } from "../../src/view/health.ts";
import { ReplicaStage } from "../harness/replica_stage.ts";

function verdictOf(stage: ReplicaStage): readonly string[] {
  const { state, problems } = healthOf([stage.status().id], [stage.status()]);
  return [state, ...problems];
}

Deno.test("health: the levels that the status calls unserved are those that are refused", () => {
  const stage = ReplicaStage.whole();
  assertEquals(verdictOf(stage), ["healthy"]);
  const verdicts = ["r4", "r3", "r2"].map((peer) => {
    stage.lose(peer);
    const refused = (["ONE", "TWO", "THREE", "QUORUM", "ALL"] as const).filter((level) => {
      const reply = stage.reply(stage.get(7, level));
      return reply?.ok === false && reply.failure.code === "unavailable";
    });
    assertEquals(stage.status().unserved![0]!.levels, refused);
    return verdictOf(stage).slice(0, 2);
  });
  assertEquals(verdicts, [
    ["degraded", "r1 cannot serve ALL in main: r4 cannot be reached"],
    ["failing", "r1 cannot serve THREE, QUORUM or ALL in main: r3 and r4 cannot be reached"],
    ["failing", "r1 cannot serve TWO, THREE, QUORUM or ALL in main: r2, r3 and r4 cannot be reached"],
  ]);
});

Deno.test("health: on a ring, a replica that is alone still serves ONE for its own keys", () => {
  const stage = ReplicaStage.whole({ main: { partitioner: "byte-ordered", replication: 2 } });
  for (const peer of stage.peers()) stage.lose(peer);
  assertEquals(
    verdictOf(stage)[1],
    "r1 cannot serve TWO, QUORUM or ALL in main, and can serve ONE only for some keys: r2, r3 and r4 cannot be reached",
  );
});

Deno.test("health: a replica whose clock makes it refuse writes is failing at once", () => {
  const stage = ReplicaStage.whole();
  for (const peer of stage.peers()) stage.meet(peer, { aheadMs: -60_000 });
  assertEquals(stage.failure(stage.put(7, "x")).code, "clock_skew");
  assertEquals(verdictOf(stage)[0], "failing");
});

Deno.test("health: failed requests are a problem for some seconds, and wrong requests never", () => {
  const stage = ReplicaStage.whole();
  const symptoms = () => stage.status().symptoms?.map(({ name }) => name);
  for (let i = 0; i < 3; i++) stage.get(999);
  assertEquals(symptoms(), undefined);
  stage.lose("r4");
  for (let i = 0; i < 3; i++) stage.get(7, "ALL");
  assertEquals(symptoms(), ["failing_requests"]);
  stage.tick(10_000);
  assertEquals(symptoms(), undefined);
});

Deno.test("health: a round trip leaves out the time for which the peer waited, whatever its clock says", () => {
  const [ours, theirs] = [new RoundTrip(), new RoundTrip()];
  const trips = [[0, 7], [1000, 300], [2000, 300], [3000, 300]].map(([atMs, wayMs]) => {
    theirs.hear(ours.tell(atMs!), 50_000 + atMs! + wayMs!);
    ours.hear(theirs.tell(50_000 + atMs! + wayMs! + 125), atMs! + 2 * wayMs! + 125);
    return ours.ms;
  });
  assertEquals(trips, [14, 14, 14, 600]);
});

Deno.test("health: a slow request is logged, but not many in a second", () => {
  const stage = ReplicaStage.whole();
  const logged = (): number => stage.said.filter((line) => line === "warn: slow request").length;
  for (let i = 0; i < 20; i++) stage.get(7, "ALL");
  stage.tick(400);
  assertEquals(logged(), 0);
  stage.tick(2000);
  assertEquals(logged(), 2, "the one that was traced, and one of the others");

  let steps: unknown;
  const journal = new Journal(
    { write: (_level, _text, fields) => steps = fields?.steps },
    () => ({ monotonicMs: 0, wallMs: 0 }),
  );
  const trace = [
    { at_ms: 0.2, what: "asked", replicas: ["r2", "r3"] },
    { at_ms: 612, what: "acked", replica: "r2" },
  ];
  journal.onSlow({ op: "put", keyspace: "main", level: "ALL", outcome: "ok", ms: 612, steps: trace });
  assertEquals(steps, "0 ms asked r2 r3; 612 ms acked r2");
});
