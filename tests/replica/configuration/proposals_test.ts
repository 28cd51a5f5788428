/** Tests of `src/replica/configuration/proposals.ts`: what a client is told about its change. @module */
import { assertEquals } from "@std/assert";
import type { Known } from "../../../src/messages/configuration.ts";
import { known, LOST, MemberStage, table } from "../../harness/member_stage.ts";

const EDITED = { ...table(), settings: { hints_per_second: 7 } };

function member(): MemberStage {
  return MemberStage.founder().learn(known(1));
}

function change(r1: MemberStage, content = EDITED): number {
  return r1.request({ op: "configure", number: r1.chosen.number, content });
}

/** Lets r2 grant the last question, if there is one. */
function granted(r1: MemberStage): MemberStage {
  const round = r1.takeSent("vote").findLast(({ message }) => message.question)?.message.round;
  if (round) r1.deliver("r2", { type: "voted", round, answer: { chosen: r1.chosen, isGranted: true } });
  return r1;
}

Deno.test("An overtaken change succeeds only if it was chosen, and fails definitely only if it cannot have been", () => {
  const cases: [newest: Known, beforeAccept: string, afterAccept: string][] = [
    [known(2, EDITED), "config", "config"],
    [known(2), "conflict definite", "conflict definite"],
    [known(3, EDITED), "conflict definite", "config"],
    [known(3), "conflict definite", "timeout indefinite"],
  ];
  for (const [newest, ...expected] of cases) {
    const outcomes = [false, true].map((isAccepted) => {
      const r1 = member();
      const id = change(r1);
      if (isAccepted) granted(r1);
      return r1.learn(newest).outcome(id);
    });
    assertEquals(outcomes, expected, JSON.stringify(newest));
  }
});

Deno.test("A change without a majority can happen later only if its failure was indefinite", () => {
  const results = [false, true].map((isAccepted) => {
    const r1 = member();
    const id = change(r1);
    if (isAccepted) granted(r1);
    for (const peer of r1.peers()) r1.lose(peer);
    const outcome = r1.after(2500).outcome(id);
    granted(granted(r1.hear("r2 r3").after(2000)));
    return [outcome, r1.chosen.number];
  });
  assertEquals(results, [["unavailable definite", 1], ["timeout indefinite", 2]]);
});

Deno.test("After overtaken changes, the first of two new ones is chosen, and the second is refused", () => {
  const r1 = member();
  const ids = [change(r1), change(r1)];
  r1.learn(known(2));
  ids.push(change(r1), change(r1, { ...table(), settings: { hints_per_second: 9 } }));
  assertEquals(granted(granted(r1)).chosen, known(3, EDITED));
  const conflict = "conflict definite";
  assertEquals(ids.map((id) => r1.outcome(id)), [conflict, conflict, "config", conflict]);
});

Deno.test("H17: a new directory goes on abstaining when a voter does not answer its questions", () => {
  const r1 = new MemberStage().hear("r2 r3", LOST);
  granted(r1).lose("r3");
  assertEquals([r1.after(1500).shown.abstains, r1.votes()], [true, false]);
});
