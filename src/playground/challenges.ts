/** The challenges. Each is judged by what clients and disks have seen, and not by the actions. @module */
import { compareVersions, type Operation } from "../checker/history/history.ts";
import type { Kind } from "./plan.ts";
import type { Asked, Run } from "./run.ts";

export interface Challenge {
  readonly kind: Kind;
  readonly task: string;
  readonly hint: string;
  readonly why: string;
  /** A page of the manual, and a heading in it. */
  readonly manual: readonly [page: string, heading: string];
  isMet(run: Run): boolean;
}

export const CHALLENGES: Readonly<Record<string, Challenge>> = {
  stale: {
    kind: "quorum",
    task: "Read a stale value.",
    hint: "Cut both links of r3, and put a new color through r1. Then click r3, and get at ONE.",
    why:
      "A get at ONE trusts a single copy, which may have missed a write. When puts and gets both use QUORUM, they always have a replica in common.",
    manual: ["guarantees", "levels"],
    isMet: (run) => inOrder(succeeded(run, "put", "delete"), succeeded(run, "get"), isOlder),
  },
  back: {
    kind: "bare",
    task: "Make QUORUM go back in time: get a new value, and then the old one.",
    hint: "Isolate r1 and put through it at ONE. Get at QUORUM with r1, and then without it.",
    why:
      "A write that has reached only a minority is in some quorums and not in others. Quorums alone are therefore not linearizable; Raft is.",
    manual: ["guarantees", "levels"],
    isMet(run): boolean {
      const gets = succeeded(run, "get").filter(({ level }) => level === "QUORUM");
      return inOrder(gets, gets, isOlder);
    },
  },
  lose: {
    kind: "quorum",
    task: "Lose a write that was acknowledged.",
    hint: "Let only one disk have the write. Killing that replica is not enough.",
    why:
      "ONE promises one disk, so the write survives a crash, but not the loss of that disk. A write can also lose against an earlier one from a clock that is ahead.",
    manual: ["guarantees", "levels"],
    isMet: (run) =>
      run.members.every(({ isUp }) => isUp) &&
      succeeded(run, "put").some(({ operation }) => isLost(operation, run)),
  },
  siblings: {
    kind: "siblings",
    task: "Make one get return two values.",
    hint: "Each replica has its own client. Let two of them put without seeing each other's value.",
    why:
      "Neither vector clock includes the other write, so the store keeps both as siblings. A put after a get has seen them all, and replaces them.",
    manual: ["guarantees", "conflicting-writes"],
    isMet: (run) =>
      succeeded(run, "get").some(({ operation: { siblings = [] } }) =>
        siblings.filter(({ value }) => typeof value === "string").length > 1
      ),
  },
  hint: {
    kind: "hints",
    task: "Let a hint repair a copy.",
    hint: "Put while a replica is dead, and then start it.",
    why:
      "The coordinator notes each write that a replica has missed. It delivers these hints when the replica is back.",
    manual: ["experiments", "hinted-handoff-alone"],
    isMet: (run) => run.repairedBy.has("hint"),
  },
  read: {
    kind: "reads",
    task: "Let a read repair a copy.",
    hint: "Let a replica miss a put. When it is back, get the key.",
    why:
      "The coordinator of a get compares the answers, and sends the newest version to the replicas that lack it. A key that nobody reads stays stale.",
    manual: ["experiments", "read-repair-alone"],
    isMet: (run) => run.repairedBy.has("repair"),
  },
  merkle: {
    kind: "trees",
    task: "Let a Merkle tree repair a copy.",
    hint: "Let a replica miss a put, bring it back, and wait.",
    why:
      "Replicas compare trees of hashes every few seconds, and follow the branches that differ. So they find a stale key without sending the others.",
    manual: ["experiments", "merkle-trees"],
    isMet: (run) => run.repairedBy.has("merkle"),
  },
  deposed: {
    kind: "strong",
    task: "Try to make a deposed leader lie to a LINEARIZABLE get.",
    hint: "Isolate the leader, wait for the election, and put through the new leader. Then ask the old one.",
    why:
      "It refused, although it had a value: a leader answers only after a majority has confirmed that it still leads. At ONE you would have got the old value.",
    manual: ["guarantees", "strong-keyspaces"],
    isMet(run): boolean {
      const refused = run.asked.filter(({ isDeposed, level, operation: { op, outcome } }) =>
        isDeposed && level === "LINEARIZABLE" && op === "get" && outcome === "fail"
      );
      return inOrder(
        succeeded(run, "put"),
        refused,
        (get, put) =>
          run.replica(get.coordinator).isUp &&
          run.versionsOn(get.coordinator, put.key).every((own) => compareVersions(own, put.version!) < 0),
      );
    },
  },
};

function succeeded(run: Run, ...ops: Operation["op"][]): Asked[] {
  return run.asked.filter(({ operation: { op, outcome } }) => outcome === "ok" && ops.includes(op));
}

/** Whether `test` holds for a request that began after another one on the same key had ended. */
function inOrder(
  earlier: readonly Asked[],
  later: readonly Asked[],
  test: (later: Operation, earlier: Operation) => boolean,
): boolean {
  return later.some(({ operation: b }) =>
    earlier.some(({ operation: a }) => a.key === b.key && a.endedMs < b.invokedMs && test(b, a))
  );
}

/** A get without a version proves nothing: the key may have been deleted, and its tombstone removed. */
function isOlder(get: Operation, earlier: Operation): boolean {
  return get.value !== earlier.value && get.version !== undefined && earlier.version !== undefined &&
    compareVersions(get.version, earlier.version) < 0;
}

/** Whether a put is the last write of its key, and neither on a disk nor on the way to one. */
function isLost(put: Operation, run: Run): boolean {
  const isLast = run.verdicts.operationsOn(put.key).every((other) =>
    other === put || other.op === "get" || other.outcome === "fail" || other.endedMs < put.invokedMs
  );
  return isLast &&
    run.members.every(({ id, isPaused }) => !isPaused && !run.has(id, put.key, put.version!)) &&
    run.traffic.flights.every(({ kind }) => kind === "heartbeat");
}
