/**
 * The identity of a member: its name and its group. Every message and the stored state include the identity.
 *
 * A member whose copy is old or wrong is *excluded*: it does not vote until it has rejoined under a new name
 * (`member_names.ts`), or the group is forced to continue from its copy. Each such forced recovery (`recovery.ts`)
 * gives the group a higher *generation*.
 * @module
 */
import { assert } from "../../base/assert.ts";
import { utf8ByteString } from "../../base/bytes.ts";
import { hash64, hexOf } from "../../base/hash64.ts";
import type { MemberName } from "../../consensus/messages.ts";
import type { HardState } from "../../consensus/saves.ts";
import type { GroupName } from "../../messages/heartbeat.ts";
import type { WatchHistory } from "../watch/history.ts";
import type { Bases, CopyMark, GroupBody, GroupMessage } from "../../messages/group.ts";
import { memberName, replacementCountOf } from "./member_names.ts";
import type { MemberRecord } from "./state/raft_store.ts";
import type { CopyState } from "./states.ts";

/**
 * Limits the random skip in `generationAt`. A generation is a wall time in milliseconds, so a clock that was
 * only a little behind passes the chosen generation within about ten seconds.
 */
const SKIPPED_GENERATIONS_MAX = 10_000;

/** A group that may lack entries of the local copy, because `--restore` has continued it from another copy. */
interface MissedRestore {
  readonly group: string;
  readonly generation: number;
}

/** The identity of one member. */
export class MemberIdentity {
  readonly #keyspace: string;
  readonly #history: Pick<WatchHistory, "name">;
  /** The name of the first member that used this data directory. */
  readonly #directory: MemberName;
  #group = "";
  #generation = 0;
  #bases: Bases | undefined;
  #replacementCount = 0;
  /** The generation of the forced recovery that this replica has started, if any. */
  #recovery: number | undefined;
  #self: MemberName;
  #copy: CopyState = "sound";
  /** Whether this process has told a leader that the present member is excluded from voting. */
  #hasReported = false;
  #missedRestore: MissedRestore | undefined;

  /** `set` gives `history` a name that is the same on all members of the group. */
  constructor(keyspace: string, directory: MemberName, history: Pick<WatchHistory, "name">) {
    this.#keyspace = keyspace;
    this.#history = history;
    this.#directory = this.#self = directory;
  }

  /** The name of the member. */
  get self(): MemberName {
    return this.#self;
  }

  get name(): GroupName {
    return this.#bases ? [this.#group, this.#generation, this.#bases] : [this.#group, this.#generation];
  }

  get bases(): Bases | undefined {
    return this.#bases;
  }

  /** Identifies the last forced recovery; 0 if there has been none. */
  get generation(): number {
    return this.#generation;
  }

  get copy(): CopyState {
    return this.#copy;
  }

  get isExcluded(): boolean {
    return this.#copy !== "sound";
  }

  /** Whether this member has never been excluded or replaced, and its group has had no forced recovery. */
  get isOriginal(): boolean {
    return this.#generation === 0 && this.#replacementCount === 0 && !this.isExcluded;
  }

  exclude(copy: Exclude<CopyState, "sound">): void {
    assert(this.#copy !== "damaged" || copy === "damaged", "a damaged copy passes for an old one");
    this.#copy = copy;
  }

  /**
   * Lets this member vote again, because a forced recovery continues the group from this member's copy, which makes the
   * copy correct by definition.
   */
  onChosen(): void {
    this.#copy = "sound";
  }

  /**
   * Marks this member as excluded from voting, and notes that it has yet to report this to the leader. Its copy of the
   * keyspace counts as `old` (intact, but possibly outdated) unless it is already `damaged`.
   */
  onExcluded(): void {
    if (!this.isExcluded) this.exclude("old");
    this.#hasReported = false;
  }

  /**
   * Call this for each answer to a leader. If this member is excluded from voting, that answer has told the leader so.
   */
  onAnswered(): void {
    this.#hasReported ||= this.isExcluded;
  }

  /**
   * Whether this replica is certain never to have used the member name with this generation and count. That holds
   * only for the next name, which the leader assigns after this member has reported its exclusion. The replica may
   * have voted under any other name, and forgotten the vote when its data directory was replaced by an older copy.
   */
  isUnused(generation: number, replacementCount: number): boolean {
    return this.#hasReported && generation === this.#generation &&
      replacementCount === this.#replacementCount + 1;
  }

  /**
   * The latest `--restore` that this process has heard of in which the group continued from another replica's copy,
   * and may therefore lack entries of the local copy.
   */
  get missedRestore(): MissedRestore | undefined {
    return this.#missedRestore;
  }

  onMissedRestore(missed: MissedRestore): void {
    if (missed.generation > (this.#missedRestore?.generation ?? 0)) this.#missedRestore = missed;
  }

  /**
   * The generation of a forced recovery that begins now, based on the wall time. Why: if two replicas are
   * recovered independently, the whole group must follow one of them, usually the one recovered later. For
   * the same reason, a retry after a full disk keeps the generation of the first attempt.
   *
   * If the clock is not ahead of the last generation, the result is the last generation plus a random
   * distance. Adding just 1 could repeat the generation of another replica's recovery, or of a recovery that
   * this directory has forgotten. Two different logs would then be mistaken for the same log.
   */
  generationAt(wallMs: number, seed: number): number {
    const last = this.#missedRestore?.generation ?? this.#generation;
    const now = Math.floor(wallMs);
    return this.#recovery ??= now > last ? now : last + 1 + seed % SKIPPED_GENERATIONS_MAX;
  }

  /** Whether a message comes from a group that was recovered after this replica began its own recovery. */
  isRecoveredLater({ generation = 0 }: GroupMessage): boolean {
    return this.#recovery !== undefined && generation > this.#recovery;
  }

  /** Sets the member and its group. */
  set(record: Omit<MemberRecord, keyof HardState>): void {
    const { group, generation = 0, bases, replacementCount = 0, isDamaged, isOld } = record;
    this.#group = group;
    this.#generation = generation;
    this.#bases = bases;
    this.#missedRestore = undefined;
    this.#history.name = hexOf(hash64(utf8ByteString(`${this.#keyspace} ${group} ${generation}`)));
    this.#replacementCount = replacementCount;
    this.#self = memberName(this.#directory, replacementCount);
    this.#copy = "sound";
    if (isDamaged) this.exclude(isOld ? "old" : "damaged");
    this.#hasReported = false;
  }

  /** Whether a message belongs to this group. */
  fits({ group, generation = 0 }: GroupMessage): boolean {
    return group === this.#group && generation === this.#generation;
  }

  /**
   * The number in the next member name (see `replacementCountOf`) if this replica must rejoin as a new member, because
   * the group was recovered without it or has excluded it. Undefined if the replica need not rejoin.
   */
  newReplacementCount(message: GroupMessage): number | undefined {
    const replacementCount = this.replacementCountIn(message);
    if (replacementCount === undefined) return undefined;
    const isNewer = (message.generation ?? 0) > this.#generation;
    const isReplaced = this.fits(message) && replacementCount > this.#replacementCount;
    return isNewer || isReplaced ? replacementCount : undefined;
  }

  /**
   * The number of rejoins that is encoded in the member name by which a leader's append addresses this replica;
   * undefined if the message is no append, or is not addressed to this data directory.
   */
  replacementCountIn({ body, to }: GroupMessage): number | undefined {
    return body.kind === "append"
      ? to.flatMap((name) => replacementCountOf(name, this.#directory) ?? [])[0]
      : undefined;
  }

  /**
   * The answer to a leader that sends entries to a name that this member had before it rejoined; undefined for any
   * other message. That happens if a move removes the member and adds it again, because the leader then begins with
   * the member's first name. The answer reports the old name as damaged, so that the leader continues with the next
   * name.
   */
  refusalOf(message: GroupMessage): GroupMessage | undefined {
    if (message.body.kind !== "append" || !this.fits(message)) return undefined;
    const from = message.to.find((name) =>
      (replacementCountOf(name, this.#directory) ?? Infinity) < this.#replacementCount
    );
    const body = { kind: "appended", term: 0, match: 0, round: 0 } as const;
    return from === undefined ? undefined : { ...this.message([message.from], body), from, damaged: true };
  }

  /** The record to store. */
  record(state: HardState, generation: number = this.#generation): MemberRecord {
    return {
      ...state,
      group: this.#group,
      generation: generation || undefined,
      bases: this.#bases,
      replacementCount: this.#replacementCount || undefined,
      isDamaged: this.isExcluded || undefined,
      isOld: this.#copy === "old" || undefined,
    };
  }

  message(to: readonly MemberName[], body: GroupBody, copy?: CopyMark, room?: number): GroupMessage {
    return {
      type: "group",
      keyspace: this.#keyspace,
      group: this.#group,
      generation: this.#generation || undefined,
      bases: body.kind === "append" || body.kind === "request_vote" ? this.#bases : undefined,
      from: this.#self,
      to,
      body,
      copy,
      room,
      damaged: this.isExcluded || undefined,
    };
  }
}
