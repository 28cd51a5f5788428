/** Chooses the replica to which a request is forwarded while Raft names no leader. @module */
import { retainKeys } from "../../../base/retain_keys.ts";
import type { ReplicaId } from "../../../membership/replica_id.ts";
import type { ForwardedMessage } from "../../../messages/reads_and_writes.ts";
import { type Keyspace, keyspacesOf } from "../../../placement/keyspace.ts";
import type { Core } from "../../core/core.ts";
import { isDecision } from "../answers.ts";
import { mayQueue, needsLeader, type StrongAsked } from "../asked.ts";
import type { Groups } from "../groups.ts";
import { LeaderSearch } from "./leader_search.ts";
import { LARGE_CHARS, type Pending } from "./pending.ts";
import type { Router } from "./router.ts";

/** What the choice of a target needs to know about the other forwards. */
export interface Circumstances {
  /** A number that changes with each forward. It spreads reads over the replicas that have a copy. */
  readonly turn: number;
  /** Whether other requests depend on this request, so that it must be sent without waiting for its turn. */
  readonly isAwaited: boolean;
}

/** Keeps a `LeaderSearch` for each keyspace, and picks the targets of forwards with it. */
export class Targets {
  readonly #core: Core;
  readonly #groups: Groups;
  readonly #router: Router;
  readonly #searches = new Map<string, LeaderSearch>();

  constructor(
    { core, groups, router }: { readonly core: Core; readonly groups: Groups; readonly router: Router },
  ) {
    this.#core = core;
    this.#groups = groups;
    this.#router = router;
  }

  configure(): void {
    retainKeys(this.#searches, this.#core.config.keyspaces);
  }

  searchOf({ name }: Keyspace): LeaderSearch {
    let search = this.#searches.get(name);
    if (search === undefined) {
      search = new LeaderSearch((id) => id !== this.#core.selfId && this.#core.peers.isAlive(id));
      this.#searches.set(name, search);
    }
    return search;
  }

  /** The search of a keyspace; undefined unless requests are waiting for it to find a leader. */
  awaitedSearchOf({ name }: Keyspace): LeaderSearch | undefined {
    const search = this.#searches.get(name);
    return search !== undefined && search.waiting.size > 0 ? search : undefined;
  }

  /** Takes a request out of those that wait for a leader. */
  stopWaiting(pending: Pending): void {
    this.#searches.get(pending.asked.keyspace.name)?.waiting.delete(pending);
  }

  /** Picks a replica to ask. Returns undefined if the request must wait. */
  pick(pending: Pending, { turn, isAwaited }: Circumstances): ReplicaId | undefined {
    const { asked, asked: { keyspace } } = pending;
    if (!needsLeader(asked)) return this.#pickCopy(asked, turn);
    const search = this.searchOf(keyspace);
    const leader = search.checkLeader();
    if (leader !== undefined) return leader;
    if (!mayQueue(asked)) return search.guess(this.#liveCopies(keyspace));
    search.waiting.add(pending);
    // A replica has no sign of an election if it has no copy, and has neither found a leader nor seen a
    // forward fail within the last election timeout. Such a replica sends every request to its guess at once,
    // because the guess may well be the leader.
    const recentMs = this.#core.queue.now.monotonicMs - this.#core.config.settings.electionTimeoutMs;
    const isFirstGuess = search.isQuietSince(recentMs) && !this.#groups.get(keyspace.name)?.hasState;
    if (pending.chars >= LARGE_CHARS && !isFirstGuess) {
      this.#scout(keyspace, search);
      return undefined;
    }
    const hasTimedOut = pending.state === "forwarded";
    const mayAsk = search.isFirst(pending) || hasTimedOut || isAwaited || isFirstGuess;
    return mayAsk ? search.guess(this.#liveCopies(keyspace)) : undefined;
  }

  /** Records what an answer says about the leader. */
  learn(asked: StrongAsked, from: ReplicaId, reply: ForwardedMessage["reply"]): void {
    const search = this.searchOf(asked.keyspace);
    const { monotonicMs: nowMs } = this.#core.queue.now;
    if (reply.ok) search.onAnswered(from);
    if (reply.ok && reply.value.kind === "led") search.onFound(reply.value.leader, nowMs);
    else if (!reply.ok && reply.failure.code === "no_leader") {
      search.onFailed(from, nowMs);
      const { leader = from } = reply.failure;
      if (leader !== from && search.checkLeader() === undefined) search.onFound(leader, nowMs);
    } else if (!reply.ok && !isDecision(reply.failure)) search.onUnable(from);
    else if (needsLeader(asked)) search.onFound(from, nowMs);
    // Do not remember a leader while Raft names one. Otherwise requests would keep going to that replica
    // after Raft has given up on it.
    if (this.#groups.get(asked.keyspace.name)?.leaderId !== undefined) search.forget();
  }

  /** Picks a replica for a read that needs no leader. */
  #pickCopy({ keyspace, level }: StrongAsked, turn: number): ReplicaId | undefined {
    const search = this.searchOf(keyspace);
    const known = (level === "ONE" ? undefined : search.checkLeader()) ?? search.takeLastAnswered();
    if (known !== undefined) return known;
    const others = this.#liveCopies(keyspace);
    return others[turn % Math.max(1, others.length)];
  }

  /** Starts a small read that only the leader can answer. Its answer releases the requests that wait. */
  #scout(keyspace: Keyspace, search: LeaderSearch): void {
    if (search.hasScout) return;
    search.hasScout = true;
    const request = { op: "scan", keyspace: keyspace.name, limit: 1, keys_only: true } as const;
    this.#router.startOwn(keyspace, request, () => search.hasScout = false);
  }

  /** The live peers that may have a copy of a keyspace. */
  #liveCopies(keyspace: Keyspace): ReplicaId[] {
    const { selfId, peers, config } = this.#core;
    // Use the current placement, because the keyspace may have moved since the request arrived. Include the
    // former replicas, because the group may not have followed the move yet.
    const placed = keyspacesOf(config).get(keyspace.name) ?? keyspace;
    return [...new Set([...placed.formerReplicas, ...placed.replicasOfCell(0)])]
      .filter((id) => id !== selfId && peers.isAlive(id));
  }
}
