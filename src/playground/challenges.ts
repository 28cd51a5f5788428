/**
 * The challenges of the playground. A challenge is judged by what clients have seen and disks have stored, and not by
 * which actions the user took.
 * @module
 */
import { compareVersions, type Operation } from "../checker/history/history.ts";
import type { Kind } from "./plan.ts";
import type { Asked, Run } from "./run.ts";
import { carries } from "./traffic.ts";

export interface Challenge {
  readonly kind: Kind;
  readonly task: string;
  readonly hint: string;
  readonly why: string;
  /** A page of the manual, and a heading in it. */
  readonly manual: readonly [page: string, heading: string];
  isMet(run: Run): boolean;
  /**
   * Tells the user why the last attempt did not meet the challenge; undefined before any attempt. Requires: the
   * challenge is not met.
   */
  nearMiss(run: Run): string | undefined;
}

export const CHALLENGES: Readonly<Record<string, Challenge>> = {
  stale: {
    kind: "quorum",
    task: "Read a stale value.",
    hint:
      "Cut both links of r3, and put a new color through r1. When the put is ok, click r3, and get at ONE.",
    why:
      "A get at ONE trusts a single copy, which may have missed a write. With QUORUM for both, a get sees each acknowledged put. That is still not linearizable, as the next challenge shows.",
    manual: ["guarantees", "levels"],
    isMet: (run) =>
      succeeded(run, "get").some(({ operation: get }) =>
        run.verdicts.operationsOn(get.key).some((write) =>
          write.op !== "get" && write.outcome === "ok" && write.endedMs < get.invokedMs &&
          isOlder(get, write, run)
        )
      ),
    nearMiss(run): string | undefined {
      const get = lastGet(run);
      if (get === undefined) return undefined;
      if (get.operation.outcome !== "ok") {
        return "The get failed, so it read nothing. Which level needs no other replica?";
      }
      return "That answer was not stale. Ask a replica that has missed an acknowledged write.";
    },
  },
  back: {
    kind: "bare",
    task: "Make QUORUM go back in time: get a new value, and then the old one.",
    hint:
      "Kill r2 and r3, and put through r1 at ONE. Start r2, and get through it at QUORUM until you see the new color. Then kill r1, start r3, and get at QUORUM until it answers.",
    why:
      "A write that has reached only a minority is in some quorums and not in others. Quorums alone are therefore not linearizable; Raft is.",
    manual: ["guarantees", "levels"],
    isMet(run): boolean {
      const gets = succeeded(run, "get").filter(({ level }) => level === "QUORUM");
      return inOrder(gets, gets, (get, earlier) => isOlder(get, earlier, run));
    },
    nearMiss(run): string | undefined {
      const get = lastGet(run);
      if (get === undefined) return undefined;
      if (get.level !== "QUORUM") return `That get used ${get.level}. Both gets must use QUORUM.`;
      if (get.operation.outcome !== "ok") return "The get failed: its replica must reach a majority.";
      return "No get has gone back yet. One quorum must include a copy of the new value, and a later one must not.";
    },
  },
  lose: {
    kind: "quorum",
    task: "Lose a write that was acknowledged.",
    hint:
      "Isolate r1, and put through it at ONE. When the put is ok, wipe the disk of r1. Killing it is not enough.",
    why:
      "ONE promises one disk, so the write survives a crash, but not the loss of that disk. A write can also lose against an earlier one from a clock that is ahead.",
    manual: ["guarantees", "levels"],
    isMet: (run) =>
      run.members.every(({ isUp }) => isUp) &&
      succeeded(run, "put").some(({ operation }) => isLost(operation, run)),
    nearMiss(run): string | undefined {
      const put = lastPut(run);
      if (put === undefined) return undefined;
      if (put.outcome !== "ok") return "That put was not acknowledged, so nothing was promised.";
      const absent = run.members.find(({ isUp, isPaused }) => !isUp || isPaused);
      if (absent !== undefined) return `${absent.id} may still have the write. Let it run to find out.`;
      const holder = run.members.find(({ id }) => run.has(id, put.key, put.version!));
      return holder && `The write is still on the disk of ${holder.id}.`;
    },
  },
  siblings: {
    kind: "siblings",
    task: "Make one get return two values.",
    hint:
      "Each replica has its own client. Put through r1, and then through r2, whose client has not seen that value. When both are ok, get.",
    why:
      "Neither vector clock includes the other write, so the store keeps both as siblings. A put after a get has seen them all, and replaces them.",
    manual: ["guarantees", "conflicting-writes"],
    isMet: (run) =>
      succeeded(run, "get").some(({ operation: { siblings = [] } }) =>
        siblings.filter(({ value }) => typeof value === "string").length > 1
      ),
    nearMiss: (run) =>
      lastGet(run) &&
      "That get did not find two values. A put replaces all that its client has read or written.",
  },
  hint: {
    kind: "hints",
    task: "Let a hint repair a copy.",
    hint: "Kill r3, and put through r1. When the put is ok, start r3.",
    why:
      "The coordinator notes each write that a replica has missed. It delivers these hints when the replica is back.",
    manual: ["course", "cassandra-like"],
    isMet: (run) => run.repairedBy.has("hint"),
    nearMiss: (run) => missedRepair(run, "The coordinator of the put must reach it to deliver a hint."),
  },
  read: {
    kind: "reads",
    task: "Let a read repair a copy.",
    hint: "Kill r3, and put through r1. When the put is ok, start r3, and get at ALL until it answers.",
    why:
      "The coordinator of a get compares the answers, and sends the newest version to the replicas that lack it. A key that nobody reads stays stale.",
    manual: ["course", "cassandra-like"],
    isMet: (run) => run.repairedBy.has("repair"),
    nearMiss: (run) => missedRepair(run, "A get must compare its copy with a newer one."),
  },
  merkle: {
    kind: "trees",
    task: "Let a Merkle tree repair a copy.",
    hint: "Kill r3, and put through r1. When the put is ok, start r3, and wait.",
    why:
      "Replicas compare trees of hashes every few seconds, and follow the branches that differ. So they find a stale key without sending the others.",
    manual: ["experiments", "merkle-trees"],
    isMet: (run) => run.repairedBy.has("merkle"),
    nearMiss: (run) =>
      missedRepair(run, "It must reach a newer copy, and trees are compared only every few seconds."),
  },
  deposed: {
    kind: "strong",
    task: "Try to make a deposed leader lie to a LINEARIZABLE get.",
    hint:
      "Isolate the leader, wait for the election, and put through the new leader. When the put is ok, get through the old one.",
    why:
      "It did not answer from its old copy: a leader answers only after a majority has confirmed that it still leads. At ONE you would have got the old value.",
    manual: ["guarantees", "strong-keyspaces"],
    isMet: (run) => run.asked.some((get) => isEndedGet(get) && missedLie(get, run) === undefined),
    nearMiss(run): string | undefined {
      const get = run.asked.findLast(({ operation }) => operation.op === "get");
      return get && missedLie(get, run);
    },
  },
};

/** Whether a run meets its challenge at this moment. */
export function meetsChallenge(run: Run): boolean {
  const challenge = CHALLENGES[run.plan.challenge];
  return challenge?.kind === run.plan.kind && challenge.isMet(run);
}

/**
 * Tells the user why a get did not test whether a deposed leader returns a stale value; undefined if the get did test
 * that.
 */
function missedLie({ isDeposed, level, copy, operation: get }: Asked, run: Run): string | undefined {
  const id = get.coordinator;
  if (!isDeposed) {
    return `When you asked, ${id} was no deposed leader. Let the others elect a new leader, and then ask the old one.`;
  }
  if (level !== "LINEARIZABLE") {
    return `A get at ${level} may be stale, so that is no lie. Ask at LINEARIZABLE.`;
  }
  const wasBehind = succeeded(run, "put", "delete").some(({ operation: write }) =>
    write.key === get.key && write.endedMs < get.invokedMs && write.value !== copy[0]?.value &&
    copy.every((own) => write.version !== undefined && compareVersions(own, write.version) < 0)
  );
  if (!wasBehind) {
    return `${id} had the newest value. Put through the new leader, and ask before ${id} hears of it.`;
  }
  return run.replica(id).isPaused ? `${id} cannot answer while it is paused. Resume it.` : undefined;
}

function missedRepair(run: Run, advice: string): string | undefined {
  const put = lastPut(run);
  if (put?.outcome !== "ok") return put && "That put did not succeed. Try a lower level, or another replica.";
  const absent = run.members.find(({ isUp, isPaused }) => !isUp || isPaused);
  if (absent !== undefined) return `${absent.id} cannot be repaired until it runs again.`;
  const stale = run.members.find(({ id }) =>
    run.versionsOn(id, put.key).every((own) => compareVersions(own, put.version!) < 0)
  );
  return stale
    ? `${stale.id} lacks the put. ${advice}`
    : "No replica lacks the put, so there is nothing to repair.";
}

function isEndedGet({ operation, endedMs }: Asked): boolean {
  return operation.op === "get" && endedMs !== undefined;
}

function lastGet(run: Run): Asked | undefined {
  return run.asked.findLast(isEndedGet);
}

/**
 * The user's last put that has ended. Skips the first request, which is the put that the page itself makes at the
 * start.
 */
function lastPut(run: Run): Operation | undefined {
  return run.asked.slice(1).findLast(({ operation, endedMs }) =>
    operation.op === "put" && endedMs !== undefined
  )?.operation;
}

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

function isOlder(get: Operation, earlier: Operation, run: Run): boolean {
  if (get.value === earlier.value || earlier.version === undefined) return false;
  if (get.version !== undefined) return compareVersions(get.version, earlier.version) < 0;
  // The get found nothing. Count that as older, unless a later delete may explain it: the get has no version if the
  // tombstone was already removed.
  return run.verdicts.operationsOn(get.key).every(({ op, outcome, version }) =>
    op !== "delete" || outcome === "fail" ||
    (version !== undefined && compareVersions(version, earlier.version!) < 0)
  );
}

/** Whether a put is lost: it is the last write of its key, and is neither on any disk nor in a message in flight. */
function isLost(put: Operation, run: Run): boolean {
  const isLast = run.verdicts.operationsOn(put.key).every((other) =>
    other === put || other.op === "get" || other.outcome === "fail" || other.endedMs < put.invokedMs
  );
  return isLast &&
    run.members.every(({ id, isPaused }) => !isPaused && !run.has(id, put.key, put.version!)) &&
    run.traffic.flights.every((flight) => !carries(flight, put.version!));
}
