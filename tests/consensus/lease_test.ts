/** The conditions of a leader lease. The election timeout, and so each promise, is 300 ms. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import type { RaftMessage, VoteRequest } from "../../src/consensus/messages.ts";
import { Random } from "../../src/base/random.ts";
import { Raft } from "../../src/consensus/raft.ts";
import { RaftLog } from "../../src/consensus/raft_log.ts";
import type { HardState } from "../../src/consensus/saves.ts";
import { GroupByHand } from "./group_by_hand.ts";

/** A group in which r1 has just been elected. The function runs commands, and returns the output of the last one. */
function elected(voters = "r1 r2 r3"): (commands: string) => string {
  const group = new GroupByHand();
  const run = (commands: string): string =>
    commands.split("; ").map((line) => {
      const [name, ...rest] = line.split(" ");
      const fields = Object.fromEntries(
        rest.filter((word) => word.includes("=")).map((word) => word.split("=")),
      );
      return group.run({ name: name!, words: rest.filter((word) => !word.includes("=")), fields });
    }).at(-1)!;
  run(`group ${voters}; leases on; elect ${voters}`);
  return run;
}

/** The follower r2, whose peers the test plays. */
class Follower {
  nowMs = 0;
  readonly raft: Raft<string>;

  constructor(state: HardState, { isOn }: { readonly isOn: boolean }, electionTimeoutMs = 300) {
    this.raft = new Raft<string>({
      self: "r2",
      state,
      log: new RaftLog({ index: 0, term: 0, membership: { voters: ["r1", "r2", "r3"], learners: [] } }),
      random: new Random(1),
      electionTimeoutMs,
      batch: { countMax: 8, bytesMax: 1000, sizeOf: () => 10 },
      lease: { isOn: () => isOn, now: () => ({ monotonicMs: this.nowMs, wallMs: this.nowMs }) },
    });
  }

  /** A follower that has promised at time 0, and then lost its connection to the leader. */
  static bound(): Follower {
    const follower = new Follower({ term: 1, vote: undefined }, { isOn: false });
    const lease = { monotonic_ms: 0, wall_ms: 0 };
    const heartbeat = {
      term: 1,
      previous_index: 0,
      previous_term: 0,
      entries: [],
      commit: 0,
      round: 0,
      lease,
    };
    follower.raft.receive(0, "r1", { kind: "append", ...heartbeat });
    follower.raft.onUnreachable("r1");
    follower.sent();
    return follower;
  }

  sent(): RaftMessage<string>[] {
    this.raft.flush();
    return this.raft.take().flatMap((effect) => {
      if (effect.kind !== "save") return effect.kind === "send" ? [effect.message] : [];
      this.raft.onSaved(effect.ticket, { isStored: true });
      return this.sent();
    });
  }

  grants(atMs: number, request: Pick<VoteRequest, "term" | "pre" | "transfer">): boolean {
    this.raft.receive(this.nowMs = atMs, "r3", {
      kind: "request_vote",
      last_index: 0,
      last_term: 0,
      ...request,
    });
    return this.sent().some((message) => message.kind === "vote" && message.granted);
  }
}

Deno.test("H37: a follower grants no vote until its promise ends, except in a handover", () => {
  const follower = Follower.bound();
  assertEquals([299, 300].map((atMs) => follower.grants(atMs, { term: 2, pre: true })), [false, true]);
  assert(Follower.bound().grants(1, { term: 2, transfer: true }));
});

Deno.test("H37: a promise holds whatever the term", () => {
  const follower = Follower.bound();
  follower.raft.receive(1, "r3", { kind: "vote", term: 2, granted: false });
  assertEquals(follower.raft.term, 2);
  assertEquals([299, 300].map((atMs) => follower.grants(atMs, { term: 2 })), [false, true]);
});

Deno.test("H37: a follower does not stand until its promise ends, and then soon does", () => {
  const { raft } = Follower.bound();
  let nowMs = 0;
  while (raft.role === "follower") raft.tick(++nowMs);
  assert(nowMs >= 300 && nowMs <= 340, `it stood at ${nowMs} ms`);
});

Deno.test("H37: after a restart a member waits out the longest promise, whatever the settings are now", () => {
  const follower = new Follower(Follower.bound().raft.state, { isOn: false }, 100);
  assertEquals([499, 500].map((atMs) => follower.grants(atMs, { term: 2, pre: true })), [false, true]);
});

Deno.test("H37: so does a member from an older copy, but not one that never had leases", () => {
  const grants = (isOn: boolean): boolean =>
    new Follower({ term: 1, vote: undefined }, { isOn }).grants(1, { term: 2 });
  assertEquals([true, false].map(grants), [false, true]);
});

Deno.test("H37: a follower promises only when its disk says so, and an answer without a promise gives no lease", () => {
  const run = elected();
  run("leases off; drop; lead r1 300; leases on; slow r2; slow r3");
  assertStringIncludes(run("read r1 x; settle"), "answers read x");
  assertEquals(run("lease r1"), "r1 has no lease");
  assertEquals(run("save r2; save r3; lead r1 200; lease r1"), "r1 has a lease");
});

Deno.test("H37: a leader counts from the time of its request, less a margin, until the moment of the read", () => {
  const late = elected();
  late("settle; tick r1 100; wait 200; settle");
  assertEquals(late("wait 69; lease r1"), "r1 has a lease");
  assertEquals(late("wait 1; lease r1"), "r1 has no lease");
});

Deno.test("H37: a lease ends when either clock says so, or when the setting is switched off", () => {
  for (const end of ["wall r1 270", "wait 270; wall r1 -15", "wall r1 -100", "leases off"]) {
    const run = elected();
    assertEquals(run("settle; lead r1 100; lease r1"), "r1 has a lease");
    assertEquals(run(`${end}; lease r1`), "r1 has no lease", end);
  }
});

Deno.test("H37: a lease needs a majority of the present voters", () => {
  const five = elected("r1 r2 r3 r4 r5");
  assertEquals(five("settle; cut r3; cut r4; cut r5; lead r1 300; lease r1"), "r1 has no lease");
  const run = elected();
  assertEquals(run("settle; cut r3; lead r1 300; lease r1"), "r1 has a lease");
  assertEquals(run("members r1 voters=r1,r2,r3,r4; lease r1"), "r1 has no lease");
});

Deno.test("H37: a leader has no lease until its first entry is committed", () => {
  const run = elected();
  // The followers answer the repeated entry while their disks are still writing it.
  run("settle; lead r1 100; crash r1; elect r2 r3; slow r3; settle; lead r2 200");
  assertEquals(run("lease r2"), "r2 has no lease");
  assertEquals(run("save r3; settle; lease r2"), "r2 has a lease");
});

Deno.test("H37: after timeout_now a leader has no lease for the rest of its term", () => {
  const run = elected();
  assertMatch(run("settle; transfer r1 r2; drop; lead r1 600; read r1 x; settle"), /r1 answers read x/);
  assertEquals(run("lease r1"), "r1 has no lease");
});

Deno.test("H37: a follower obeys timeout_now only from its leader, and only in the present term", () => {
  const roleAfter = (from: string, term: number): string => {
    const { raft } = Follower.bound();
    // r1 was elected again, and may have a lease in its new term.
    const heartbeat = { term: 2, previous_index: 0, previous_term: 0, entries: [], commit: 0, round: 0 };
    raft.receive(1, "r1", { kind: "append", ...heartbeat });
    raft.receive(2, from, { kind: "timeout_now", term });
    return raft.role;
  };
  assertEquals(roleAfter("r1", 1), "follower");
  assertEquals(roleAfter("r3", 2), "follower");
  assertEquals(roleAfter("r1", 2), "candidate");
});

Deno.test("After a handover the new leader names itself as the leader", () => {
  const follower = Follower.bound();
  const { raft } = follower;
  raft.receive(1, "r1", { kind: "timeout_now", term: 1 });
  follower.sent();
  raft.receive(2, "r3", { kind: "vote", term: 2, granted: true });
  assertEquals([raft.role, raft.leader], ["leader", "r2"]);
});

Deno.test("H37: a member that has made promises still says so in the state that it saves after a restart", () => {
  const { raft } = new Follower(Follower.bound().raft.state, { isOn: false });
  raft.receive(1, "r3", { kind: "vote", term: 2, granted: false });
  raft.flush();
  assert(raft.take().find((effect) => effect.kind === "save")?.state?.grantsLeases);
});
