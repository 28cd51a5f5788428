/** The checks in `src/sim/raft/` notice a broken rule, and faults wait for the moments of a group. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { Following } from "../../../src/consensus/following.ts";
import { Leadership } from "../../../src/consensus/leadership.ts";
import { Progress } from "../../../src/consensus/progress.ts";
import { RaftLog } from "../../../src/consensus/raft_log.ts";
import { ReadRounds } from "../../../src/consensus/read_rounds.ts";
import { Saves } from "../../../src/consensus/saves.ts";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";

/** A leader is cut off with an entry that only it has, and its successor hands over before it returns. */
function divergence(): SimRun {
  const scenario = parseScenario({
    name: "divergence",
    phases: { faults_ms: 5000, calm_ms: 2000, reads_ms: 0, ok_per_mille_min: 0 },
    cluster: { replicas: 3, keyspace: { main: { mode: "strong", replication: 3 } } },
    fault: [
      { kind: "partition", at_ms: 2000, on_moment: "write", for_ms: 2000 },
      { kind: "handover", at_ms: 2000, on_moment: "victory", delay_ms: 100 },
    ],
    step: Array.from({ length: 60 }, (_, at) => ({
      at_ms: 1500 + 50 * at,
      client: at,
      key: 1,
      ...(at % 2 === 0 ? { op: "put", value: `v${at}` } : { op: "get" }),
    })),
  });
  assert(scenario.ok, JSON.stringify(scenario));
  return new SimRun(scenario.value, { checksDisks: true });
}

/** The broken invariants of a run in which one method is replaced. */
async function brokenWith<T extends object>(prototype: T, broken: Partial<T> & ThisType<T>): Promise<string> {
  const methods = Object.getOwnPropertyDescriptors(prototype);
  const run = divergence();
  Object.assign(prototype, broken);
  try {
    await run.run();
  } finally {
    Object.defineProperties(prototype, methods);
  }
  return run.world.complaints.filter(({ kind }) => kind === "invariant").map(({ sentence }) => sentence).join(
    "\n",
  );
}

Deno.test("Faults that wait for moments make the logs diverge, and no rule is broken", async () => {
  const run = divergence();
  await run.run();
  assertEquals([run.world.complaints, run.nemesis.skipped], [[], []]);
  assertEquals(run.replicas.map(({ groups }) => groups[0]!.term), [3, 3, 3]);
});

Deno.test("A commit without a majority is reported with its replica, step and seed", async () => {
  const broken = await brokenWith(Leadership.prototype, {
    committable(): number {
      let index = 0;
      while (this.holders(index + 1).length > 0) index++;
      return index;
    },
  });
  assertMatch(
    broken,
    /not on the disks of a majority: keyspace main, .* \(replica r\d, step \d+ .* seed \d+\)/,
  );
});

Deno.test("Votes that are not on disk are reported", async () => {
  assertMatch(
    await brokenWith(Saves.prototype, { holds: () => true }),
    /a vote is sent before it is on disk/,
  );
});

Deno.test("An acknowledgement of entries that are not on disk is reported", async () => {
  const { answer } = Following.prototype;
  const broken = await brokenWith(Following.prototype, {
    answer(): ReturnType<typeof answer> {
      return answer.call(this, Infinity);
    },
  });
  assertMatch(broken, /an entry is acknowledged before it is on disk/);
});

Deno.test("A match that no member has acknowledged is reported", async () => {
  const { onMatch } = Progress.prototype;
  const broken = await brokenWith(Progress.prototype, {
    onSent(last, nowMs): void {
      onMatch.call(this, last, nowMs);
    },
  });
  assertMatch(broken, /counts as matched, but has not been on that disk/);
});

Deno.test("A log that keeps a conflicting entry is reported", async () => {
  const broken = await brokenWith(RaftLog.prototype, { conflictWith: () => undefined });
  assertMatch(broken, /a log differs from the append|not known to match the leader's log/);
});

Deno.test("A read without a confirmed round is reported, although its answer is right", async () => {
  const { onAnswered } = ReadRounds.prototype;
  const broken = await brokenWith(ReadRounds.prototype, {
    onAnswered(round): readonly number[] {
      return onAnswered.call(this, round + 1);
    },
  });
  assertMatch(broken, /before a majority has confirmed a later round/);
});
