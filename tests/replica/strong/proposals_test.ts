/** Tests of `src/replica/strong/proposals.ts`. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Decision, Proposal } from "../../../src/messages/command.ts";
import { Proposals } from "../../../src/replica/strong/proposals.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

function named(sequence: number): Proposal {
  return { op: "write", key: "a", value: "x", once: { client: "c", sequence, acked_below: 0 } };
}

Deno.test("A repeated write gets the decision of the first one, and of no other entry", () => {
  const proposals = new Proposals();
  const heard: string[] = [];
  const listener = (name: string) => ({ kind }: Decision): void => void heard.push(`${name} ${kind}`);
  proposals.add(7, 1, named(1), listener("first"));
  assert(proposals.join(1, named(1), listener("again")));
  assert(!proposals.join(1, named(2), listener("other")));
  assert(!proposals.join(2, named(1), listener("in a later term")));
  // Another leader truncated entry 7 meanwhile.
  proposals.add(7, 3, named(2), listener("second"));
  assertEquals(heard, ["first unknown", "again unknown"]);
  assert(!proposals.join(3, named(1), listener("late")));
  proposals.end(7, () => ({ kind: "lost" }));
  assertEquals(heard.slice(2), ["second lost"]);
});

Deno.test("H20: a former leader that leads again accepts writes, however many of its old proposals were replaced", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { mode: "strong", keys: "text" } });
  cluster.tick(1000);
  const put = (key: string, length: number, passMs: number): string => {
    const asked = cluster.stage("r1").put(key, "x".repeat(length), "LINEARIZABLE");
    cluster.tick(passMs);
    return cluster.stage("r1").outcome(asked);
  };
  const setRoom = (roomBytes: number): void => {
    for (const id of ["r2", "r3"]) cluster.stage(id).disk.roomBytes = roomBytes;
  };
  setRoom(1000);
  // The other members get only the first entry. The next entries to be replaced are small.
  put("first", 300_000, 1000);
  for (let i = 0; i < 5; i++) put(`small${i}`, 1, 10);
  for (let i = 0; i < 40; i++) put(`large${i}`, 900_000, 100);
  assertMatch(put("one more", 1, 0), /^overloaded/);
  cluster.isCarried = ({ from, to }) => from !== "r1" && to !== "r1";
  cluster.tick(4000);
  setRoom(Infinity);
  cluster.isCarried = () => true;
  cluster.tick(3000);
  cluster.stage("r1").request({ op: "transfer", keyspace: "main", to: "r1" });
  cluster.tick(1000);
  assertEquals(cluster.stage("r1").status().groups![0]!.role, "leader");
  assertMatch(put("later", 1, 100), /^written/);
});

Deno.test("H19: a write that is proposed again when it is lost does not end with the other lost writes", () => {
  const proposals = new Proposals();
  const heard: string[] = [];
  const listener = (name: string) => ({ kind }: Decision): void => void heard.push(`${name} ${kind}`);
  // This member leads again, and its log now ends at entry 7.
  proposals.add(7, 1, named(1), () => proposals.add(8, 3, named(1), listener("again")));
  proposals.add(8, 1, named(2), listener("other"));
  proposals.onApplied(7, 2, undefined);
  assertEquals(heard, ["other lost"]);
});

Deno.test("H19: a leader that loses its proposals and leads again applies each of them once", () => {
  const cluster = new StagedCluster({
    memberCount: 3,
    main: { mode: "strong", keys: "text" },
    settings: { request_timeout_ms: 60_000 },
  });
  cluster.tick(1000);
  const leads = (id: string): boolean => cluster.stage(id).status().groups![0]!.role === "leader";
  const until = (isDone: () => boolean): void => {
    for (let i = 0; i < 200 && !isDone(); i++) cluster.tick(50);
    assert(isDone());
  };
  assert(leads("r1"));
  cluster.isCarried = ({ from, to }) => from !== "r1" && to !== "r1";
  const asked = ["a", "b", "c", "d"].map((key) =>
    cluster.stage("r1").request({ op: "increment", key, by: 1 })
  );
  until(() => leads("r2") || leads("r3"));
  const next = leads("r2") ? "r2" : "r3";
  // The old leader gets the first entry of the next one, but does not learn that it is committed.
  let isReached = false;
  cluster.isCarried = ({ from, to, message }) => {
    if (from !== next || to !== "r1") return to !== next || from !== "r1" || !isReached;
    if (message.type !== "group" || message.body.kind !== "append") return !isReached;
    if (isReached) return false;
    const { body } = message;
    isReached = body.entries.length > 0;
    if (isReached) Object.assign(body, { commit: 0 });
    return true;
  };
  until(() => isReached);
  cluster.crash(next);
  cluster.isCarried = () => true;
  until(() => leads("r1") || cluster.stage("r1").outcome(asked[0]!) !== "waiting");
  cluster.tick(2000);
  const values = ["a", "b", "c", "d"].map((key) => cluster.values(key)[0]);
  assertEquals(
    [leads("r1"), asked.map((id) => cluster.stage("r1").outcome(id).split(" ")[0]), values],
    [true, ["value", "value", "value", "value"], ["r1=1", "r1=1", "r1=1", "r1=1"]],
  );
});
