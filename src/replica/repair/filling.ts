/**
 * Decides whether this replica may lack acknowledged writes, and fetches them. Until then, the replica's
 * answers do not count towards consistency levels (HAZARD H7).
 *
 * A replica with a new data directory is `recovering`: keys may be missing, and its answers do not count.
 * Each data directory has an id, its epoch. Each peer reports the epochs seen so far for this replica,
 * and whether the cluster may have changed since its bootstrap. The first condition that becomes true
 * decides:
 * - There are no peers, or a majority of them report neither another epoch nor a change: the replica is new,
 *   and its answers count. During a move the condition must also hold for the former members, since new
 *   members know nothing about the cluster's history.
 * - A peer knows an earlier epoch: the replica has lost its data directory.
 * - A peer reports a change: the replica may be a new member.
 *
 * In the last two cases the replica fetches all of its keys from the others before its answers count. The
 * majority includes only peers. Why: otherwise two majorities could have only this replica in common, and
 * this replica may have lost its state.
 *
 * The result is stored together with the layout (`layout.ts`). Later restarts do not repeat the decision.
 * After a change of the layout, the replica fetches any keys that may be missing. A keyspace that most
 * members do not know is new, and has no keys to fetch.
 *
 * Keys are fetched from former replicas too, since a key may exist only on a former replica. Once one
 * replica is complete under the current layout, the current replicas together have all keys, and the other
 * members are not needed.
 *
 * If a peer has only keys that the layout assigns to it, only its first page is fetched this way. An
 * anti-entropy pass, which `Repairs` starts, transfers the rest. Why: a pass skips the keys that this replica
 * already has from another peer. If a pass cannot repair all differences, the remaining pages of that peer
 * are fetched too.
 * @module
 */
import { assert } from "../../base/assert.ts";
import { mark } from "../../base/mark.ts";
import type { Agreement } from "../../config/cluster.ts";
import type { Heartbeat } from "../../membership/messages.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import {
  coversQuorums,
  decodeLayout,
  encodeLayout,
  followed,
  highestRun,
  isLaidOutSo,
  type Layout,
  layoutOf,
  leftOf,
  type Move,
  moveOf,
  outdate,
} from "../../placement/layout.ts";
import { dataKey, FILLED_KEY } from "../../placement/store_keys.ts";
import type { Log, StoreReader, StoreWrite } from "../../ports.ts";
import type { WireKey } from "../../protocol/request.ts";
import { encodeRecord } from "../../versions/record.ts";
import type { Clock } from "../core/clock.ts";
import type { EffectQueue } from "../core/effect_queue.ts";
import type { Leaves } from "../merkle/leaves.ts";
import type { FilledMessage } from "../messages/copies.ts";
import type { Begun } from "../feed/kept_floors.ts";
import { Copied } from "./copied.ts";
import type { PassEnd } from "./schedule.ts";

/** A page that is not stored within this time is requested again. */
const PAGE_TIMEOUT_MS = 2000;

/** The maximum number of requests for one page whose answers are accepted. */
const ROUNDS_MAX = 16;

/**
 * Stores the state that must be on disk before a new or rebuilt replica counts towards consistency levels.
 */
type Settle = (directory: { readonly isFilled: boolean }, done: (begun: Begun) => void) => void;

interface Source {
  readonly keyspace: Keyspace;
  readonly peer: ReplicaId;
  after: WireKey | undefined;
  /**
   * The ids of the requests for the next page. An answer to any of these requests is accepted. Why: with a
   * slow link or disk, every page may take longer than the timeout.
   */
  readonly rounds: Set<number>;
  askedMs: number;
  isDone: boolean;
  /** Whether the peer has reported having all its assigned keys under the layout. */
  isWhole: boolean;
  /** Whether the peer started without the keyspace, or with outdated copies of it, and so may lack writes. */
  isNew: boolean;
  /** Whether an anti-entropy pass must fetch the remaining keys. */
  awaitsPass: boolean;
  /**
   * The result of the last uninterrupted pass with the peer. After `agreed` this replica has all keys that
   * both replicas should have.
   */
  passed: "agreed" | "unmended" | undefined;
}

/** The part of the configuration that decides which keys a replica needs. */
export interface Placing {
  readonly memberIds: readonly ReplicaId[];
  /** See `ClusterConfig.formerMembers`. */
  readonly formerIds: readonly ReplicaId[] | undefined;
  readonly keyspaces: readonly Keyspace[];
  readonly agreement?: Agreement | undefined;
  readonly purging?: readonly string[] | undefined;
}

/** The recovery of one replica. */
export class Filling {
  /** Counts the keys that this replica copies during a move. */
  readonly copied: Copied;
  readonly #queue: EffectQueue;
  readonly #store: StoreReader;
  readonly #epoch: string;
  readonly #selfId: ReplicaId;
  #memberIds: readonly ReplicaId[];
  #formerIds: readonly ReplicaId[];
  #agreement: Agreement | undefined;
  #purging: readonly string[];
  readonly #isBehind: () => boolean;
  readonly #nextRound: () => number;
  readonly #isAlive: (id: ReplicaId) => boolean;
  readonly #settle: Settle;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #recordBytesMax: number;
  readonly #leaves: Leaves;
  #isTooLargeNoted = false;
  #layout: Layout;
  #keyspaces: readonly Keyspace[];
  /** The layout from which the present fetch began; undefined in a new directory. */
  #before: Layout | undefined;
  /** The last layout that was read or handed to the store, and the last one that is known to be on disk. */
  #latest: Layout | undefined;
  #durable: Layout | undefined;
  #isKeeping = false;
  #isSettled = false;
  /** Keyspaces in which this replica can lack only writes that no quorum has acknowledged. */
  readonly #late = new Set<Keyspace>();
  /** How each keyspace differs from the stored layout. */
  #moves: ReadonlyMap<Keyspace, Move> = new Map();
  /** Whether former replicas may have writes that only their replacements fetch; see `Move`. */
  #isPartial = false;
  /** Whether this replica's answers may count towards consistency levels. */
  #counts = false;
  #sources: readonly Source[];
  /** Peers that report neither another epoch of this replica nor a change to the cluster. */
  readonly #strangers = new Set<ReplicaId>();
  /** The members that do not know a keyspace, for each keyspace that may be new. */
  readonly #unknownTo = new Map<Keyspace, Set<ReplicaId>>();
  #state: "unknown" | "undecided" | "filling" | "storing" | "filled" = "unknown";
  /** The state to which a failed `storing` returns. */
  #stateBefore: "undecided" | "filling" = "undecided";
  #isFounder = false;
  #keysFilled = 0;
  #cause = "lacks keys after a change of members, damage or a restore";

  constructor(
    options: Placing & {
      readonly queue: EffectQueue;
      readonly store: StoreReader;
      readonly selfId: ReplicaId;
      readonly epoch: string;
      /** Whether there is a newer configuration. It may have keyspaces whose keys this replica has lost too. */
      readonly isBehind?: () => boolean;
      readonly nextRound: () => number;
      /** Whether a peer can be asked for pages. */
      readonly isAlive: (id: ReplicaId) => boolean;
      readonly settle: Settle;
      readonly clock: Clock;
      readonly log: Log;
      readonly recordBytesMax: number;
      readonly leaves: Leaves;
    },
  ) {
    this.#leaves = options.leaves;
    this.#clock = options.clock;
    this.#log = options.log;
    this.#recordBytesMax = options.recordBytesMax;
    this.#queue = options.queue;
    this.#store = options.store;
    this.#epoch = options.epoch;
    this.#memberIds = options.memberIds;
    this.#formerIds = options.formerIds ?? options.memberIds;
    this.#agreement = options.agreement;
    this.#purging = options.purging ?? [];
    this.#isBehind = options.isBehind ?? (() => false);
    this.#nextRound = options.nextRound;
    this.#isAlive = options.isAlive;
    this.#settle = options.settle;
    const { selfId } = options;
    this.#selfId = selfId;
    this.copied = new Copied(options);
    this.#keyspaces = options.keyspaces;
    this.#layout = layoutOf(options.memberIds, options.keyspaces);
    this.#sources = this.#allSources();
  }

  /** Each peer for each local keyspace, from the first key on. */
  #allSources(): Source[] {
    const peers = this.#memberIds.filter((peer) => peer !== this.#selfId);
    return this.#keyspaces.filter((keyspace) => keyspace.isHeldBy(this.#selfId)).flatMap((keyspace) =>
      peers.map((peer) => ({
        keyspace,
        peer,
        after: undefined,
        rounds: new Set<number>(),
        askedMs: 0,
        isDone: false,
        isWhole: false,
        isNew: false,
        awaitsPass: false,
        passed: undefined,
      }))
    );
  }

  /** Reads the stored layout, for which the data directory is known to be complete. */
  recover(): void {
    this.copied.recover();
    const layout = this.#store.get(FILLED_KEY);
    if (layout === undefined) this.#state = "undecided";
    else this.#follow(this.#durable = this.#layoutIn(layout), { isWhole: true });
    this.#decide();
  }

  /** Follows another configuration. A fetch that is under way begins again. */
  configure({ memberIds, formerIds = memberIds, keyspaces, agreement, purging = [] }: Placing): void {
    this.#memberIds = memberIds;
    this.#formerIds = formerIds;
    this.#keyspaces = keyspaces;
    this.#agreement = agreement;
    this.#purging = purging;
    this.#layout = layoutOf(memberIds, keyspaces);
    this.copied.configure(keyspaces);
    this.#restart();
    if (this.#latest !== undefined) return this.#follow(this.#latest, { isWhole: this.#state === "filled" });
    if (this.#state === "storing") this.#state = this.#stateBefore;
  }

  /** Makes a directory without data fetch all keys, like one that was lost. Returns the write that stores this. */
  forget(): StoreWrite {
    this.#before = this.#latest = this.#durable = undefined;
    this.#restart();
    this.#state = "filling";
    this.#cause = "is a new member";
    this.#counts = false;
    return { key: FILLED_KEY, value: new Uint8Array() };
  }

  #restart(): void {
    this.#sources = this.#allSources();
    this.#moves = new Map();
    this.#isPartial = false;
    this.#late.clear();
    this.#unknownTo.clear();
  }

  /** Goes on from a stored layout. Without an agreed change, only `moveOf` can tell what is missing. */
  #follow(stored: Layout, { isWhole }: { readonly isWhole: boolean }): void {
    const agreement = this.#agreement;
    if (agreement?.identity === undefined) return this.#goOn(this.#latest = stored);
    const layout = followed(stored, this.#layout, { agreement, purging: this.#purging, isWhole });
    if (stored.number === agreement.number) this.#latest = stored;
    else this.#keep(layout, () => {});
    this.#goOn(layout);
  }

  /** Whether the directory has all its keys, and has stored that it runs the present configuration. */
  get isComplete(): boolean {
    return this.#state === "filled" && this.#durable?.number === this.#agreement?.number;
  }

  /** Whether the directory is one of those with which the cluster was founded; see the head of this file. */
  get standing(): "undecided" | "founder" | "member" {
    if (this.#state === "undecided" || this.#state === "storing" && this.#stateBefore === "undecided") {
      return "undecided";
    }
    return this.#isFounder || this.#durable?.founding ? "founder" : "member";
  }

  invariants(): void {
    assert(this.#state !== "filled" || this.#counts, "a complete directory does not count");
    assert(this.#state !== "undecided" || !this.#counts, "a new directory counts before it has decided");
    assert(
      this.#sources.every(({ peer, keyspace }) =>
        this.#memberIds.includes(peer) && this.#keyspaces.includes(keyspace)
      ),
      "keys are fetched under an earlier configuration",
    );
  }

  /**
   * Stops counting, and fetches all keys again. `cause` completes a sentence about this replica. Returns the write
   * that makes a restart go on with it.
   */
  refill(cause: string): StoreWrite {
    const held = this.#keyspaces.filter((keyspace) => keyspace.isHeldBy(this.#selfId));
    const left = this.#before === undefined ? {} : leftOf(this.#before, this.#layout).keyspaces;
    // Dropped keyspaces are outdated too, in case they are created again.
    const dropped = Object.keys(left).filter((name) => !Object.hasOwn(this.#layout.keyspaces, name));
    const known = { ...this.#layout, keyspaces: { ...left, ...this.#layout.keyspaces }, ...this.#numbered };
    const layout = this.#latest = outdate(known, new Set([...held.map(({ name }) => name), ...dropped]));
    this.#cause = cause;
    this.#restart();
    this.#goOn(layout);
    return { key: FILLED_KEY, value: encodeLayout(layout) };
  }

  /** Why this replica does not count, and what to do; undefined if it counts. */
  get reason(): string | undefined {
    if (this.#counts) return undefined;
    const needed = this.#state === "filling"
      ? this.#sources.filter(({ isDone }) => !isDone).map(({ peer }) => peer)
      : this.#memberIds;
    const absent = [...new Set(needed)].filter((id) => id !== this.#selfId && !this.#isAlive(id));
    const task = this.#state === "undecided"
      ? "has a new data directory, and counts when more than half of the others have confirmed that it is new"
      : `${this.#cause}, and counts when it has fetched its keys from the others`;
    return `${this.#selfId} ${task}; ${
      absent.length === 0
        ? "wait for it"
        : `it cannot ask ${absent.join(" ")}: see status, and start what is down`
    }`;
  }

  /** Whether this replica may lack writes, so that its answers do not count towards any level. */
  get isRecovering(): boolean {
    return !this.#counts;
  }

  /** Whether this replica may still lack lost or newly assigned keys of a keyspace. */
  lacksKeysOf(keyspace: Keyspace): boolean {
    return this.#state !== "filled" && this.#moves.get(keyspace)?.fetches === "first";
  }

  /** The fields of a `filled` message that describe the local copy of a keyspace. */
  standingOf(keyspace: Keyspace): Pick<FilledMessage, "unknown" | "outdated" | "whole" | "own"> {
    const isUnknown = this.#state !== "unknown" &&
      !Object.hasOwn(this.#before?.keyspaces ?? {}, keyspace.name);
    const isWhole = this.#state === "filled" && !this.#isPartial;
    const leaves = this.#leaves.of(keyspace.name);
    return {
      ...(isUnknown ? { unknown: true } : {}),
      ...(this.#before?.keyspaces[keyspace.name]?.replication === 0 ? { outdated: true } : {}),
      ...(isWhole ? { whole: true } : {}),
      ...(leaves.hasKeysIn(keyspace.foreignCellsOf(this.#selfId)) ? {} : { own: true }),
    };
  }

  /** Whether this replica has yet to decide whether to fetch its keys. */
  get isUndecided(): boolean {
    return this.#state === "undecided";
  }

  /** Whether this replica has all its keys, and is storing that it has. */
  get isStoring(): boolean {
    return this.#state === "storing";
  }

  /** Whether a pass with a peer may be needed to fill a keyspace. */
  isPassWanted(peer: ReplicaId, keyspace: Keyspace): boolean {
    return this.#state === "filling" &&
      this.#sources.some((source) =>
        source.peer === peer && source.keyspace === keyspace && !source.isDone && source.passed === undefined
      );
  }

  /** Called when a pass with a peer has ended. `received` is the number of local keys that changed. */
  onPassEnded(peer: ReplicaId, keyspaces: readonly Keyspace[], end: PassEnd, received: number): void {
    if (this.#state !== "filling") return;
    this.#keysFilled += received;
    if (end !== "agreed" && end !== "unmended") return;
    for (const source of this.#sources) {
      if (source.peer !== peer || !keyspaces.includes(source.keyspace) || source.isDone) continue;
      source.passed = end;
      if (source.awaitsPass) this.#onPassed(source);
    }
  }

  /** The number of keys fetched for recovery since startup. A key may be counted several times. */
  get keysFilled(): number {
    return this.#keysFilled;
  }

  /**
   * Whether the layout on disk at startup shows that the cluster has changed since its bootstrap. If so, a
   * new member must fetch its keys.
   */
  get isSettled(): boolean {
    return this.#isSettled;
  }

  /**
   * Handles a peer's report: the known epochs of this replica, and whether the cluster has changed since its
   * bootstrap.
   */
  onHeartbeat(peer: ReplicaId, { known_epochs, settled }: Pick<Heartbeat, "known_epochs" | "settled">): void {
    if (this.#state !== "undecided") return;
    const isLost = known_epochs.some((epoch) => epoch !== this.#epoch);
    if (isLost || settled === true) {
      if (isLost) mark("rebuild: peer knows an earlier directory");
      else mark("rebuild: new member of an existing cluster");
      this.#cause = isLost ? "has lost its data directory" : "is a new member";
      this.#state = "filling";
    } else this.#strangers.add(peer);
    this.#decide();
  }

  /** Requests the pages that are due. */
  tick(): void {
    this.#decide();
    if (
      this.#state === "filled" && this.#durable !== this.#latest && !this.#isKeeping &&
      !this.#queue.isDiskFull
    ) {
      this.#keep(this.#latest!, () => {});
    }
    if (this.#state !== "filling") return;
    if (this.#sources.every(({ isDone }) => isDone)) return this.#isBehind() ? undefined : this.#finish();
    const nowMs = this.#queue.now.monotonicMs;
    for (const source of this.#sources) {
      const isWaiting = source.rounds.size > 0 && nowMs - source.askedMs < PAGE_TIMEOUT_MS;
      if (source.isDone || source.awaitsPass || isWaiting) continue;
      if (!this.#isAlive(source.peer)) mark("rebuild: needed peer is dead");
      else {
        if (source.rounds.size > 0) mark("rebuild: page requested again");
        this.#ask(source);
      }
    }
  }

  /** Stores a page, and then requests the next page if needed. */
  onFilled(peer: ReplicaId, message: FilledMessage): void {
    const source = this.#sources.find((candidate) =>
      candidate.peer === peer && candidate.rounds.has(message.round)
    );
    if (!source || this.#state !== "filling") return mark("rebuild: late page ignored");
    const { keyspace } = source;
    if (message.unknown === true) this.#noteUnknown(keyspace, peer);
    source.isNew ||= message.unknown === true || message.outdated === true;
    const last = message.entries.at(-1)?.key;
    let openCount = 1;
    const advance = (): void => {
      // Unless the disk has stored all keys of the page, the page is requested again.
      if (--openCount > 0) return;
      if (!source.rounds.has(message.round)) return mark("rebuild: page stored twice");
      source.rounds.clear();
      source.after = last ?? source.after;
      // No keys are left to fetch if the peer stores only its assigned keys and shares none with this
      // replica.
      const isForeign = message.own === true && !keyspace.isSharedBy(this.#selfId, peer);
      source.isDone = !message.more || last === undefined || isForeign;
      source.isWhole = message.whole === true;
      source.awaitsPass = !source.isDone && message.own === true && source.passed !== "unmended";
      if (source.isDone) this.#onDone(source);
      else if (source.awaitsPass) this.#onPassed(source);
      else if (this.#isAlive(peer)) this.#ask(source);
    };
    for (const { key: wireKey, versions } of message.entries) {
      const key = keyspace.parseKey(wireKey);
      if (!key.ok || versions.length === 0) continue;
      if (!keyspace.isStoredBy(this.#selfId, key.value)) {
        mark("rebuild: key of other replicas skipped");
        continue;
      }
      openCount++;
      for (const { stamp } of versions) this.#clock.observe(stamp);
      const value = encodeRecord(versions);
      if (value.length > this.#recordBytesMax) {
        this.#noteTooLarge(peer, wireKey, value.length);
        continue;
      }
      this.#queue.applyCopies([{ key: dataKey(keyspace.name, key.value), value }], (result) => {
        if (result.kind !== "applied") return mark("rebuild: no room for a key");
        this.#keysFilled++;
        if (result.changes[0]!.old === undefined) this.copied.add(keyspace, key.value, value);
        advance();
      });
    }
    advance();
  }

  /** Decodes the stored layout. Older directories have a list of their key ranges instead. */
  #layoutIn(bytes: Uint8Array): Layout {
    const kept = decodeLayout(bytes) as Layout | readonly string[];
    if ("keyspaces" in kept) return kept;
    const held = this.#keyspaces.filter((keyspace) => keyspace.isHeldBy(this.#selfId));
    const isSame = held.every((keyspace) => kept.includes(keyspace.holdingOf(this.#selfId)));
    return isSame ? this.#layout : leftOf({ ...this.#layout, members: [] }, this.#layout);
  }

  /**
   * Starts from a data directory that is complete for the layout `before`, and fetches the keys that the
   * directory lacks under the current layout.
   */
  #goOn(before: Layout): void {
    this.#before = before;
    this.#isSettled = !(before.founding && isLaidOutSo(before, this.#layout));
    this.#state = "filled";
    this.#counts = true;
    if (isLaidOutSo(before, this.#layout)) return;
    mark("rebuild: layout has changed");
    // Even if there is nothing to fetch, the new layout must be stored.
    this.#state = "filling";
    const place = { selfId: this.#selfId, members: this.#memberIds, placements: new Map() };
    const moves = new Map(this.#keyspaces.map((keyspace) => [keyspace, moveOf(keyspace, before, place)]));
    this.#sources = this.#sources.filter(({ keyspace, peer }) => {
      const { fetches, holders = this.#memberIds } = moves.get(keyspace)!;
      return fetches !== "nothing" && holders.includes(peer);
    });
    for (const [keyspace, { fetches }] of moves) {
      if (fetches === "later") this.#late.add(keyspace);
      // A keyspace whose keys move is not new.
      const mayBeNew = fetches === "new" && keyspace.config.also === undefined;
      if (mayBeNew) this.#unknownTo.set(keyspace, new Set([this.#selfId]));
    }
    this.#moves = moves;
    this.#isPartial = [...moves.values()].some((move) => move.isPartial);
    // The stored layout is updated before the fetch. Why: the configuration may return to the old layout
    // before this directory is complete.
    const isHeldOn = [...moves.values()].every((move) => move.isHeldOn);
    if (!isHeldOn) this.#keep(leftOf(before, this.#layout), () => {});
    this.#noteCounting();
  }

  /** Handles the result of a pass. If keys may still be missing, the next pages of the peer are requested. */
  #onPassed(source: Source): void {
    if (source.passed === undefined) return;
    source.awaitsPass = false;
    source.isDone = source.passed === "agreed";
    if (source.isDone) this.#onDone(source);
    else mark("rebuild: pages needed after an incomplete pass");
  }

  /** Called when this replica needs no more keys of a keyspace from a peer. */
  #onDone({ keyspace }: Source): void {
    const holders = this.#sources.filter((source) =>
      source.keyspace === keyspace && keyspace.isHeldBy(source.peer)
    );
    if (holders.some(({ isWhole }) => isWhole) && holders.every(({ isDone }) => isDone)) this.#end(keyspace);
    this.#noteCounting();
  }

  /** Stops fetching a keyspace. */
  #end(keyspace: Keyspace): void {
    for (const source of this.#sources) if (source.keyspace === keyspace) source.isDone = true;
  }

  /**
   * Decides whether this replica counts towards consistency levels again after a layout change. The replica
   * must have all writes that a quorum may have acknowledged.
   */
  #noteCounting(): void {
    if (this.#before === undefined) return;
    this.#counts = this.#keyspaces.every((keyspace) => {
      if (!keyspace.isCountedOn(this.#selfId)) return true;
      const sources = this.#sources.filter((source) => source.keyspace === keyspace);
      if (this.#late.has(keyspace) || sources.every(({ isDone }) => isDone)) return true;
      const missing = sources.filter(({ isDone, isNew }) => !isDone || isNew).map(({ peer }) => peer);
      return coversQuorums(this.#moves.get(keyspace)!, missing);
    });
  }

  /** Notes that a peer does not know a keyspace. A keyspace is new if most members do not know it. */
  #noteUnknown(keyspace: Keyspace, peer: ReplicaId): void {
    const members = this.#unknownTo.get(keyspace);
    if (members === undefined || 2 * members.add(peer).size <= this.#memberIds.length) return;
    mark("rebuild: keyspace is new");
    this.#end(keyspace);
    this.#noteCounting();
  }

  #decide(): void {
    if (this.#state !== "undecided") return;
    if (this.#areStrangers(this.#memberIds) && this.#areStrangers(this.#formerIds)) this.#finish();
  }

  /** Whether a majority of the peers in `ids` are in `#strangers`; true if `ids` has no peers. */
  #areStrangers(ids: readonly ReplicaId[]): boolean {
    const peers = ids.filter((id) => id !== this.#selfId);
    return peers.length === 0 || 2 * peers.filter((id) => this.#strangers.has(id)).length > peers.length;
  }

  #ask(source: Source): void {
    const round = this.#nextRound();
    source.rounds.add(round);
    if (source.rounds.size > ROUNDS_MAX) source.rounds.delete(source.rounds.keys().next().value!);
    source.askedMs = this.#queue.now.monotonicMs;
    this.#queue.send([source.peer], {
      type: "fill",
      round,
      keyspace: source.keyspace.name,
      after: source.after,
    });
  }

  /**
   * Logs the first value that exceeds the size limit. Such a value blocks recovery, because a replica that
   * lacks a value must not count towards consistency levels.
   */
  #noteTooLarge(peer: ReplicaId, key: WireKey, bytes: number): void {
    if (this.#isTooLargeNoted) return;
    this.#isTooLargeNoted = true;
    this.#log.write(
      "error",
      "cannot recover: a value from a peer does not fit into segment_bytes; set the same size as on the peer",
      {
        peer,
        key,
        bytes,
        limit: this.#recordBytesMax,
      },
    );
  }

  #finish(): void {
    const before = this.#state;
    if (before === "filling") mark("rebuild: finished");
    this.#stateBefore = before as "undecided" | "filling";
    this.#state = "storing";
    const sources = this.#sources;
    const isOvertaken = (): boolean => sources !== this.#sources;
    this.#settle({ isFilled: before === "filling" }, (begun) => {
      if (isOvertaken()) return;
      if (begun === "open") {
        this.#state = before;
        return;
      }
      const left = this.#before === undefined ? {} : leftOf(this.#before, this.#layout).keyspaces;
      const founding = before === "undecided" ? { founding: true as const } : {};
      const keyspaces = { ...left, ...this.#layout.keyspaces };
      this.#isFounder ||= before === "undecided";
      this.#keep({ ...this.#layout, keyspaces, ...founding }, (isKept) => {
        if (isOvertaken()) return;
        this.#state = isKept ? "filled" : before;
        this.#counts ||= isKept;
        if (!isKept) mark("rebuild: result could not be stored");
      });
    });
  }

  #keep(layout: Layout, done: (isKept: boolean) => void): void {
    const numbered = this.#latest = { ...layout, ...this.#numbered };
    this.#isKeeping = true;
    this.#queue.apply([{ key: FILLED_KEY, value: encodeLayout(numbered) }], ({ kind }) => {
      this.#isKeeping = false;
      if (kind === "applied") this.#durable = numbered;
      done(kind === "applied");
    });
  }

  get #numbered(): Pick<Layout, "number" | "highest"> {
    const now = this.#agreement?.identity === undefined ? {} : { number: this.#agreement.number };
    const highest = highestRun(this.#durable);
    return { ...now, highest: highest > highestRun(now) ? highest : undefined };
  }
}
