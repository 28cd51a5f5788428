/**
 * Checks acknowledged writes: no write is lost, later writes win, and a read sees an earlier write if their
 * quorums overlap.
 *
 * The check uses real time, not the clocks of the replicas (HAZARD H21). A write may disappear only if every
 * replica that acknowledged it may have lost its disk, or if a write with a greater version replaced it.
 * Without causal contexts, an earlier write may have the greater version only if clock skew explains the
 * order. A write with a causal context replaces only versions that its client has seen.
 * @module
 */
import { counted } from "../base/counted.ts";
import { type Descent, leastOf } from "./causal/descent.ts";
import { Touches } from "./causal/touches.ts";
import { Deletions } from "./deletions.ts";
import { heldContent, tell, tellAfter } from "./headline.ts";
import {
  compareVersions,
  type DiskLoss,
  type FinalState,
  finalStates,
  heldVersions,
  type History,
  type Operation,
  statesOf,
  touchedVersions,
} from "./history/history.ts";
import { describeOperation, nameVersion, nameVersions } from "./history/operation_text.ts";
import { staleValues } from "./stale_values.ts";
import type { Judgement, Violation } from "./verdict.ts";

/**
 * Checks the acknowledged writes of a history. `finals` are the final states of the replicas. With `onlyWrites`, a
 * version may be lost if its write was never acknowledged, even if a get returned it. With `anywhere`, it is enough
 * that any one replica has a version in the end, even a replica to which the key is not assigned.
 */
export function judgeKeptWrites(
  history: History,
  finals: ReadonlyMap<string, FinalState>,
  { onlyWrites = false, anywhere = false }: { readonly onlyWrites?: boolean; readonly anywhere?: boolean } =
    {},
): Violation[] {
  const touches = new Touches(history.operations);
  const collects = history.collectsTombstones === true;
  const allByKey = Map.groupBy(collects ? history.operations : [], ({ key }) => key);
  const successful = history.operations.filter(({ op, outcome, version }) =>
    outcome === "ok" && (version || op === "get")
  );
  return [...Map.groupBy(successful, (operation) => operation.key)].flatMap(([key, operations]) => {
    const writes = operations.filter(({ op }) => op !== "get");
    const reads = operations.filter(({ op }) => op === "get");
    const descent = touches.descentOf(key);
    const deletions = new Deletions(allByKey.get(key) ?? [], descent, { collects });
    return [
      ...lostWrites(onlyWrites ? writes : operations, history, {
        key,
        descent,
        deletions,
        anywhere,
        finals: statesOf(key, finals, anywhere ? undefined : history.holders),
      }),
      // With contexts, concurrent writes become siblings, so the order of their versions does not matter.
      ...(descent.hasContexts ? [] : misorderedWrites(writes, history)),
      ...sharedVersions(operations),
      ...staleReads(reads, writes, { history, descent, deletions }),
    ];
  });
}

/** Checks the acknowledged writes of a whole history, with its last snapshots as final states. */
export function judgeKeptWritesOf(history: History): Judgement {
  const acknowledged = history.operations.filter(({ op, outcome }) => op !== "get" && outcome === "ok");
  const unnamed = acknowledged.find(({ version }) => !version);
  return {
    violations: [
      ...judgeKeptWrites(history, finalStates(history)),
      ...staleValues(history, (write) => !isLostWithDisks(write, history)),
    ],
    unknown: unnamed &&
      `${describeOperation(unnamed)}, but the history has no version for it, so a loss cannot be excluded ` +
        "(the model linearizable needs no versions)",
    measured: `${counted(acknowledged.length, "acknowledged write")} checked`,
    exempt: exemptIn(history, acknowledged),
  };
}

/** Describes the gets and acknowledged writes that the model excuses. Valid only if there is no violation. */
function exemptIn(history: History, writes: readonly Operation[]): string[] {
  const least = writes.reduce((count, { required }) => Math.min(count, required), Infinity);
  const mayMiss = history.operations.some(({ op, required }) =>
    op === "get" && required + least <= history.copies
  );
  // Count the stale gets by checking again with `copies: -1`. Two levels overlap if they require more than `copies`
  // replicas together, so now all levels do. The real check has found no violation, so each violation of this second
  // check is a get that the model excuses.
  const staleCount = mayMiss ? judgeKeptWrites({ ...history, copies: -1 }, new Map()).length : 0;
  const lostCount = writes.filter((write) => isLostWithDisks(write, history)).length;
  const exempt: string[] = [];
  if (staleCount > 0) {
    exempt.push(`${counted(staleCount, "stale get")} whose level does not overlap that of the missed write`);
  }
  if (lostCount > 0) exempt.push(`${counted(lostCount, "write")} that only lost disks had acknowledged`);
  return exempt;
}

/**
 * Reports lost writes. At the end of the run, every replica of the key must hold each version, or a version
 * that replaced it. A loss is allowed if a lost disk or a collected tombstone may explain it.
 */
function lostWrites(
  operations: readonly Operation[],
  history: History,
  { key, descent, deletions, finals, anywhere }: {
    readonly anywhere: boolean;
    readonly key: string;
    readonly descent: Descent;
    readonly deletions: Deletions;
    readonly finals: readonly (readonly [string, FinalState])[];
  },
): Violation[] {
  const violations: Violation[] = [];
  const least = leastOf(operations.flatMap(touchedVersions));
  if (!least) return violations;
  const ends = finals.map(([replica, state]) => {
    const held = heldVersions(state.get(key));
    return { replica, held, covers: descent.coverage(held, least) };
  });
  for (const operation of operations) {
    const versions = touchedVersions(operation);
    if (versions.length === 0 || isLostWithDisks(operation, history)) continue;
    const losses = ends.map(({ replica, held, covers }) => {
      const lost = versions.find((version) =>
        !covers(version) && !(held.length === 0 && deletions.explain(version, Infinity))
      );
      return { replica, held, lost };
    });
    if (anywhere && losses.some(({ lost }) => !lost)) continue;
    for (const { replica, held, lost } of losses) {
      if (!lost) continue;
      // Add "which did not replace" only if the key has causal contexts or siblings. Otherwise the order of the
      // versions already shows that the write was not replaced.
      const isOrderEnough = !descent.hasContexts && !operation.siblings;
      const isPlain = held.length === 0 || isOrderEnough;
      const sentence = `${describeOperation(operation)}, but in the end ${replica} holds ${
        nameVersions(held)
      } for key ${key}${isPlain ? "" : `, which did not replace ${nameVersion(lost)}`}`;
      const headline =
        `${tell(operation)}, but ${operation.siblings ? "one of these writes" : "that write"} was lost: ` +
        `in the end ${replica} holds ${heldContent(held) ?? "another version"}.`;
      const writers = descent.explanation(held, lost).filter((each) => each !== operation);
      violations.push(
        accuse(
          { kind: "lost", headline, sentence },
          [operation, ...writers].sort((a, b) => a.invokedMs - b.invokedMs),
        ),
      );
      break;
    }
  }
  return violations;
}

/**
 * Reports writes whose version is not greater than that of an earlier write, unless clock skew explains the
 * order.
 */
function misorderedWrites(writes: readonly Operation[], history: History): Violation[] {
  const violations: Violation[] = [];
  const byAll = new Greatest(writes);
  const byOrigin = new Map<string, Greatest>();
  for (const origin of new Set(writes.map(({ version }) => version!.origin))) {
    byOrigin.set(origin, new Greatest(writes.filter(({ version }) => version!.origin === origin)));
  }
  for (const later of [...writes].sort((a, b) => a.invokedMs - b.invokedMs)) {
    const { invokedMs, version } = later;
    const spreadMs = history.clockSpreadMs;
    // Allow no clock skew between two writes of the same origin. An origin has one clock, which never goes backwards,
    // even after a restart.
    const own = byOrigin.get(version!.origin)!.endedBefore(invokedMs);
    const any = byAll.endedBefore(invokedMs - spreadMs);
    // Do allow skew if the origin's data directory was replaced with an older copy between the two writes. The copy
    // does not know the stamps that were issued after it was made.
    const isForgotten = own !== undefined && isLostWithDisks(own, history) &&
      history.diskLosses.some(({ copiedMs, atMs }) =>
        copiedMs !== undefined && own.invokedMs <= atMs && atMs <= invokedMs
      );
    const [earlier, clocks] = own && !isForgotten && compareVersions(own.version!, version!) >= 0
      ? [own, "both have the same clock"]
      : [any, `clocks were at most ${spreadMs} ms apart`];
    if (!earlier || compareVersions(earlier.version!, version!) < 0) continue;
    const sentence = `${describeOperation(later)}, but it loses to an earlier write: ${
      describeOperation(earlier)
    }; ${clocks}`;
    const headline = `${tellAfter(later, earlier)}, but the earlier write wins.`;
    violations.push(accuse({ kind: "misordered", headline, sentence }, [earlier, later]));
  }
  return violations;
}

/**
 * Finds the operation with the greatest version among those that ended before a given time `ms`. Requires:
 * `ms` never decreases between calls.
 */
class Greatest {
  readonly #operations: readonly Operation[];
  #index = 0;
  #greatest: Operation | undefined;

  constructor(operations: readonly Operation[]) {
    this.#operations = [...operations].sort((a, b) => a.endedMs - b.endedMs);
  }

  endedBefore(ms: number): Operation | undefined {
    for (; this.#index < this.#operations.length; this.#index++) {
      const operation = this.#operations[this.#index]!;
      if (operation.endedMs >= ms) break;
      if (!this.#greatest || compareVersions(operation.version!, this.#greatest.version!) > 0) {
        this.#greatest = operation;
      }
    }
    return this.#greatest;
  }

  allBefore(ms: number): readonly Operation[] {
    const greatest = this.endedBefore(ms);
    return greatest ? [greatest] : [];
  }
}

/** Reports versions with two values. A version identifies one write, and so must have one value. */
function sharedVersions(operations: readonly Operation[]): Violation[] {
  const violations: Violation[] = [];
  const byDot = new Map<string, { readonly operation: Operation; readonly value: string | null }>();
  for (const operation of operations) {
    for (const { value = null, ...version } of touchedVersions(operation)) {
      const dot = nameVersion(version);
      const other = byDot.get(dot);
      if (other && other.value !== value) {
        const sentence = `one version has two values: ${describeOperation(other.operation)}, and ${
          describeOperation(operation)
        }`;
        const headline = `${tell(operation)}, but the same version also has another value.`;
        violations.push(accuse({ kind: "shared_version", headline, sentence }, [other.operation, operation]));
      }
      byDot.set(dot, { operation, value });
    }
  }
  return violations;
}

/**
 * Reports stale reads. If the quorums of a read and an earlier acknowledged write overlap, the read must
 * return the write, or a version that replaced it. A stale result is allowed if a lost disk or a collected
 * tombstone may explain it.
 */
function staleReads(
  reads: readonly Operation[],
  writes: readonly Operation[],
  { history, descent, deletions }: {
    readonly history: History;
    readonly descent: Descent;
    readonly deletions: Deletions;
  },
): Violation[] {
  const violations: Violation[] = [];
  const kept = writes.filter((write) => !isLostWithDisks(write, history));
  for (const required of new Set(reads.map((read) => read.required))) {
    const overlapping = kept.filter((write) => write.required + required > history.copies);
    const ended = descent.hasContexts ? new Unreplaced(overlapping) : new Greatest(overlapping);
    const sorted = reads.filter((read) => read.required === required).sort((a, b) =>
      a.invokedMs - b.invokedMs
    );
    for (const read of sorted) {
      const due = ended.allBefore(read.invokedMs);
      const found = touchedVersions(read);
      // Skip a get that returned a value without a version, because it may have returned any version.
      if (found.length === 0 && read.value !== undefined) continue;
      const owed = due.map((write) => write.version!);
      const missed = found.length > 0
        ? descent.uncovered(found, owed)
        : owed.find((version) => !deletions.explain(version, read.endedMs));
      const write = missed && due.find(({ version }) => version === missed);
      if (!write) continue;
      const sentence = `${describeOperation(read)}, although before that, ${describeOperation(write)}`;
      const others = descent.explanation(found, missed!).filter((each) => each !== write && each !== read);
      const headline = `${tellAfter(read, write)}${
        descent.hasContexts ? ", which is missing from the answer" : ""
      }.`;
      violations.push(accuse({ kind: "stale", headline, sentence }, [write, ...others, read]));
    }
  }
  return violations;
}

/**
 * Finds the writes that ended before a given time `ms` and are not in the causal context of a later write
 * that also ended before `ms`. Requires: `ms` never decreases between calls.
 */
class Unreplaced {
  readonly #operations: readonly Operation[];
  readonly #kept = new Map<string, Operation>();
  #index = 0;

  constructor(operations: readonly Operation[]) {
    this.#operations = [...operations].sort((a, b) => a.endedMs - b.endedMs);
  }

  allBefore(ms: number): readonly Operation[] {
    for (; this.#index < this.#operations.length; this.#index++) {
      const operation = this.#operations[this.#index]!;
      if (operation.endedMs >= ms) break;
      this.#kept.set(nameVersion(operation.version), operation);
      for (const seen of operation.context ?? []) this.#kept.delete(nameVersion(seen));
    }
    return [...this.#kept.values()];
  }
}

/** Whether lost disks may explain that the version of an operation is missing. */
export function isLostWithDisks(operation: Operation, history: History): boolean {
  // If a disk was replaced with a copy made after the operation, the copy has the operation's version or a later one,
  // so that loss excuses nothing. The exception is a key that was deleted at some time. The copy may then date from
  // after the tombstone was collected, and have no version of the key. Nothing then stops an even earlier copy of a
  // disk from bringing back any old version.
  const isCopied = ({ copiedMs = -Infinity }: DiskLoss): boolean =>
    operation.endedMs < copiedMs &&
    !history.operations.some(({ op, key }) => op === "delete" && key === operation.key);
  const isLost = (replica: string): boolean =>
    history.diskLosses.some((loss) =>
      loss.replica === replica && loss.atMs >= operation.invokedMs && !isCopied(loss)
    );
  // If the history does not name the replicas that acknowledged the operation, any later disk loss may
  // explain why the version is missing.
  if (operation.acked.length === 0) return history.diskLosses.some(({ replica }) => isLost(replica));
  // For a get, one lost disk is enough, because only one of the answering replicas may have had the version. A write is
  // excused only if all replicas that acknowledged it have lost their disks.
  return operation.op === "get" ? operation.acked.some(isLost) : operation.acked.every(isLost);
}

function accuse(
  texts: Omit<Violation, "judge" | "operations">,
  operations: readonly Operation[],
): Violation {
  return { judge: "kept_writes", ...texts, operations };
}
