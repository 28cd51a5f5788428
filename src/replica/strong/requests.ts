/**
 * Handles client requests to strong keyspaces.
 *
 * The leader answers the requests, and voters may also answer reads at level ONE. Other replicas forward the
 * requests to the current leader and retry until the deadline. If a forwarded write has no client id, this
 * replica adds its own id, so that the write is applied only once (HAZARD H19).
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import { fail, ok, type Result } from "../../base/failure.ts";
import { mark } from "../../base/mark.ts";
import { PassingMap } from "../../base/passing_map.ts";
import { retainKeys } from "../../base/retain_keys.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { type Keyspace, keyspacesOf } from "../../placement/keyspace.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";
import { FORWARD_ROOM_MS, largeWriteMs } from "../../protocol/limits.ts";
import type { Reply } from "../../protocol/reply.ts";
import { isWrite, type RequestId, type StrongRequest, type WireKey } from "../../protocol/request.ts";
import { hasExpiredValue } from "../../versions/expiry.ts";
import { originOf } from "../../versions/version.ts";
import type { Core } from "../core/core.ts";
import * as failures from "../core/failures.ts";
import type { ExpiryIndex } from "../expiry/expiry_index.ts";
import { type HeldEntry, pageBounds, pageEntry, parseScanRange, readPage } from "../core/pages.ts";
import type { Decision, TransactionCommand } from "../../messages/command.ts";
import type { ForwardedMessage } from "../../messages/copies.ts";
import { greatestOf } from "../sessions/tokens.ts";
import { isDecision, pageAnswer, type ReadKind, valueAnswer, writeAnswer } from "./answers.ts";
import {
  carriedChars,
  hasLevel,
  mayQueue,
  needsLeader,
  seenIndex,
  type StrongAsked,
  valueChars,
} from "./asked.ts";
import type { Group } from "./group.ts";
import { Expirations } from "./expirations.ts";
import { ForwardLink } from "./forward_link.ts";
import type { Groups } from "./groups.ts";
import { LeaderSearch } from "./leader_search.ts";
import { PageSnapshots } from "./page_snapshots.ts";
import { isSameLeader, LARGE_CHARS, onceOf, type Pending, type Sent } from "./pending.ts";
import { keysIn, proposalOf } from "./transactions.ts";
import { WriteNames } from "./write_names.ts";

/** The first delay before a refused request is tried again. Later delays may be longer. */
const AGAIN_MS = 50;

/** The first timeout of a forwarded request is one fifth of the election timeout. */
const FIRST_TIMEOUTS = 5;

/** Added to the first request id (`round`), so that the ids differ from those of other requests to peers. */
const ROUNDS_BEGIN = 2 ** 50;

const BY_LEASE = "by its lease";

const NOT_SENT: readonly never[] = [];

/** All requests to strong keyspaces on one replica. */
export class StrongRequests {
  readonly #core: Core;
  readonly #groups: Groups;
  readonly #expirations: Expirations;
  readonly #snapshots: PageSnapshots;
  readonly #life: number;
  /** The pending requests by id. */
  readonly #pending = new PassingMap<RequestId, Pending>();
  readonly #names: WriteNames;
  readonly #searches = new Map<string, LeaderSearch>();
  readonly #links = new Map<ReplicaId, ForwardLink>();
  #lastRound: number;
  #bytes = 0;

  constructor(
    options: { readonly core: Core; readonly groups: Groups; readonly expiries: ExpiryIndex },
  ) {
    this.#core = options.core;
    this.#groups = options.groups;
    this.#expirations = new Expirations(options);
    this.#snapshots = new PageSnapshots(options.core);
    this.#life = this.#lastRound = options.core.nextRound() + ROUNDS_BEGIN;
    this.#names = new WriteNames({
      nameClient: () =>
        `${originOf(options.core.selfId, options.core.epoch)}/${(++this.#lastRound).toString(36)}`,
      register: (keyspace, client) => this.#register(keyspace, client),
    });
  }

  /** The number of pending requests, and the length of their values. */
  get load(): { readonly count: number; readonly bytes: number } {
    return { count: this.#pending.size, bytes: this.#bytes };
  }

  configure(): void {
    const { keyspaces } = this.#core.config;
    this.#names.retain(keyspaces);
    retainKeys(this.#searches, keyspaces);
    for (const id of this.#links.keys()) if (!this.#core.peers.has(id)) this.#links.delete(id);
  }

  /** The next connection to the peer begins with an empty link. */
  onDied(id: ReplicaId): void {
    this.#links.delete(id);
  }

  /** Starts a request. */
  start(asked: StrongAsked): void {
    const { queue, config } = this.#core;
    const roomMs = asked.mayForward ? FORWARD_ROOM_MS : 0;
    const chars = valueChars(asked.request);
    const pending: Pending = {
      asked,
      deadlineMs: queue.now.monotonicMs + config.settings.requestTimeoutMs + roomMs + largeWriteMs(chars),
      chars: carriedChars(asked.request),
      isLocal: false,
      sent: undefined,
      timeoutMs: this.#firstTimeoutMs,
      hint: undefined,
      open: NOT_SENT,
      copies: NOT_SENT,
      queuedFor: undefined,
      named: undefined,
      notBeforeMs: 0,
      againMs: AGAIN_MS,
      stopWaiting: undefined,
    };
    // A new request must not overtake those that have waited for the leader.
    this.#release(asked.keyspace);
    this.#pending.set(asked.id, pending);
    this.#bytes += chars;
    this.#attempt(pending);
  }

  /** Retries requests, and ends requests past their deadline. */
  tick(): void {
    const { monotonicMs: nowMs } = this.#core.queue.now;
    this.#expirations.tick();
    this.#snapshots.tick();
    for (const link of this.#links.values()) link.takeWaiting();
    for (const pending of this.#pending.values()) {
      if (pending.deadlineMs <= nowMs) {
        this.#giveUp(pending);
        continue;
      }
      if (pending.asked.request.op === "transfer" && (pending.isLocal || pending.sent !== undefined)) {
        // A transfer is not retried with the next leader. Why: the leadership would move again.
        this.#checkTransfer(pending);
        continue;
      }
      this.#release(pending.asked.keyspace);
      if (!pending.isLocal && this.#pending.has(pending.asked.id)) this.#retryIfDue(pending, nowMs);
    }
  }

  #retryIfDue(pending: Pending, nowMs: number): void {
    const leader = this.#groups.get(pending.asked.keyspace.name)?.leaderId;
    if (leader !== undefined && pending.sent !== undefined && !isSameLeader(pending.sent, leader)) {
      mark("strong requests: a forwarded request follows a new leader");
      pending.sent = undefined;
      pending.hint = undefined;
      pending.notBeforeMs = nowMs;
    }
    if (pending.againMs > AGAIN_MS && leader !== undefined) {
      pending.againMs = AGAIN_MS;
      pending.notBeforeMs = nowMs;
    }
    if (pending.notBeforeMs > nowMs) return;
    if (pending.sent !== undefined) {
      if (nowMs - pending.sent.atMs < this.#timeoutMs(pending)) return;
      if (this.#staysWith(pending, pending.sent.to)) return;
      mark("strong requests: a forwarded request timed out, and is sent again");
      pending.timeoutMs = Math.min(2 * pending.timeoutMs, this.#core.config.settings.electionTimeoutMs);
      const search = this.#searchOf(pending.asked.keyspace);
      search.onTimeout(pending.sent.to, pending.sent.atMs, nowMs);
      pending.hint &&= search.leader ?? pending.hint;
    }
    this.#attempt(pending);
  }

  get #firstTimeoutMs(): number {
    return this.#core.config.settings.electionTimeoutMs / FIRST_TIMEOUTS;
  }

  /** How long a forwarded request waits for its answer. It does not back off while it asks for others. */
  #timeoutMs(pending: Pending): number {
    const search = this.#searchOf(pending.asked.keyspace);
    const timeoutMs = search.waiting.size > 1 && search.isFirst(pending)
      ? this.#firstTimeoutMs
      : pending.timeoutMs;
    return timeoutMs + largeWriteMs(valueChars(pending.asked.request)) / 2;
  }

  /** Whether an overdue request is large and still under way, and nothing suggests another leader. */
  #staysWith(pending: Pending, target: ReplicaId): boolean {
    if (this.#copyUnderWay(pending, target) === undefined) return false;
    const { keyspace } = pending.asked;
    const leader = this.#groups.get(keyspace.name)?.leaderId;
    if (leader === target) return true;
    return (this.#searchOf(keyspace).leader ?? target) === target && !this.#core.peers.isSilent(target);
  }

  #copyUnderWay({ copies, asked }: Pending, target: ReplicaId): Sent | undefined {
    const copy = copies.findLast(({ sent }) => sent.to === target);
    return copy && this.#linkTo(target).isUnderWay(asked.keyspace.name, copy.flight) ? copy.sent : undefined;
  }

  #linkTo(id: ReplicaId): ForwardLink {
    let link = this.#links.get(id);
    if (link === undefined) {
      link = new ForwardLink(this.#core, id, (pending) => {
        if (pending.queuedFor === id && this.#pending.get(pending.asked.id) === pending) {
          this.#attempt(pending);
        }
      });
      this.#links.set(id, link);
    }
    return link;
  }

  #searchOf({ name }: Keyspace): LeaderSearch {
    let search = this.#searches.get(name);
    if (search === undefined) {
      search = new LeaderSearch((id) => id !== this.#core.selfId && this.#core.peers.isAlive(id));
      this.#searches.set(name, search);
    }
    return search;
  }

  /** If there is a leader, sends it all requests that wait for one, in the order of their arrival. */
  #release(keyspace: Keyspace): void {
    const search = this.#searches.get(keyspace.name);
    if (search === undefined || search.waiting.size === 0) return;
    const { selfId, peers, queue } = this.#core;
    const group = this.#groups.get(keyspace.name);
    const leader = group?.leaderId ?? search.leader;
    if (leader === undefined || !(leader === selfId ? group?.isServing : peers.isAlive(leader))) return;
    const released = [...this.#pending.values()].filter((pending) => search.waiting.delete(pending));
    for (const pending of released) {
      const isOver = pending.deadlineMs <= queue.now.monotonicMs || !this.#pending.has(pending.asked.id);
      if (isOver || pending.isLocal || pending.sent?.to === leader) continue;
      pending.sent = undefined;
      pending.hint = group?.leaderId === undefined ? leader : undefined;
      pending.notBeforeMs = Math.min(pending.notBeforeMs, queue.now.monotonicMs + AGAIN_MS);
      this.#attempt(pending);
    }
  }

  #attempt(pending: Pending): void {
    const { asked: { keyspace, level, request, mayForward } } = pending;
    pending.queuedFor = undefined;
    const group = this.#groups.get(keyspace.name);
    if (
      request.op === "scan" && request.snapshot !== undefined &&
      this.#snapshots.has(keyspace, request.snapshot)
    ) {
      return this.#snapshotPage(pending, undefined);
    }
    const seen = level === "ONE" ? seenIndex(pending.asked) : undefined;
    // With a full disk, the read does not wait for unapplied entries. Why: the disk may have no room to apply
    // the entries that the client has seen.
    if (
      seen !== undefined && group?.hasState && (seen <= group.appliedIndex || !this.#core.queue.lacksSpace)
    ) {
      return this.#answerLocally(pending, group, seen);
    }
    if (group?.isServing) return this.#serve(pending, group);
    const leader = group?.leaderId;
    if (!mayForward) {
      mark("strong requests: a forwarded request refused by a replica that is not the leader");
      const failure = failures.notLeading(this.#core.selfId, keyspace, leader);
      return this.#end(pending, fail(failure));
    }
    const target = pending.hint ?? leader ?? this.#pickReplica(pending);
    const { selfId, peers } = this.#core;
    if (target === undefined || target === selfId || !peers.isAlive(target)) {
      pending.hint = undefined;
      // The leader is dead, or this replica is about to serve.
      if (leader !== undefined && target === leader && mayQueue(pending.asked)) {
        this.#searchOf(keyspace).waiting.add(pending);
      }
      return;
    }
    if (!isWrite(request)) return this.#forward(pending, target, request);
    let once = ("once" in request ? request.once : undefined) ?? onceOf(pending);
    if (once === undefined) {
      pending.named = this.#names.next(keyspace);
      once = onceOf(pending);
      if (once === undefined) {
        // A write without an id cannot be sent, so it must not hold up the search.
        this.#searchOf(keyspace).waiting.delete(pending);
        return;
      }
    }
    this.#forward(pending, target, { ...request, once } as StrongRequest);
  }

  /** Sends a request, unless a copy of it is under way to the target, or the link has no room. */
  #forward(pending: Pending, target: ReplicaId, request: StrongRequest): void {
    const copy = this.#copyUnderWay(pending, target);
    if (copy !== undefined) {
      const leader = this.#groups.get(pending.asked.keyspace.name)?.leaderId;
      pending.sent = { ...copy, atMs: this.#core.queue.now.monotonicMs, leader };
    } else if (this.#linkTo(target).admits(pending)) {
      this.#send(pending, target, request);
    } else {
      pending.sent = undefined;
      pending.queuedFor = target;
    }
  }

  #send(pending: Pending, target: ReplicaId, request: StrongRequest): void {
    const { queue, counters, questions } = this.#core;
    const { keyspace, level } = pending.asked;
    const round = ++this.#lastRound;
    const leader = this.#groups.get(keyspace.name)?.leaderId;
    const sent = pending.sent = { to: target, round, atMs: queue.now.monotonicMs, leader };
    const link = this.#linkTo(target);
    const { sentChars } = link;
    if (isWrite(request)) pending.open = [...pending.open, sent];
    counters.add("forwarded", 1);
    pending.asked.trace?.step("forwarded", { replicas: [target] });
    const named = { ...request, keyspace: keyspace.name, ...(hasLevel(request) ? { level } : {}) };
    questions.ask([target], { type: "forward", life: this.#life, request: named }, {
      deadlineMs: pending.deadlineMs,
      onAnswer: (from, { reply }) => {
        link.onAnswer(flight?.end ?? sentChars, sent.atMs);
        const isLate = queue.now.monotonicMs - sent.atMs > this.#firstTimeoutMs;
        if (isLate && reply.ok) link.onLateAnswer(reply.value);
        dropCopy(pending, round);
        this.#onForwarded(pending, from, round, reply);
      },
      onFailure: (_from, why) => {
        dropCopy(pending, round);
        if (why.kind === "late" || pending.sent?.round !== round) return;
        this.#searchOf(keyspace).onFailed(target, queue.now.monotonicMs);
        mark("strong requests: the replica that had a forwarded request died");
        pending.sent = undefined;
        pending.hint = undefined;
      },
    }, round);
    const flight = link.onSent(pending);
    if (flight !== undefined) pending.copies = [...pending.copies, { sent, flight }];
  }

  /** Handles the answer to a forwarded request. */
  #onForwarded(pending: Pending, from: ReplicaId, round: number, reply: ForwardedMessage["reply"]): void {
    const { id, keyspace } = pending.asked;
    if (this.#pending.get(id) !== pending) return;
    this.#learn(pending, from, reply);
    if (reply.ok) this.#endForwarded(pending, reply);
    else this.#onRefused(pending, from, round, reply.failure);
    this.#release(keyspace);
  }

  /** Records what an answer says about the leader. */
  #learn({ asked }: Pending, from: ReplicaId, reply: ForwardedMessage["reply"]): void {
    const search = this.#searchOf(asked.keyspace);
    const { monotonicMs: nowMs } = this.#core.queue.now;
    if (reply.ok) search.onAnswered(from);
    if (reply.ok && reply.value.kind === "led") search.onFound(reply.value.leader, nowMs);
    else if (!reply.ok && reply.failure.code === "no_leader") {
      search.onFailed(from, nowMs);
      const { leader = from } = reply.failure;
      if (leader !== from && search.leader === undefined) search.onFound(leader, nowMs);
    } else if (!reply.ok && !isDecision(reply.failure)) search.onUnable(from);
    else if (needsLeader(asked)) search.onFound(from, nowMs);
    // When Raft gives up on its leader, requests must not keep going there.
    if (this.#groups.get(asked.keyspace.name)?.leaderId !== undefined) search.forget();
  }

  /** Picks a replica to ask while Raft names no leader. Returns undefined if the request must wait. */
  #pickReplica(pending: Pending): ReplicaId | undefined {
    const { keyspace, request, level } = pending.asked;
    const search = this.#searchOf(keyspace);
    if (!needsLeader(pending.asked)) {
      const known = (level === "ONE" ? undefined : search.leader) ?? search.takeLastAnswered();
      if (known !== undefined) return known;
      const others = this.#liveCopies(keyspace);
      return others[this.#lastRound % Math.max(1, others.length)];
    }
    if (search.leader !== undefined) return search.leader;
    if (!mayQueue(pending.asked)) return search.guess(this.#liveCopies(keyspace));
    search.waiting.add(pending);
    const hasTimedOut = pending.sent !== undefined;
    // The first request may be a write that waits for this replica's own registration.
    const isAwaited = request.op === "register" && this.#names.isOwn(keyspace, request.client);
    // Without a copy or recent news, a replica has no sign of an election, and its guess may be the leader.
    const recentMs = this.#core.queue.now.monotonicMs - this.#core.config.settings.electionTimeoutMs;
    const isFirstGuess = search.isQuietSince(recentMs) && !this.#groups.get(keyspace.name)?.hasState;
    if (pending.chars >= LARGE_CHARS && !isFirstGuess) {
      this.#scout(keyspace, search);
      return undefined;
    }
    const mayAsk = search.isFirst(pending) || hasTimedOut || isAwaited || isFirstGuess;
    return mayAsk ? search.guess(this.#liveCopies(keyspace)) : undefined;
  }

  /** Starts a small read that only the leader can answer. Its answer releases the requests that wait. */
  #scout(keyspace: Keyspace, search: LeaderSearch): void {
    if (search.hasScout) return;
    search.hasScout = true;
    const id = this.#core.queue.internalId(() => search.hasScout = false);
    this.#startOwn(id, keyspace, { op: "scan", keyspace: keyspace.name, limit: 1, keys_only: true });
  }

  /** The live peers that may have a copy of a keyspace. */
  #liveCopies(keyspace: Keyspace): ReplicaId[] {
    const { selfId, peers, config } = this.#core;
    // The group may have moved since the request arrived, or may not have moved yet.
    const placed = keyspacesOf(config).get(keyspace.name) ?? keyspace;
    return [...new Set([...placed.formerReplicas, ...placed.replicasOfCell(0)])]
      .filter((id) => id !== selfId && peers.isAlive(id));
  }

  /** Registers this replica with the group of a keyspace, and then sends the waiting writes. */
  #register(keyspace: Keyspace, client: string): void {
    const id = this.#core.queue.internalId((result) => {
      this.#names.onRegistered(keyspace, result.ok);
      if (!result.ok) return mark("strong requests: this replica could not be registered in time");
      for (const pending of this.#pending.values()) {
        if (pending.asked.keyspace.name === keyspace.name && pending.sent === undefined && !pending.isLocal) {
          this.#attempt(pending);
        }
      }
    });
    this.#startOwn(id, keyspace, { op: "register", keyspace: keyspace.name, client });
  }

  /** Starts a request of this replica itself. */
  #startOwn(id: RequestId, keyspace: Keyspace, request: StrongRequest): void {
    const about = {
      key: "" as ByteString,
      causal: {},
      trace: undefined,
      mayForward: true,
      level: "LINEARIZABLE",
    } as const;
    this.start({ id, keyspace, request, ...about });
  }

  #onRefused(pending: Pending, from: ReplicaId, round: number, failure: Failure): void {
    const { queue } = this.#core;
    // Once this replica handles the request itself, no forwarding attempt is the current one.
    const isLast = !pending.isLocal && pending.sent?.round === round;
    if (failure.code === "no_leader") {
      pending.open = pending.open.filter((sent) => sent.round !== round);
      // On a long link the answer comes after the next attempt. Its hint is still better than a second guess.
      const isHinted = failure.leader !== undefined && failure.leader !== from;
      if (!isLast && !(isHinted && hasGuessedWrong(pending, failure.leader))) return;
      return this.#redirect(pending, isHinted ? failure.leader : undefined);
    }
    const isForgotten = failure.code === "session_expired" && pending.named !== undefined;
    if (isForgotten || isDefinite(failure)) {
      pending.open = pending.open.filter((sent) => sent.round !== round);
    }
    if (isForgotten) return pending.isLocal ? undefined : this.#onForgotten(pending, from);
    // A decision is final. Why: all attempts carry the same write, which is applied only once. After any
    // other failure, another attempt may still succeed, or this replica may apply the write as the new
    // leader.
    const isRefused = !pending.isLocal &&
      (isWrite(pending.asked.request) ? pending.open.length === 0 : pending.sent?.to === from);
    if (isDecision(failure) || isRefused) this.#endForwarded(pending, fail(failure));
    else if (isLast) pending.notBeforeMs = queue.now.monotonicMs + AGAIN_MS;
  }

  /** Sends a refused request to the leader that `hint` names, or lets it wait. */
  #redirect(pending: Pending, hint: ReplicaId | undefined): void {
    pending.sent = undefined;
    pending.hint = hint;
    const { monotonicMs: nowMs } = this.#core.queue.now;
    const isFollowed = pending.hint !== undefined && pending.notBeforeMs <= nowMs;
    // A leader hint is not always followed at once. Why: if two replicas name each other as the leader, the
    // request would go back and forth without a pause.
    pending.notBeforeMs = nowMs + (isFollowed ? AGAIN_MS : pending.againMs);
    const { asked, asked: { keyspace } } = pending;
    const search = this.#searchOf(keyspace);
    if (isFollowed) {
      // Older requests go first, and this one may be among those that wait.
      this.#release(keyspace);
      if (pending.sent === undefined && !pending.isLocal) this.#attempt(pending);
      return;
    }
    const group = this.#groups.get(keyspace.name);
    if (group?.leaderId !== undefined) return;
    if (search.leader === undefined && mayQueue(asked)) search.waiting.add(pending);
    if (!group?.hasState) return;
    // The delay doubles each time. Why: a partitioned member cannot name a leader, and this replica learns
    // of a new leader anyway.
    pending.againMs = Math.min(2 * pending.againMs, this.#core.config.settings.electionTimeoutMs);
  }

  /** Handles a write that was not applied because this replica's client registration has expired. */
  #onForgotten(pending: Pending, leader: ReplicaId): void {
    mark("strong requests: the group has forgotten this replica");
    const { asked: { id, keyspace, request }, named, open } = pending;
    if (this.#pending.get(id) !== pending) return;
    this.#names.forget(keyspace, named!.window);
    if (open.length > 0) {
      // An earlier attempt may already have been applied.
      return this.#end(pending, fail(failures.strongTimeout(leader, request, "no longer knows its outcome")));
    }
    pending.named = pending.sent = undefined;
    pending.isLocal = false;
    this.#attempt(pending);
  }

  /** Answers a get or scan from the local state, once the state has the entries that the session has seen. */
  #answerLocally(pending: Pending, group: Group, seen: number): void {
    pending.isLocal = true;
    group.onceApplied(seen, () => {
      if (pending.asked.request.op === "scan") this.#page(pending, group);
      else this.#value(pending, group, {});
    }, pending);
  }

  /** Handles a request as the leader. */
  #serve(pending: Pending, group: Group): void {
    const { keyspace, request, causal } = pending.asked;
    pending.isLocal = true;
    this.#searches.get(keyspace.name)?.waiting.delete(pending);
    switch (request.op) {
      case "get":
      case "scan":
        group.read((proof) => {
          if (proof === "lost") return this.#onLeadershipLost(pending);
          const isLeased = proof === "lease";
          pending.asked.trace?.step("confirmed", isLeased ? { message: BY_LEASE } : {});
          if (request.op === "scan") return this.#page(pending, group);
          const key = pending.asked.keyspace.wireKey(pending.asked.key);
          this.#expirations.settle(group, [key], (lost) => {
            if (lost === undefined) this.#value(pending, group, { isLeased });
            else this.#onNotApplied(pending, lost);
          });
        }, pending);
        return;
      case "transfer":
        if (group.transfer(request.to)) return;
        return this.#end(pending, fail(failures.noSuccessor(pending.asked.keyspace, request.to)));
      case "register":
        group.propose({ op: "register", client: request.client }, 0, ({ kind }) => {
          if (kind === "applied") this.#end(pending, ok({ kind: "registered", client: request.client }));
          else this.#onNotApplied(pending, kind);
        });
        return;
      default: {
        // A write that was forwarded before may already be in the log under its identity.
        const proposal = proposalOf(pending.asked, request, {
          once: request.once ?? onceOf(pending),
          valueBytesMax: this.#core.config.settings.valueBytesMax,
          ttlStartMs: () => this.#core.peers.ttlStart().wallMs,
        });
        const refusal = this.#expirations.refusalOf(proposal, { isOpen: pending.open.length > 0 });
        if (refusal !== undefined) return this.#end(pending, fail(refusal));
        if (proposal.op === "txn" && !isWrite(request)) {
          // The stamp of a transaction without writes has no effect.
          return this.#evaluate(pending, group, { ...proposal, stamp: 0 });
        }
        // Expired values are removed first. Why: a write to a key whose value has expired must find no value.
        this.#expirations.settle(group, keysIn(proposal), () => {});
        pending.asked.trace?.step("logged");
        group.propose(proposal, greatestOf(causal), (decision) => {
          if (decision.kind !== "applied") return this.#onNotApplied(pending, decision.kind);
          if (decision.outcome.kind === "expired" && pending.named !== undefined) {
            return this.#onForgotten(pending, this.#core.selfId);
          }
          this.#end(
            pending,
            writeAnswer(this.#answeredRequest(pending), request, decision.outcome, decision),
          );
        });
      }
    }
  }

  /** Answers a transaction that only reads, without adding an entry to the log. */
  #evaluate(pending: Pending, group: Group, transaction: TransactionCommand): void {
    const { selfId } = this.#core;
    group.read((proof) => {
      if (proof === "lost") return this.#onLeadershipLost(pending);
      this.#expirations.settle(group, keysIn(transaction), (unsettled) => {
        if (unsettled !== undefined) return this.#onNotApplied(pending, unsettled);
        const { outcome } = group.state.evaluate(transaction);
        const place = { index: group.appliedIndex, acked: [selfId], owed: [], isLeased: proof === "lease" };
        const { request } = pending.asked;
        if (request.op === "txn") {
          this.#end(pending, writeAnswer(this.#answeredRequest(pending), request, outcome, place));
        }
      });
    }, pending);
  }

  #onNotApplied(pending: Pending, kind: Exclude<Decision["kind"], "applied">): void {
    switch (kind) {
      case "lost":
        return this.#onLeadershipLost(pending);
      case "unknown":
        // Requests other than writes are safe to retry.
        if (!isWrite(pending.asked.request)) return this.#onLeadershipLost(pending);
        return this.#giveUp(pending, { isUnknown: true });
      case "full":
      case "short":
      case "no_space":
        return this.#end(pending, fail(failures.notLogged(kind, this.#core, pending.open.length > 0)));
    }
  }

  /** Retries a request that changed no value, after this replica has stopped serving as the leader. */
  #onLeadershipLost(pending: Pending): void {
    mark("strong requests: a leader was replaced before it answered");
    pending.isLocal = false;
    if (this.#pending.get(pending.asked.id) === pending) this.#attempt(pending);
  }

  /**
   * Ends a transfer once the leader that handles it has been replaced. If the client wants a different
   * leader, the request goes to the new leader.
   */
  #checkTransfer(pending: Pending): void {
    const { asked: { keyspace, request }, isLocal, sent } = pending;
    const { leader, term = 0 } = this.#groups.get(keyspace.name)?.status() ?? {};
    // If no leader was known, the current leader may be the replica that handles the transfer.
    const hasChanged = isLocal
      ? leader !== this.#core.selfId
      : sent?.leader !== undefined && leader !== undefined && !isSameLeader(sent, leader);
    if (leader === undefined || !hasChanged) return;
    if (request.op === "transfer" && request.to !== undefined && request.to !== leader) {
      pending.isLocal = false;
      pending.sent = pending.hint = undefined;
      return this.#attempt(pending);
    }
    this.#end(pending, ok({ kind: "led", keyspace: keyspace.name, leader, term }));
  }

  #value(pending: Pending, group: Group, how: ReadKind): void {
    const asked = this.#answeredRequest(pending);
    const index = group.appliedIndex;
    this.#end(pending, valueAnswer(asked, group.state.get(asked.key), index, how));
  }

  #page(pending: Pending, group: Group): void {
    const { asked: { keyspace, request, level } } = pending;
    const { config, selfId, peers } = this.#core;
    if (request.op !== "scan") return;
    if (request.snapshot !== undefined) return this.#snapshotPage(pending, group);
    const range = parseScanRange(keyspace, request);
    if (!range.ok) return this.#end(pending, range);
    const bounds = pageBounds(range.value, config.settings.valueBytesMax);
    const { entries: found, more } = readPage(group.state, keyspace, range.value, bounds);
    const expiring = level === "ONE" ? [] : found.filter(({ held }) => held[0]!.expires !== undefined);
    const keyOf = ({ key }: HeldEntry): WireKey => keyspace.wireKey(key);
    this.#expirations.settle(group, expiring.map(keyOf), (unsettled) => {
      if (unsettled !== undefined) return this.#onNotApplied(pending, unsettled);
      const nowMs = expiring.length === 0 ? 0 : peers.agreedWallMs();
      // The current state decides whether a value is gone. Why: other requests may have removed expired
      // values since the page was read.
      const isGone = (entry: HeldEntry): boolean =>
        hasExpiredValue(entry.held[0]!, nowMs) && group.state.get(keyOf(entry)) === undefined;
      const entries = found.filter((entry) => !isGone(entry))
        .map((entry) => pageEntry(keyspace, entry, range.value));
      const last = more ? found.at(-1) : undefined;
      const index = request.watch === undefined ? undefined : group.appliedIndex;
      const page = { entries, more, ...(last !== undefined && { last: keyOf(last) }), index };
      this.#end(pending, pageAnswer({ keyspace, level, selfId }, page));
    });
  }

  /** Answers a scan from its snapshot. The first page takes it from `group`. */
  #snapshotPage(pending: Pending, group: Group | undefined): void {
    const { keyspace, request, level } = pending.asked;
    if (request.op !== "scan" || request.snapshot === undefined) return;
    const range = parseScanRange(keyspace, request);
    if (!range.ok) return this.#end(pending, range);
    const refusal = group && request.after === undefined
      ? this.#snapshots.take(group, request.snapshot)
      : undefined;
    const page = refusal ? fail(refusal) : this.#snapshots.page(keyspace, request.snapshot, range.value);
    this.#end(
      pending,
      page.ok ? pageAnswer({ keyspace, level, selfId: this.#core.selfId }, page.value) : page,
    );
  }

  #answeredRequest({ asked: { keyspace, key, level, causal } }: Pending): Parameters<typeof valueAnswer>[0] {
    return { keyspace, key: keyspace.wireKey(key), level, causal, selfId: this.#core.selfId };
  }

  /** Ends a request at its deadline, or when its outcome cannot be known. */
  #giveUp(pending: Pending, { isUnknown }: { readonly isUnknown: boolean } = { isUnknown: false }): void {
    const { keyspace, request, level } = pending.asked;
    const { selfId, config, peers } = this.#core;
    const group = this.#groups.get(keyspace.name);
    // While a snapshot replaces the state, there is no old state to read.
    if (
      request.op === "get" && level === "ONE" && group !== undefined && group.appliedIndex > 0 &&
      (pending.isLocal || group.hasState)
    ) {
      mark("strong requests: a session's get at ONE answered with an older state");
      return this.#value(pending, group, { maybeStale: true });
    }
    const timeoutMs = config.settings.requestTimeoutMs;
    const mayHaveHappened = isWrite(request) && (isUnknown || pending.isLocal || pending.open.length > 0);
    if (pending.queuedFor !== undefined && !mayHaveHappened) {
      return this.#end(pending, fail(failures.linkFull(selfId, pending.queuedFor)));
    }
    const missing = pending.isLocal ? "did not complete it" : "did not answer";
    const why = isUnknown ? "lost leadership" : `${missing} within ${timeoutMs} ms`;
    const handler = pending.isLocal ? selfId : pending.open.at(-1)?.to ?? selfId;
    const failure = mayHaveHappened || pending.isLocal
      ? failures.strongTimeout(handler, request, why)
      : failures.noLeader(keyspace, {
        // The list uses `isAlive`. Why: a replica that is still recovering eventual keyspaces may be a voter.
        live: keyspace.replicasOfCell(0).filter((id) => id === selfId || peers.isAlive(id)),
        lost: group?.lostVoters,
        outsider: group?.isUnfounded ? selfId : undefined,
        reasons: keyspace.replicasOfCell(0).map(this.#core.reasonOf),
        timeoutMs,
      });
    mark("strong requests: a request timed out");
    const lacksLeader = failure.code === "no_leader";
    this.#end(pending, fail(lacksLeader ? failures.unlessStarting(this.#core, failure) : failure));
  }

  /** Ends a request with another replica's answer. That replica's steps are usually added to the trace. */
  #endForwarded(pending: Pending, result: Result<Reply, Failure>): void {
    const { trace } = pending.asked;
    if (trace === undefined || pending.sent === undefined) return this.#end(pending, result);
    this.#forget(pending);
    trace.onForwarded(result, pending.sent.atMs);
  }

  #end(pending: Pending, result: Result<Reply, Failure>): void {
    const { id } = pending.asked;
    if (!this.#forget(pending)) return;
    if (result.ok) this.#core.queue.reply(id, result.value);
    else this.#core.queue.refuse(id, result.failure);
  }

  /** Removes a pending request. Returns false if the request had already ended. */
  #forget(pending: Pending): boolean {
    const { asked: { id, keyspace, request }, named, stopWaiting } = pending;
    this.#searches.get(keyspace.name)?.waiting.delete(pending);
    if (!this.#pending.delete(id)) return false;
    stopWaiting?.();
    this.#bytes -= valueChars(request);
    named?.window.end(named.sequence);
    return true;
  }
}

function dropCopy(pending: Pending, round: number): void {
  if (pending.copies.length > 0) pending.copies = pending.copies.filter(({ sent }) => sent.round !== round);
}

/** Whether the current attempt went to a replica that was picked without a hint, and that is not `leader`. */
function hasGuessedWrong({ isLocal, sent, hint }: Pending, leader: ReplicaId): boolean {
  return !isLocal && hint === undefined && sent !== undefined && sent.leader === undefined &&
    sent.to !== leader;
}
