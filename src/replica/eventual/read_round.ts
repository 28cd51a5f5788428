/**
 * One coordinated read: collects answers until the consistency level is met, and then the remaining answers
 * to find stale copies (Dynamo, section 5: read repair). The module does not deal with messages or clocks.
 * @module
 */
import { mark } from "../../base/mark.ts";
import type { Quorum } from "../../placement/keyspace.ts";
import { type Held, type Resolution, resolve } from "../../versions/resolve.ts";
import { compareVersions, descends, type Version } from "../../versions/version.ts";

/** The state of a read. */
export type ReadVerdict =
  | { readonly kind: "waiting" }
  /**
   * `held` has the merged versions of all answers so far. `answered` has the replicas whose answers count
   * towards the level. If the level needs one answer and the coordinator's own copy counts towards it, both
   * fields describe only that copy, unless the read `needsFresh`.
   */
  | { readonly kind: "answered"; readonly held: Held; readonly answered: readonly string[] }
  | { readonly kind: "failed"; readonly answered: readonly string[]; readonly required: number };

/** The parameters of a read round. */
export interface ReadRoundOptions {
  /** The replicas that are asked, in id order. */
  readonly asked: readonly string[];
  /** The number of answers that the level needs. */
  readonly required: number;
  /**
   * Whether the answers together must have all writes that the reader's session has seen. Until this is
   * certain, the read waits for all reachable replicas (HAZARD H12).
   */
  readonly needsFresh?: boolean;
  /** The number of entries in the session's vector; absent if the replicas do not receive the vector. */
  readonly entryCount?: number;
  /** The coordinator, if it has a copy. Its answer is always required. */
  readonly self?: string;
  /** The resolution of concurrent versions. */
  readonly resolution?: Resolution;
  /** Whether other replicas may have versions that all replicas in `asked` lack. */
  readonly isHandedOver?: boolean | undefined;
  /** Former replicas that must answer too. Those that are not in `asked` are never stale. */
  readonly former?: Quorum | undefined;
}

const ONE_WINNER: Resolution = { siblings: false };

interface Answer {
  readonly held: Held;
  readonly counts: boolean;
}

/** The answers to one read. Invariant: each replica in `all` has answered, has failed or is pending. */
export class ReadRound {
  /** The replicas in `asked`, followed by the other former replicas. */
  readonly all: readonly string[];
  readonly #options: ReadRoundOptions;
  readonly #answers = new Map<string, Answer>();
  readonly #failed = new Set<string>();
  #held: Held = [];
  /** The greatest `floor` of the answers that count. Invariant: `#answers` has no versions up to it. */
  #floor = 0;
  /** The entries of the session's vector whose writes the answers include. */
  readonly #covered = new Set<number>();
  /** Replicas that were asked again and whose new answers are awaited. Their earlier answers still count. */
  readonly #again = new Set<string>();
  /** For each replica that was asked again: the merged versions at that time. */
  readonly #knownBefore = new Map<string, Held>();
  /** Whether a replica that was asked again has failed. */
  #isIncomplete = false;

  constructor(options: ReadRoundOptions) {
    const { asked, former } = options;
    this.#options = options;
    this.all = former === undefined ? asked : [...new Set([...asked, ...former.replicas])];
  }

  /**
   * The answer of a replica. `counts` is false for a recovering replica (HAZARD H7). `covered`: the entries
   * of the session's vector whose writes its copies have. `floor` is set only without versions: all versions
   * up to this stamp were deleted, even if other replicas still have them (HAZARD H30). Later answers of the
   * same replica are ignored, unless it was asked again.
   */
  onAnswer(
    id: string,
    held: Held,
    { counts, covered = [], floor = 0 }: {
      readonly counts: boolean;
      readonly covered?: readonly number[];
      readonly floor?: number;
    },
  ): void {
    if (!this.all.includes(id)) return;
    const isAgain = this.#again.delete(id);
    if (this.#answers.has(id) && !isAgain) return mark("read round: second answer ignored");
    if (this.#failed.delete(id)) mark("read round: answer after a failure");
    if (counts && floor > this.#floor) this.#raiseFloor(floor);
    const kept = this.#withoutDeleted(held);
    this.#answers.set(id, { held: kept, counts });
    // Answers of former replicas do not add to `#covered`. Why: coordinators no longer send the writes of
    // this key to former replicas.
    if (counts && this.#options.asked.includes(id)) { for (const index of covered) this.#covered.add(index); }
    this.#held = this.#resolve(this.#held, kept);
  }

  /** Whether the answers so far show that all these versions were deleted. */
  isDeleted(held: Held): boolean {
    return held.length > 0 && this.#withoutDeleted(held).length === 0;
  }

  /** Notes that a replica refused, is unreachable or did not answer in time. */
  onFailure(id: string): void {
    if (this.#again.delete(id)) this.#isIncomplete = true;
    else if (this.all.includes(id) && !this.#answers.has(id)) this.#failed.add(id);
  }

  /**
   * The replicas that must be asked again. Their answers lack a version that was written in a session, and so
   * may also lack versions that its writer had seen.
   *
   * The other replicas are not asked again. Why: an answer is recent enough if it includes the version or a
   * descendant, or if the version was already known when the replica was asked. At that time each version
   * that the writer had seen was already on the disk of some replica. Without siblings there is no need to
   * ask again, since the winner is later than all versions that its writer had seen.
   */
  askAgain(): string[] {
    const isIn = (held: Held, version: Version): boolean => held.some((other) => descends(other, version));
    const late = this.#held.filter(({ deps }) => deps !== undefined);
    const ids = this.#options.asked.filter((id) => {
      const answer = this.#answers.get(id);
      const known = this.#knownBefore.get(id) ?? [];
      return answer && late.some((version) => !isIn(answer.held, version) && !isIn(known, version));
    });
    for (const id of ids) {
      mark("read round: replica asked again");
      this.#again.add(id);
      this.#knownBefore.set(id, this.#held);
    }
    return ids;
  }

  /** The state of the read: waiting, answered or failed. */
  verdict(): ReadVerdict {
    const { asked, required, self, former } = this.#options;
    const answered = this.answered();
    const isOutOfReach = self !== undefined && this.#failed.has(self) ||
      this.able(asked).length < required ||
      former !== undefined && this.able(former.replicas).length < former.required;
    if (isOutOfReach) return { kind: "failed", answered, required };
    const isSelfOpen = self !== undefined && !this.#answers.has(self);
    if (!this.isMet() || isSelfOpen) return { kind: "waiting" };
    if (this.#options.needsFresh) {
      const isEnough = this.#isCovered || this.isSettled();
      return isEnough ? { kind: "answered", held: this.#held, answered } : { kind: "waiting" };
    }
    const local = self === undefined ? undefined : this.#answers.get(self);
    // Only the local copy is used. Why: the result of a read at ONE must not depend on which other answers
    // arrive in time.
    if (required === 1 && former === undefined && local?.counts) {
      return { kind: "answered", held: local.held, answered: [self!] };
    }
    return { kind: "answered", held: this.#held, answered };
  }

  /** Whether enough answers count towards the level, including the answers of former replicas if required. */
  isMet(): boolean {
    const { required, former } = this.#options;
    return this.answered().length >= required &&
      (former === undefined || this.#counting(former.replicas).length >= former.required);
  }

  /** The given replicas whose answers count towards the level, or are still awaited. */
  able(ids: readonly string[]): string[] {
    return ids.filter((id) => this.#answers.get(id)?.counts ?? !this.#failed.has(id));
  }

  /** Whether no answers are awaited. */
  isSettled(): boolean {
    return this.#answers.size + this.#failed.size === this.all.length && this.#again.size === 0;
  }

  /** The replicas in `asked` whose answers are awaited, including those that were asked again, in id order. */
  waiting(): string[] {
    const isOpen = (id: string): boolean => !this.#answers.has(id) && !this.#failed.has(id);
    return this.#options.asked.filter((id) => this.#again.has(id) || isOpen(id));
  }

  /** The replicas in `asked` whose answers count towards the level, in id order. */
  answered(): string[] {
    return this.#counting(this.#options.asked);
  }

  /**
   * Whether the answers certainly include all versions that the session has seen: together they cover its
   * vector, or all replicas with these versions answered, each time they were asked, and none is recovering.
   */
  isFresh(): boolean {
    const { asked, isHandedOver = false } = this.#options;
    return this.#isCovered || !isHandedOver && this.answered().length === asked.length && !this.#isIncomplete;
  }

  /** The merged versions of all answers so far. */
  held(): Held {
    return this.#held;
  }

  /** The replicas whose answers differ from the merged versions, in id order. */
  stale(): string[] {
    return this.#options.asked.filter((id) => {
      const answer = this.#answers.get(id);
      return answer !== undefined && !isSame(answer.held, this.#held);
    });
  }

  /** The replicas whose answers count and include `held` or replace it, in id order. */
  holders(held: Held): string[] {
    return this.#options.asked.filter((id) => {
      const answer = this.#answers.get(id);
      return answer?.counts && isSame(this.#resolve(answer.held, held), answer.held);
    });
  }

  #counting(ids: readonly string[]): string[] {
    return ids.filter((id) => this.#answers.get(id)?.counts);
  }

  get #isCovered(): boolean {
    return this.#covered.size === this.#options.entryCount;
  }

  #raiseFloor(floor: number): void {
    this.#floor = floor;
    if (this.isDeleted(this.#held)) mark("read round: deleted version ignored");
    this.#held = this.#withoutDeleted(this.#held);
    for (const [id, { held, counts }] of this.#answers) {
      this.#answers.set(id, { held: this.#withoutDeleted(held), counts });
    }
  }

  #withoutDeleted(held: Held): Held {
    return this.#floor === 0 ? held : held.filter(({ stamp }) => stamp > this.#floor);
  }

  #resolve(a: Held, b: Held): Held {
    return resolve(a, b, this.#options.resolution ?? ONE_WINNER);
  }
}

/** Whether `a` and `b` have the same versions. */
export function isSame(a: Held, b: Held): boolean {
  return a.length === b.length && a.every((version, index) => {
    const other = b[index]!;
    return compareVersions(version, other) === 0 && version.value === other.value &&
      version.expires === other.expires;
  });
}
