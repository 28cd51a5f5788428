/** Tests of `src/replica/strong/membership_changes.ts` and `member_names.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import type { Membership } from "../../../src/consensus/messages.ts";
import { isOneStep } from "../../../src/consensus/quorum.ts";
import { memberName, replacementCountOf, replicaOf } from "../../../src/replica/strong/member_names.ts";
import {
  type MemberHealth,
  nextMembership,
  type WantedReplica,
  wantedReplicas,
} from "../../../src/replica/strong/membership_changes.ts";

function wantedOf(...names: readonly string[]): WantedReplica[] {
  return names.map((name) =>
    name.includes(".") ? { id: replicaOf(name), name } : { id: name, name: undefined }
  );
}

/** Members that are all live and were just heard, and of which only these have caught up. */
function healthOf(caughtUp: readonly string[]): MemberHealth {
  return { isLive: () => true, isCaughtUp: (name) => caughtUp.includes(name), heardMs: () => 0 };
}

/** All following memberships, as voters|learners. */
function stepsOf(
  from: Membership,
  wanted: readonly WantedReplica[],
  caughtUp: readonly string[],
  health: Partial<MemberHealth> = {},
): string[] {
  const steps: string[] = [];
  for (let at: Membership | undefined = from; steps.length < 20;) {
    at = nextMembership(at, wanted, { ...healthOf(caughtUp), ...health });
    if (at === undefined) return steps;
    steps.push(`${at.voters}|${at.learners}`);
  }
  throw new Error(`no end: ${steps.join("; ")}`);
}

const WHOLE: Membership = { voters: ["r1.a", "r2.a", "r3.a"], learners: [] };

Deno.test("H17: a wiped replica becomes a learner first, and replaces its old member when it has the log", () => {
  const wanted = wantedOf("r1.a", "r2.b", "r3.a");
  assertEquals(stepsOf(WHOLE, wanted, ["r1.a", "r3.a"]), ["r1.a,r2.a,r3.a|r2.b"]);
  assertEquals(stepsOf(WHOLE, wanted, ["r2.b"]), [
    "r1.a,r2.a,r3.a|r2.b",
    "r1.a,r3.a|r2.b",
    "r1.a,r3.a,r2.b|",
  ]);
});

Deno.test("H17: a learner that is wiped again starts again, and a replica that was not heard yet stays", () => {
  const learning = { ...WHOLE, learners: ["r2.b"] };
  assertEquals(stepsOf(learning, wantedOf("r1.a", "r2.c", "r3.a"), ["r2.b"]), ["r1.a,r2.a,r3.a|r2.c"]);
  assertEquals(stepsOf(WHOLE, wantedOf("r1.a", "r2", "r3"), []), []);
});

Deno.test("H17: replicas that leave the configuration stay members until the new ones have the log", () => {
  const wanted = wantedOf("r1.a", "r2.a", "r4.a");
  assertEquals(stepsOf(WHOLE, wanted, []), ["r1.a,r2.a,r3.a|r4.a"]);
  assertEquals(stepsOf(WHOLE, wanted, ["r4.a"]), [
    "r1.a,r2.a,r3.a|r4.a",
    "r1.a,r2.a,r3.a,r4.a|",
    "r1.a,r2.a,r4.a|",
  ]);
  assertEquals(stepsOf(WHOLE, wantedOf("r1.a", "r4", "r5"), []), []);
  assertEquals(stepsOf(WHOLE, wantedOf("r1.a"), []), ["r1.a,r3.a|", "r1.a|"]);
});

/** Wipes replicas, and lets them lag or stay silent, while the leader changes the members step by step. */
function checkSteps(seed: number): void {
  const random = new Random(seed);
  const ids = ["r1", "r2", "r3", "r4", "r5"].slice(0, random.pick([2, 3, 5]));
  const epochs = new Map(ids.map((id) => [id, 0]));
  const nameOf = (id: string): string => `${id}.${epochs.get(id)}`;
  let members: Membership = { voters: ids.map(nameOf), learners: [] };
  const step = (isKnown: () => boolean, isCaughtUp: () => boolean): boolean => {
    const wanted = ids.map((id) => ({ id, name: id === "r1" || isKnown() ? nameOf(id) : undefined }));
    const caughtUp = new Set(members.learners.filter(isCaughtUp));
    const next = nextMembership(members, wanted, healthOf([...caughtUp]));
    if (next === undefined) return false;
    const about = `seed ${seed}: ${JSON.stringify([members, next, [...caughtUp]])}`;
    assert(isOneStep(members, next), about);
    const [gone] = members.voters.filter((voter) => !next.voters.includes(voter));
    // A member that leaves is gone, and its replica can take its place at once.
    if (gone !== undefined) {
      assert(gone !== nameOf(replicaOf(gone)) && caughtUp.has(nameOf(replicaOf(gone))), about);
    }
    members = next;
    return true;
  };
  for (let at = 0; at < 60; at++) {
    // The leader keeps its directory, or it would no longer be the leader.
    const id = random.pick(ids.slice(1));
    if (random.chance(100)) epochs.set(id, epochs.get(id)! + 1);
    step(() => random.chance(800), () => random.chance(500));
  }
  let count = 0;
  while (step(() => true, () => true)) assert(++count <= 1 + 2 * ids.length, `seed ${seed}: no end`);
  assertEquals([[...members.voters].sort(), members.learners], [ids.map(nameOf), []], `seed ${seed}`);
}

Deno.test("H17: any majority before a change and any after it overlap, whichever replicas are wiped", () => {
  for (let seed = 1; seed <= 300; seed++) checkSteps(seed);
});

Deno.test("H29: a member that was replaced in its directory keeps its new name until the directory changes", () => {
  const later = memberName("r2.8575b7b4", 17);
  assertEquals(
    [later, replacementCountOf(later, "r2.8575b7b4"), replacementCountOf(later, "r2.8575b7b5")],
    ["r2.8575b7b40011", 17, undefined],
  );
  const members: Membership = { voters: ["r1.a"], learners: ["r2.8575b7b40002", later] };
  const wantedIn = (directory: string): unknown => {
    const directories = new Map([["r1", "r1.a"], ["r2", directory]]);
    return wantedReplicas(["r1", "r2", "r3"], members, (id) => directories.get(id)).map(({ name }) => name);
  };
  assertEquals(wantedIn("r2.8575b7b4"), ["r1.a", later, undefined]);
  assertEquals(wantedIn("r2.00000001"), ["r1.a", "r2.00000001", undefined]);
});

Deno.test("Of two former replicas the one that lags leaves first, so that the rest keeps its majority", () => {
  assertEquals(stepsOf(WHOLE, wantedOf("r1.a"), ["r1.a", "r2.a"]), ["r1.a,r2.a|", "r1.a|"]);
  assertEquals(stepsOf(WHOLE, wantedOf("r1.a"), ["r1.a", "r3.a"]), ["r1.a,r3.a|", "r1.a|"]);
});

Deno.test("A dead former replica leaves before one that lags, and of two healthy ones the longer silent leaves", () => {
  const steps = ["r1.a,r2.a|", "r1.a|"];
  assertEquals(stepsOf(WHOLE, wantedOf("r1.a"), ["r1.a"], { isLive: (name) => name !== "r3.a" }), steps);
  const heardMs = (name: string): number => name === "r3.a" ? 0 : 100;
  assertEquals(stepsOf(WHOLE, wantedOf("r1.a"), WHOLE.voters, { heardMs }), steps);
});

Deno.test("H17: a former replica stays until a wiped replica, whose old voter is dead, has its vote again", () => {
  const health = { isLive: (name: string) => name !== "r3.a" };
  assertEquals(stepsOf(WHOLE, wantedOf("r1.a", "r3.b"), ["r1.a", "r2.a", "r3.b"], health), [
    "r1.a,r2.a,r3.a|r3.b",
    "r1.a,r2.a|r3.b",
    "r1.a,r2.a,r3.b|",
    "r1.a,r3.b|",
  ]);
});
