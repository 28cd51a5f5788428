/** Tests of `src/replica/configuration/`, with one replica: whom it believes, and when it votes, follows or leaves. @module */
import { assert, assertEquals } from "@std/assert";
import { FORMAT } from "../../../src/protocol/format.ts";
import { FLOORS_KEY, groupKey } from "../../../src/placement/store_keys.ts";
import { startKeysProblem, startProblem } from "../../../src/replica/configuration/configuration_start.ts";
import { known, LOST, MemberStage, STRONG, table, WENT_BACK } from "../../harness/member_stage.ts";
import { configOf, STAGE_WALL_MS } from "../../harness/replica_stage.ts";

const { founder } = MemberStage;
const NO_FILE = { isFromEnvironment: true } as const;
const EDITED = { ...table(), settings: { hints_per_second: 7 } };
const FOREIGN = known(1, table(), { identity: "other" });
const OTHERS = table("r2 r3");

function change(stage: MemberStage, content: typeof OTHERS = EDITED): string {
  return stage.outcome(stage.request({ op: "configure", number: stage.chosen.number, content }));
}

/** Grants the last question that the replica has asked, and the one that follows. */
function grant(stage: MemberStage, { from = "r2", chosen = stage.chosen, roundsAgo = 0 } = {}): void {
  for (let count = 0; count < 2; count++) {
    const round = stage.takeSent("vote").findLast(({ message }) => message.question)?.message.round;
    if (round) {
      stage.deliver(from, { type: "voted", round: round - roundsAgo, answer: { chosen, isGranted: true } });
    }
  }
}

Deno.test("H17: a replica votes only for a member of its cluster and branch that it has heard since its start", () => {
  const r1 = founder().learn(known(1));
  assertEquals(
    [r1.votes("r9"), r1.votes("r2", FOREIGN), r1.votes("r2", known(1, EDITED))],
    [false, false, false],
  );
  assertEquals([r1.restarted().votes(), r1.learn(known(2)).chosen.number], [false, 1]);
  assert(r1.hear("r2").votes());
});

Deno.test("H17: a proposer counts only the answers of voters to its present question and configuration", () => {
  const numbers = [{ from: "r9" }, { chosen: FOREIGN }, { chosen: known(0) }, { roundsAgo: 1 }, {}].map(
    (how) => {
      const r1 = founder().learn(known(1));
      change(r1);
      grant(r1, how);
      return r1.chosen.number;
    },
  );
  assertEquals(numbers, [1, 1, 1, 1, 2]);
});

Deno.test("H17: two directories of one replica choose different ballots and identities", () => {
  const [one, other] = [0, 1].map((lifeCount) => {
    const r1 = founder(table(), { lifeCount });
    change(r1);
    const { by } = r1.stored!.vote.promised!;
    grant(r1);
    return { by, ...r1.chosen.value };
  });
  assert(one!.by !== other!.by && one!.identity !== other!.identity);
  assertEquals(one!.founders, ["r1", "r2", "r3"]);
});

Deno.test("H17: a new directory votes unasked only while it is being added, and no member knows more", () => {
  const abstains = (former: typeof OTHERS, number: number, more = {}): boolean | undefined => {
    const joined = known(1, table(), { former, step: "copy", ...more });
    return new MemberStage(table(), { joined }).hear("r2", LOST).hear("r3", LOST, { number }).shown.abstains;
  };
  assertEquals(
    [abstains(OTHERS, 1), abstains(OTHERS, 2), abstains(table("r1 r2"), 1)],
    [undefined, true, true],
  );
  assert(abstains(table(), 1, { content: OTHERS, step: "hand over" }));
});

Deno.test("H32: a vote is not restored with answers from before the directory went back", () => {
  const r1 = new MemberStage(table("r1 r2")).hear("r2", LOST);
  const answer = { chosen: r1.chosen, isGranted: true };
  r1.deliver("r2", { type: "voted", round: r1.takeSent("vote").at(-1)!.message.round, answer });
  const { round } = r1.takeSent("vote").at(-1)!.message;
  r1.hear("r2", WENT_BACK).deliver("r2", { type: "voted", round, answer });
  assert(r1.shown.abstains);
  grant(r1.after(0));
  assert(!r1.shown.abstains);
});

Deno.test("No keys go to a member of another cluster, or across a move or a purge that one side has missed", () => {
  const r1 = founder().learn(known(5)).learn(known(6, table(), { purged: { carts: 5 } }));
  const counts = [{ identity: "other" }, { running: 4 }, { settled: 7 }, {}].map((report) => {
    r1.hear("r2", {}, report).deliver("r2", { type: "fill", round: 1, keyspace: "main", after: undefined });
    return r1.takeSent("filled").length;
  });
  assertEquals(counts, [0, 0, 0, 1]);
});

Deno.test("Members of another cluster cannot confirm that a directory is new", () => {
  assertEquals(
    new MemberStage(table(), { joined: known(1) }).hear("r2 r3", {}, { identity: "other" }).state,
    "new",
  );
});

Deno.test("An empty second cluster joins the first one without a vote, and fetches its keys", () => {
  const r1 = founder().learn(known(1)).hear("r2", LOST, { identity: "other" }).learn(FOREIGN);
  assertEquals([r1.chosen, r1.state, r1.votes()], [FOREIGN, "filling", false]);
  assert(!r1.disk.entries.has(FLOORS_KEY));
  assert(r1.restarted().status().recovering);
  const alone = founder(table("r1")).restarted();
  alone.disk.isHeld = true;
  assert(alone.learn(FOREIGN).status().recovering);
});

Deno.test("A lone replica stores no floors of its own while it joins another cluster on a slow disk", () => {
  const r1 = founder(table("r1")).restarted();
  r1.disk.isHeld = true;
  r1.learn(FOREIGN).after(300).mended();
  assertEquals([r1.after(0).state, r1.disk.entries.has(FLOORS_KEY)], ["filling", false]);
});

Deno.test("A second cluster with data stops serving and changing when the first one turns up", () => {
  const r1 = founder().learn(known(1)).withKey().hear("r2", LOST, { identity: "other" }).learn(FOREIGN);
  assertEquals([r1.chosen, r1.status().ready, change(r1)], [known(1), false, "unavailable definite"]);
  assertEquals(r1.learn(known(2), "r3").state, "astray");
  assert(r1.status().recovering);
});

Deno.test("Even an empty replica joins no rival and no unrelated cluster", () => {
  const r1 = founder().learn(known(1));
  assertEquals(r1.learn(FOREIGN).learn(known(2, OTHERS, { identity: "other" })).chosen, known(1));
});

Deno.test("A change is forced unasked only by a server without a file that has joined its cluster", () => {
  const isForced = [founder(), new MemberStage(table(), NO_FILE), founder(table(), NO_FILE)].map((r1) => {
    for (const peer of r1.peers()) r1.lose(peer);
    change(r1);
    return r1.after(2500).chosen.number > 0;
  });
  assertEquals(isForced, [false, false, true]);
});

Deno.test("A server without a file does not force a change that another one has overtaken", () => {
  const r1 = founder(table(), NO_FILE);
  change(r1);
  assertEquals(r1.learn(known(1)).chosen, known(1));
});

Deno.test("The halves of a cluster without a file choose the same identity, and no strong keyspace", () => {
  const [one, other] = ["r1", "r3"].map((id) => {
    const stage = founder(table(), { ...NO_FILE, id });
    assertEquals(change(stage, table("r1 r2 r3", {}, { locks: STRONG })), "malformed_request definite");
    change(stage);
    grant(stage);
    return stage.chosen.value.identity;
  });
  assert(one !== undefined && one === other);
});

Deno.test("A change that does not fit the directory is neither proposed nor taken", () => {
  const r1 = founder(table("r1 r2 r3", {}, { carts: {} })).learn(known(1));
  const misfit = table("r1 r2 r3", {}, { carts: STRONG });
  for (const content of [misfit, { ...table(), cluster: "other" }]) {
    assertEquals(change(r1, content), "malformed_request definite");
  }
  assertEquals(r1.learn(known(2, misfit)).shown.running, 1);
  assert(startKeysProblem(r1.disk.reader, configOf({ file: misfit }), undefined));
});

Deno.test("H33: a single edited file does not remove all other members", () => {
  const proposes = ["r1 r2", "r1 r2 r3"].map((ids) => {
    const r1 = founder(table(ids));
    r1.file = table("r1");
    return r1.restarted().hear("r2").after(100).stored!.vote.promised !== undefined;
  });
  assertEquals(proposes, [true, false]);
});

Deno.test("A configuration is reported when it is on disk, and runs when the kinds of its keyspaces are too", () => {
  const r1 = founder();
  r1.disk.isHeld = true;
  assertEquals(r1.learn(known(1, table("r1 r2 r3", {}, { carts: {} }))).heartbeat().configuration!.number, 0);
  r1.disk.sync();
  r1.disk.roomBytes = 0;
  r1.disk.sync();
  assertEquals([r1.chosen.number, r1.shown.running, r1.mended().after(300).shown.running], [1, 0, 1]);
});

Deno.test("H17: a vote waits for its own write, not for one that was under way", () => {
  const r1 = founder();
  r1.disk.isHeld = true;
  assert(!r1.learn(known(1)).votes("r2", known(1)));
  r1.disk.sync(1);
  assert(!r1.votes("r2", known(1)));
  assertEquals(r1.mended().takeSent("voted").filter(({ message }) => message.answer.isGranted).length, 2);
});

Deno.test("A running replica takes no newer format, no move of an earlier release, and no purge that it has missed", () => {
  for (const more of [{ format: FORMAT + 1 }, { purged: { main: 3 } }]) {
    const r1 = founder().learn(known(5, table(), more));
    assertEquals([r1.ending, r1.shown.running], ["restart", 0]);
  }
  assert(startProblem({ content: table(), former: OTHERS, step: "copy" }, "r1"));
});

Deno.test("A removed replica leaves only on the word of a member that knows of the removal", () => {
  const r1 = founder().learn(known(2, OTHERS));
  const endings = ([["r9", known(2, OTHERS)], ["r2", known(1)], ["r2", known(2, OTHERS)]] as const).map(
    ([from, chosen]) => {
      r1.deliver(from, { type: "voted", round: 1, answer: { chosen, isGranted: false } });
      return r1.ending;
    },
  );
  assertEquals(endings, [undefined, undefined, "leave"]);
});

Deno.test("A removed server without a file stays while it may hand over its keys", () => {
  const absent = (at_ms: number) => ({ r1: { at_ms, member: {} } });
  const moving = { absent: absent(0), former: table("r2"), step: "copy" } as const;
  const endings = [{ forced: { number: 2, after: 0, by: "r2" } }, { absent: absent(STAGE_WALL_MS) }, moving, {
    absent: absent(0),
  }].map((more) => {
    const chosen = known(2, OTHERS, more);
    const r1 = founder(table(), NO_FILE).withKey().learn(chosen);
    r1.deliver("r2", { type: "voted", round: 1, answer: { chosen, isGranted: false } });
    return r1.ending ?? r1.restarted().chosen.number;
  });
  assertEquals(endings, [0, 0, 0, "leave"]);
});

Deno.test("A change cannot be forced while most voters answer, nor declare the only replica of a group gone", () => {
  const r1 = founder();
  assertEquals(
    r1.outcome(r1.request({ op: "configure", number: 0, content: EDITED, force: true })),
    "malformed_request definite",
  );
  const single = { ...STRONG, replication: 1 };
  const r3 = founder(table("r1 r2 r3", single), { id: "r3" });
  const id = r3.request({ op: "configure", number: 0, content: table("r2 r3", single), gone: ["r1"] });
  assertEquals(r3.outcome(id), "malformed_request definite");
});

Deno.test("H17: a proposal ends when another configuration is learned, even within one turn", () => {
  const r1 = founder();
  change(r1);
  r1.deliver("r3", { type: "vote", round: 1, chosen: known(1) });
  const { round, chosen } = r1.takeSent("vote").at(-1)!.message;
  r1.deliver("r2", { type: "voted", round, answer: { chosen, isGranted: true } });
  assertEquals(r1.after(200).takeSent("vote").filter(({ message }) => message.question), []);
});

Deno.test("An accepted proposal of version 0.1.0 is not completed", () => {
  const r1 = founder();
  const question = {
    kind: "accept",
    number: 1,
    ballot: { round: 1, by: "r2" },
    value: { content: EDITED },
  } as const;
  r1.deliver("r2", { type: "vote", round: 9, chosen: r1.chosen, question });
  assertEquals(r1.after(1700).stored!.vote.promised, question.ballot);
});

Deno.test("An orphan is taken back only by its own cluster, and by a replica with the newest configuration", () => {
  const proposes = (identity: string, number: number): boolean =>
    founder().learn(known(1)).hear("r2", {}, { number })
      .hear("r9", {}, { identity, orphan: { id: "r9", address: "stage:9" } }).stored!.vote.promised !==
    undefined;
  assertEquals([proposes("other", 1), proposes("ours", 2), proposes("ours", 1)], [false, false, true]);
});

Deno.test("A new directory keeps the configuration that it has learned when it restarts", () => {
  assertEquals(new MemberStage().learn(known(1)).restarted().chosen, known(1));
});

Deno.test("A Raft copy that has missed its purge is deleted without a claim about the end of its log", () => {
  const r1 = founder(table("r1 r2", {}, { locks: { ...STRONG, replication: 1 } })).after(500);
  const kept = () => (["m", "x"] as const).filter((kind) => r1.disk.entries.has(groupKey("locks", kind)));
  assertEquals(kept(), ["m"]);
  r1.learn(known(5, table("r1 r2"), { purged: { locks: 3 } })).restarted().after(500);
  assertEquals(kept(), []);
});

Deno.test("In a large cluster, a new report goes to all peers, and its repetitions to four in turn, without gossip", () => {
  const peers = Array.from({ length: 11 }, (_, at) => `r${at + 2}`);
  const ring = { partitioner: "consistent-hash", replication: 3 };
  const former = table(`r1 ${peers.join(" ")}`, ring);
  const r1 = founder(former);
  const recipients = (): string[] =>
    r1.takeSent("heartbeat").filter(({ message }) => message.lives!.ids.length === 1).map(({ to }) => to);
  r1.learn(known(1, table(`r1 ${peers.slice(1).join(" ")}`, ring), { former, step: "copy" }));
  assertEquals(new Set(recipients()), new Set(peers));
  const turns = [1, 2, 3].map(() => {
    r1.after(250);
    return recipients();
  });
  assertEquals(turns.map(({ length }) => length), [4, 4, 4]);
  assertEquals(new Set(turns.flat()), new Set(peers));
  const answered = [["r2"], ["r2", "r3"]].map((ids) =>
    r1.heartbeat({ lives: { ids, counts: ids.map(() => 1), ages: ids.map(() => 0) } }).lives!.ids.length
  );
  assertEquals(answered, [1, 12]);
});

Deno.test("A replica follows a forced change, and warns only if that undoes a change that it has taken", () => {
  const cases = [
    { name: "based on an earlier configuration", forced: { after: 1, number: 9 }, warns: true },
    { name: "based on the running configuration", forced: { after: 2, number: 9 }, warns: false },
    { name: "already taken", forced: { after: 1, number: 2 }, warns: false },
  ];
  for (const { name, forced, warns } of cases) {
    const r1 = founder().learn(known(1)).learn(known(2, EDITED));
    r1.learn(known(9, table(), { forced: { ...forced, by: "r2" } }));
    assertEquals(r1.shown.running, 9, name);
    assertEquals(r1.said.some((line) => line.startsWith("warn: r2 has forced a change")), warns, name);
  }
});
