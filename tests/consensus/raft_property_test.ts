/** Properties of `src/consensus/raft.ts` under random faults: Raft's figure 3, and reads. @module */
import { assert, assertEquals } from "@std/assert";
import { RaftStage } from "./raft_stage.ts";
import { sized } from "../harness/sized.ts";

const FAULTS_MS = 12_000;
const CALM_MS = 4000;

/** Adds or removes a random member. Sometimes the leader crashes soon afterwards. */
function changeMembers(stage: RaftStage): void {
  const { leader, random, members, queue } = stage;
  if (leader === undefined) return;
  const { name } = random.pick(members);
  stage.act(leader, (raft) => {
    const { voters } = raft.log.membership;
    const others = voters.filter((voter) => voter !== name);
    const next = others.length < voters.length ? others : [...voters, name];
    if (!raft.changeMembership({ voters: next, learners: [] }) || !random.chance(200)) return;
    queue.after(random.below(4), () => {
      stage.kill(leader);
      stage.start(leader);
    });
  });
}

/** Runs one seed, and returns all violations. With `hasChanges`, the members of the group change. */
function check(
  seed: number,
  { hasChanges = false } = {},
): { violations: readonly string[]; stage: RaftStage } {
  const stage = new RaftStage({
    seed,
    memberCount: [3, 3, 5, 4, 1][seed % 5]!,
    lossPerMille: [0, 50, 200][seed % 3]!,
    duplicatePerMille: [0, 100][seed % 2]!,
    delayMsMax: [3, 10, 40][seed % 4 % 3]!,
    latePerMille: [0, 20, 300][seed % 7 % 3]!,
    worstPerMille: [0, 300, 700][seed % 11 % 3]!,
  });
  const { queue, random, members } = stage;
  const every = (meanMs: number, act: () => void): void => {
    const next = (): void => {
      if (queue.nowMs > FAULTS_MS) return;
      act();
      queue.after(1 + random.below(2 * meanMs), next);
    };
    queue.after(1 + random.below(2 * meanMs), next);
  };
  let proposedCount = 0;
  every(15, () => {
    const member = random.pick(members);
    stage.act(member, (raft) => void (raft.propose(`command ${++proposedCount}`)));
  });
  every(15, () => stage.read(random.pick(members)));
  every(700, () => stage.kill(random.pick(members)));
  every(200, () => stage.start(random.pick(members)));
  every(400, () => {
    const member = random.pick(members);
    stage.kill(member);
    stage.start(member);
  });
  every(
    1500,
    () => stage.partition(new Set(members.filter(() => random.chance(400)).map(({ name }) => name))),
  );
  every(1500, () => stage.heal());
  every(1500, () => random.pick(members).disk.isFull = true);
  every(300, () => random.pick(members).disk.isFull = false);
  every(300, () => stage.compact(random.pick(members)));
  every(1000, () => stage.act(random.pick(members), (raft) => void raft.transfer()));
  if (hasChanges) every(100, () => changeMembers(stage));
  stage.runUntil(FAULTS_MS + 100);
  stage.calm();
  stage.runUntil(FAULTS_MS + CALM_MS);
  const violations = [...stage.violations];
  const { leader } = stage;
  if (leader === undefined) violations.push("there is no leader after the calm phase");
  else {
    const index = leader.raft!.propose("the last");
    stage.runUntil(FAULTS_MS + 2 * CALM_MS);
    const { voters } = leader.raft!.log.membership;
    for (const { name, raft } of members) {
      if (voters.includes(name) && (raft?.commit ?? 0) < index!) {
        violations.push(`${name} has commit index ${raft?.commit}, not ${index}, after the calm phase`);
      }
    }
  }
  return { violations: [...violations, ...stage.violations.slice(violations.length)], stage };
}

const SEEDS = sized(100, 300);

Deno.test("Members of a group never disagree, and make progress when the faults end", () => {
  let committedCount = 0;
  let readCount = 0;
  for (let seed = 0; seed < SEEDS; seed++) {
    const { violations, stage } = check(seed);
    assertEquals(violations, [], `seed ${seed}`);
    committedCount += stage.watch.lastCommitted;
    readCount += stage.readableCount;
  }
  assert(
    committedCount > 17 * SEEDS && readCount > 17 * SEEDS,
    `${committedCount} entries, ${readCount} reads: too little happened`,
  );
});

Deno.test("A group whose members change never disagrees, and has a leader when the faults end", () => {
  for (let seed = 0; seed < SEEDS; seed++) {
    assertEquals(check(seed, { hasChanges: true }).violations, [], `seed ${seed}`);
  }
});
