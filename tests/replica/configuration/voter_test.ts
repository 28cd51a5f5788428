/** Tests of `src/replica/configuration/voter.ts`. @module */
import { assertEquals } from "@std/assert";
import type { VoterAnswer, VoterQuestion } from "../../../src/consensus/register.ts";
import type { Agreed } from "../../../src/protocol/agreed.ts";
import { Voter } from "../../../src/replica/configuration/voter.ts";
import type { EffectQueue } from "../../../src/replica/core/effect_queue.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";
import { configOf } from "../../harness/replica_stage.ts";

const file = configOf({ memberCount: 3 });
const ballot = { round: 5000, by: "r2" };
const KEPT = true;
const QUESTIONS: VoterQuestion<Agreed>[] = [
  { kind: "prepare", number: 1, ballot },
  { kind: "accept", number: 1, ballot, value: { content: file.content } },
];

for (const question of QUESTIONS) {
  Deno.test(`A voter that begins to abstain while its answer to ${question.kind} waits for the disk refuses`, () => {
    const writes: ((isKept: boolean) => void)[] = [];
    const queue = {
      now: { monotonicMs: 0 },
      keep: (_: Uint8Array, done: typeof writes[0]) => writes.push(done),
    };
    const stored = new ChangingCluster(file.content).cluster.stage("r1").stored!;
    const voter = new Voter(queue as unknown as EffectQueue, { stored, file });
    const answers: VoterAnswer<Agreed>[] = [];
    voter.change({ mayFound: undefined });
    voter.answer(question, (answer) => answers.push(answer));
    assertEquals(voter.latest.vote.promised, ballot);
    voter.change({ vote: { chosen: voter.chosen, abstains: true } });
    while (writes.length > 0) writes.shift()!(KEPT);
    assertEquals(voter.durable.stored.vote.promised, undefined, "the vote has never been on disk");
    assertEquals(answers.map(({ isGranted, abstains }) => [isGranted, abstains]), [[false, true]]);
  });
}
