/**
 * Finds copies of a strong keyspace that differ because a disk lost or corrupted data. Members report the
 * hash of their state at certain log indexes to the leader, which compares the hashes for the same index
 * (HAZARD H29).
 *
 * The state of a majority of voters counts as correct, even if the leader's state differs. A member is
 * excluded if its state differs or its log has lost entries that the member acknowledged. That member rejoins
 * as a new member with the same data directory, and copies the state from the others. Without a majority
 * there is no way to tell which copy is wrong, and no member is excluded.
 * @module
 */
import type { WarningKind } from "../../base/warnings.ts";
import { mark } from "../../base/mark.ts";
import type { MemberName, Membership } from "../../consensus/messages.ts";
import { isMajority } from "../../consensus/quorum.ts";
import type { Raft } from "../../consensus/raft.ts";
import type { Command } from "../../messages/command.ts";
import type { CopyMark, GroupMessage } from "../../messages/group.ts";
import { memberName, replacementCountOf, replicaOf } from "./member_names.ts";
import type { MemberIdentity } from "./identity.ts";
import type { GroupLogger } from "./logger.ts";
import { directoryOf, type GroupOptions } from "./options.ts";
import type { AppliedState } from "./state/applied_state.ts";

/**
 * A member without a new hash reports its current hash at this interval, so that idle keyspaces are compared
 * too.
 */
const AGAIN_MS = 1000;

/** The maximum number of reports that are kept per member. */
const MARKS_MAX = 8;

/**
 * If copies differ and no majority agrees, the warning appears after this delay, because some reports may
 * still be missing.
 */
const DOUBT_MS = 5000;

/**
 * The warning about a message that breaks the rules of Raft is cleared this long after the last such message.
 */
const CONTRADICTION_MS = 5000;

/** The parts of a group that `CopyWatch` uses. */
export interface CopyWatchOptions {
  readonly group: GroupOptions;
  readonly identity: MemberIdentity;
  readonly applied: AppliedState;
  readonly logger: GroupLogger;
}

/** Compares the copies of one keyspace. */
export class CopyWatch {
  readonly #warned = new Set<WarningKind>();
  readonly #options: CopyWatchOptions;
  #reportedIndex = 0;
  #reportedMs = -Infinity;
  /** The hashes that the other members have reported, by log index. */
  readonly #reports = new Map<MemberName, Map<number, number>>();
  #generation = 0;
  /** The other members with wrong copies. */
  readonly #wrong = new Set<MemberName>();
  /**
   * The replicas that the warning names as having a faulty disk, because their copy differed or lost entries.
   * Not every excluded member is a suspect: a restore, for example, excludes members too.
   */
  readonly #suspects = new Set<string>();
  /** The members whose copies differ, while no majority has the same state. */
  #split: { readonly names: readonly MemberName[]; readonly sinceMs: number } | undefined;
  #contradiction: { readonly from: MemberName; readonly sentence: string; readonly atMs: number } | undefined;

  constructor(options: CopyWatchOptions) {
    this.#options = options;
  }

  /** The report to add to an acknowledgement; undefined if no report is due. */
  report(): CopyMark | undefined {
    const { applied } = this.#options;
    // The comparison uses `!==` and not `>`. Why: a member that has rejoined may be at a lower index than
    // before.
    const isNew = applied.hashedIndex > 0 && applied.hashedIndex !== this.#reportedIndex;
    const isTooSoon = !isNew && this.#nowMs - this.#reportedMs < AGAIN_MS;
    if (applied.isIncomplete || isTooSoon) return undefined;
    const index = isNew ? applied.hashedIndex : applied.index;
    const hash = applied.hashAt(index);
    if (hash === undefined) return undefined;
    this.#reportedIndex = applied.hashedIndex;
    this.#reportedMs = this.#nowMs;
    return { index, hash };
  }

  /** Handles the report of a member. Returns false if that member is excluded. */
  onReport(raft: Raft<Command>, { from, copy, damaged, generation = 0 }: GroupMessage): boolean {
    if (damaged) this.#wrong.add(from);
    if (generation !== this.#generation) {
      // Discard the reports of the other generation. After a forced recovery the log may have different
      // entries at the same indexes, so the hashes cannot be compared.
      this.#generation = generation;
      this.#reports.clear();
    }
    if (copy !== undefined) {
      const marks = this.#reports.get(from) ?? new Map<number, number>();
      this.#reports.set(from, marks.set(copy.index, copy.hash));
      if (marks.size > MARKS_MAX) marks.delete(marks.keys().next().value!);
      this.#compare(copy.index, raft);
    }
    return !this.#wrong.has(from);
  }

  /** Handles a message that breaks the rules of Raft. */
  onContradiction({ from, sentence }: { readonly from: MemberName; readonly sentence: string }): void {
    const last = this.#contradiction;
    const isOver = last?.from !== from || this.#nowMs - last.atMs >= CONTRADICTION_MS;
    this.#contradiction = { from, sentence: isOver ? sentence : last.sentence, atMs: this.#nowMs };
    this.#options.logger.onContradiction(from, sentence);
  }

  /**
   * Reports that the stored values do not match their stored hash. Later reports carry the recomputed hash,
   * which the leader compares with the hashes of the other members.
   */
  onWrongHash(): void {
    const { identity, identity: { self }, logger, group: { observer } } = this.#options;
    if (identity.isExcluded) return identity.exclude("damaged");
    logger.onWrongHash();
    observer?.onContradiction(self, self, "the stored values do not match their hash");
  }

  /** Excludes this member, because its log has lost entries that the member had acknowledged. */
  onEntriesLost(lost: { readonly index: number; readonly last: number }): void {
    if (this.#options.identity.isExcluded) return;
    this.#suspects.add(replicaOf(this.#options.identity.self));
    this.#options.logger.onEntriesLost(lost);
    this.#exclude("old");
  }

  /** Excludes this member. The next acknowledgement reports the exclusion to the leader. */
  #exclude(copy: "old" | "damaged"): void {
    const { identity, group: { directory, keyspace } } = this.#options;
    identity.exclude(copy);
    directory.lineage.exclude(keyspace.name);
  }

  /**
   * The membership in which a new learner replaces a member with a wrong copy; undefined if no such change is
   * needed.
   */
  nextMembership({ voters, learners }: Membership): Membership | undefined {
    const { group } = this.#options;
    for (const wrong of this.#wrong) {
      const directory = directoryOf(group, replicaOf(wrong));
      const replacementCount = directory === undefined ? undefined : replacementCountOf(wrong, directory);
      if (replacementCount === undefined || ![...voters, ...learners].includes(wrong)) continue;
      const isRight = (name: MemberName): boolean => name !== wrong;
      const next = memberName(directory!, replacementCount + 1);
      return { voters: voters.filter(isRight), learners: [...learners.filter(isRight), next] };
    }
    return undefined;
  }

  /** Ends the warnings about this keyspace. */
  close(): void {
    const { core: { warnings }, keyspace } = this.#options.group;
    for (const name of this.#warned) warnings.clear(`${name}:${keyspace.name}`);
  }

  /** Updates the warnings for operators. */
  warn({ role, log: { membership } }: Raft<Command>): void {
    if (role !== "leader") this.#split = undefined;
    const { group, identity: { self, isExcluded } } = this.#options;
    const isSound = !isExcluded && membership.learners.length === 0 && membership.voters.includes(self);
    const isCalm = isSound && this.#split === undefined && this.#contradiction === undefined;
    if (isCalm && this.#warned.size === 0) return;
    const keyspace = group.keyspace.name;
    const isRenewed = (name: MemberName): boolean =>
      (replacementCountOf(name, directoryOf(group, replicaOf(name)) ?? name) ?? 0) > 0;
    const learning = [...new Set([...membership.learners, self])].filter((name) => {
      const isRebuilding = isRenewed(name) && !membership.voters.includes(name);
      const isExcludedSelf = name === self && isExcluded;
      return isRebuilding || isExcludedSelf;
    });
    const suspects = learning.map(replicaOf).filter((id) => this.#suspects.has(id)).sort().join(" and ");
    this.#say(
      "copy_renewed",
      learning,
      (ids) =>
        `keyspace ${keyspace}: the copy of ${ids} is excluded until it is rebuilt from the others` +
        (suspects && `. Check the disk of ${suspects}, which has lost or changed data`),
      suspects === "" ? "copy_renewed" : "damaged_copy",
    );
    const isOld = this.#split !== undefined && this.#nowMs - this.#split.sinceMs >= DOUBT_MS;
    this.#say(
      "copies_differ",
      isOld ? this.#split!.names : [],
      (ids) =>
        `keyspace ${keyspace}: the copies of ${ids} differ, and no majority shows which copy is right. ` +
        "Find the faulty disk, and start its replica with --rebuild",
    );
    const { from, sentence = "", atMs = -Infinity } = this.#contradiction ?? {};
    this.#say(
      "log_contradicted",
      from !== undefined && this.#nowMs - atMs < CONTRADICTION_MS ? [from] : [],
      (ids) =>
        `keyspace ${keyspace}: a message from ${ids} breaks the rules of Raft: ${sentence}. ` +
        `A disk may have lost acknowledged writes. Start ${group.core.selfId} with --rebuild to copy the state of the others. ` +
        `To make them copy its state instead, stop them, start it with --accept-loss ${keyspace}, and start them when it leads`,
    );
  }

  #say(
    name: WarningKind,
    members: readonly MemberName[],
    textFor: (ids: string) => string,
    kind = name,
  ): void {
    const { core: { warnings }, keyspace } = this.#options.group;
    if (members.length > 0) {
      this.#warned.add(name);
      const replicas = members.map(replicaOf).sort();
      warnings.set(`${name}:${keyspace.name}`, textFor(replicas.join(" and ")), { kind, replicas });
    } else if (this.#warned.delete(name)) warnings.clear(`${name}:${keyspace.name}`);
  }

  get #nowMs(): number {
    return this.#options.group.core.queue.now.monotonicMs;
  }

  #compare(index: number, raft: Raft<Command>): void {
    const { identity: { self, isExcluded }, applied, logger, group: { observer } } = this.#options;
    const { membership } = raft.log;
    const members = [...membership.voters, ...membership.learners];
    const hashes = new Map<MemberName, number>();
    for (const name of members) {
      const hash = name === self ? applied.hashAt(index) : this.#reports.get(name)?.get(index);
      if (hash !== undefined) hashes.set(name, hash);
    }
    const kinds = new Set(hashes.values());
    if (kinds.size === 1) {
      const isOver = this.#split?.names.every((name) => hashes.has(name) || !members.includes(name));
      if (isOver) this.#split = undefined;
      return;
    }
    const right = [...kinds].find((kind) => isMajority(membership, (voter) => hashes.get(voter) === kind));
    if (right === undefined) {
      mark("copy watch: copies differ without a majority");
      this.#split = { names: [...hashes.keys()], sinceMs: this.#split?.sinceMs ?? this.#nowMs };
      return;
    }
    this.#split = undefined;
    for (const [name, hash] of hashes) {
      const isExcludedSelf = name === self && isExcluded;
      if (hash === right || this.#wrong.has(name) || isExcludedSelf) continue;
      mark("copy watch: a copy differs from the majority");
      if (name === self) this.#exclude("damaged");
      else this.#wrong.add(name);
      this.#suspects.add(replicaOf(name));
      logger.onWrongCopy(name, index);
      observer?.onContradiction(self, name, `the state differs at entry ${index}`);
    }
  }
}
