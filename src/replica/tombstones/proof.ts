/**
 * Decides when a tombstone may be removed: when every replica provably has the tombstone and all earlier
 * versions (HAZARD H14).
 *
 * **Idea.** A member *promises* a stamp P. From then on the member assigns no stamp up to P, and accepts no
 * version up to P from a put, a hint or a read repair. Such old versions reach the member only through
 * anti-entropy passes, or while the member fetches missing keys. Once these keys are fetched, the member's
 * versions up to P change only through passes. When two members have promised, and then a pass between them
 * ends in agreement, each member has all versions of the other up to the smaller promise. The *floor* of a
 * keyspace is the minimum of all members' promises and of the agreements between all pairs that share its
 * keys:
 *
 * ```
 * r1 promised 90 ──pass with r2 agreed──> pair r1 r2: 80          floor = min(90, 80, 95, 80, 80, 70) = 70
 * r2 promised 80 ──pass with r3 agreed──> pair r2 r3: 80
 * r3 promised 95 ──pass of r1 and r3, begun when r3 had promised 70──> pair r1 r3: 70
 * ```
 *
 * **Proof.** Let V be all versions up to the floor that any replica had at the time of its promise. Each
 * replica with a version in V has since had a pass with every other replica of the key, so all replicas of
 * the key have V, or later versions. No other version up to the floor can appear: such puts are refused and
 * never acknowledged, and passes bring only V. Hence (1) no replica lacks an acknowledged write up to the
 * floor. Also, (2) any version up to the floor that still arrives is known or was replaced, and can be
 * ignored. A replica that ignores these versions can remove its tombstones up to the floor.
 *
 * A read may ask one replica before a delete arrives there, and another replica after the tombstone was
 * removed there (HAZARD H30). By (2) a replica without a copy of a key ignores every version up to its floor.
 * So such a replica sends its floor with the answer: any version up to the floor on another replica was
 * deleted.
 *
 * **Pitfalls.**
 * - A promise must survive a crash, so the promise is stored before being reported. All versions accepted
 *   earlier reach the disk first (the write-ahead log keeps the order).
 * - All members must promise, not only the replicas of one key: the floor applies to the whole keyspace, and
 *   the other members may coordinate writes to other keys.
 * - The directory that replaces a wiped directory has no promises and no agreements, because promises and
 *   agreements are recorded with the old epoch. The replica usually accepts no writes until the promises of
 *   its peers are known (`replica/tombstones/collecting.ts`).
 * - A replica may have keys that belonged to it under an earlier configuration. No pass compares these keys,
 *   so the floor of the keyspace does not rise until these keys are removed.
 * - The floor cannot rise above the last promise of a dead member. This limit is intended, and is shown by
 *   `status`.
 *
 * **References.** DeCandia et al., "Dynamo" (2007) does not describe deletes. Cassandra's `gc_grace_seconds`
 * relies on repairs that finish in time. Here the floor rises only as far as passes have proved.
 * @module
 */

/** A stamp as in `versions/stamp.ts`; 0 is less than every real stamp. */
type Stamp = number;

/**
 * The result of an anti-entropy pass that ended in agreement: the epoch of the peer's directory, and the
 * smaller of the two promises when the pass began.
 */
export interface Agreement {
  readonly epoch: string;
  readonly stamp: Stamp;
}

/** The report of one member. */
export interface Account {
  readonly epoch: string;
  /** The promise that the member has stored on disk. */
  readonly promise: Stamp;
  /** Whether the member's directory may lack writes. */
  readonly isRecovering: boolean;
  /** Keyspaces in which the member has keys that now belong to other replicas. */
  readonly foreign: readonly string[];
  /** The current agreement with each peer, from passes that this member started. */
  readonly agreed: Readonly<Record<string, Agreement>>;
}

/** A keyspace, and each pair of members that share its keys. */
export interface ComparedSpace {
  readonly name: string;
  readonly pairs: readonly (readonly [a: string, b: string])[];
}

/** Computes floors from the reports of all members. */
export class CollectionProof {
  readonly #members: readonly string[];
  readonly #accounts = new Map<string, Account>();

  constructor(members: readonly string[]) {
    this.#members = members;
  }

  /**
   * Records the report of a member. `account` is undefined if the member has a different configuration, or
   * does not know its promise yet.
   */
  onTold(member: string, account: Account | undefined): void {
    if (account === undefined) this.#accounts.delete(member);
    else this.#accounts.set(member, account);
  }

  /** The last report of a member. */
  accountOf(member: string): Account | undefined {
    return this.#accounts.get(member);
  }

  /** The stamp up to which all replicas provably have every version, or a version that replaced it. */
  floor(space: ComparedSpace): Stamp {
    let floor = Infinity;
    for (const member of this.#members) {
      if (this.#holdsBack(member, space)) return 0;
      floor = Math.min(floor, this.#accounts.get(member)!.promise);
    }
    for (const [a, b] of space.pairs) floor = Math.min(floor, this.#agreed(a, b));
    return floor;
  }

  /**
   * The members that keep the floor at 0. Such a member has no valid report, is recovering, or holds keys
   * that belong to other replicas.
   */
  heldBackBy(space: ComparedSpace): readonly string[] {
    return this.#members.filter((member) => this.#holdsBack(member, space));
  }

  /** Whether any member has keys of this keyspace that now belong to other replicas. */
  hasForeign({ name }: ComparedSpace): boolean {
    for (const { foreign } of this.#accounts.values()) if (foreign.includes(name)) return true;
    return false;
  }

  #holdsBack(member: string, { name }: ComparedSpace): boolean {
    const account = this.#accounts.get(member);
    return account === undefined || account.isRecovering || account.foreign.includes(name);
  }

  /**
   * The stamp up to which two members agree. Both directions count. Why: either member may have started the
   * later pass.
   */
  #agreed(a: string, b: string): Stamp {
    return Math.max(this.#agreedBy(a, b), this.#agreedBy(b, a));
  }

  #agreedBy(asker: string, asked: string): Stamp {
    const agreed = this.#accounts.get(asker)?.agreed ?? {};
    const agreement = Object.hasOwn(agreed, asked) ? agreed[asked] : undefined;
    // An agreement is invalid once the peer's data directory has been replaced.
    return agreement !== undefined && agreement.epoch === this.#accounts.get(asked)?.epoch
      ? agreement.stamp
      : 0;
  }
}
