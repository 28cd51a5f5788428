/**
 * The failure detector: decides which peers are alive, and which peers need a heartbeat now.
 *
 * A peer is alive while its link is up and bytes have arrived from it recently. In clusters of up to four
 * members, each idle link therefore carries regular heartbeats. In larger clusters an idle link is mostly
 * silent. A peer then also counts as alive while gossip (`gossip.ts`) reports it as alive, unless the peer
 * stays silent while this replica awaits an answer.
 * @module
 */
import { Gossip, roundMs } from "./gossip.ts";
import type { Lives } from "./messages.ts";
import type { ReplicaId } from "./replica_id.ts";

/** With at most this many peers, heartbeats go to all of them, and gossip is not needed. */
const DIRECT_PEERS_MAX = 3;

/**
 * Multiplies the heartbeat interval when few heartbeats are needed. In small clusters, the longer interval
 * applies to busy links, and is enough to keep clock offsets current. In large clusters, the longer interval
 * applies while only other members can reach the peer, or while this replica has an update for the peer.
 */
const RARE_FACTOR = 4;

/**
 * In large clusters, the pause between heartbeats to a silent peer is the failure timeout divided by this
 * number, so that a few lost messages do not matter.
 */
const TRIES = 10;

/**
 * In large clusters, a peer is probed with extra heartbeats after this fraction of the failure timeout has
 * passed without a sign of life.
 */
const SUSPICION_SHARE = 0.7;

/** The longest time for which a live member normally sends nothing to a peer. */
export function quietMsMax(peerCount: number, intervalMs: number): number {
  // The gap can last two gossip rounds. Why: a peer may come first in one round and last in the next.
  return peerCount > DIRECT_PEERS_MAX ? 2 * roundMs(peerCount, intervalMs) : intervalMs;
}

interface Peer {
  isLinked: boolean;
  heardMs: number | undefined;
  /** The time of the last heartbeat to the peer. */
  sentMs: number;
  /** Whether the peer takes part in gossip. If not, its idle link carries regular heartbeats. */
  isGossiping: boolean;
  /** The time since which the peer has been silent while an answer is pending; otherwise undefined. */
  owesSinceMs: number | undefined;
}

interface DetectorOptions {
  readonly selfId: ReplicaId;
  readonly peerIds: readonly ReplicaId[];
  /** These two may change at run time. */
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** Returns a random integer from 0 to 2^32 − 1. */
  readonly draw: () => number;
}

/** Tracks the liveness of the peers. Times are monotonic milliseconds, except `wallMs`. */
export class FailureDetector {
  readonly #peers = new Map<string, Peer>();
  readonly #settings: DetectorOptions;
  /** Undefined in a small cluster. */
  #gossip: Gossip | undefined;

  constructor(options: DetectorOptions) {
    this.#settings = options;
    this.setPeers(options.peerIds);
  }

  /** Changes the peers. Those that stay keep their state. */
  setPeers(peerIds: readonly ReplicaId[]): void {
    const before = new Map(this.#peers);
    const isLarge = peerIds.length > DIRECT_PEERS_MAX;
    this.#peers.clear();
    for (const id of peerIds) {
      const peer = before.get(id) ??
        {
          isLinked: false,
          heardMs: undefined,
          sentMs: -Infinity,
          isGossiping: false,
          owesSinceMs: undefined,
        };
      this.#peers.set(id, peer);
      // Without gossip, only direct messages show that a peer is alive, so its silence counts from now.
      if (!isLarge && peer.isGossiping) {
        peer.heardMs = Math.max(peer.heardMs!, this.#gossip!.madeMs(id));
        peer.isGossiping = false;
      }
    }
    const settings = this.#settings;
    this.#gossip = isLarge ? new Gossip({ ...settings, peerIds }, this.#gossip) : undefined;
  }

  /** Whether the cluster is so large that idle links are mostly silent. */
  get isLarge(): boolean {
    return this.#gossip !== undefined;
  }

  /** Called when the link to the peer was established or lost. */
  onLink(id: string, { isUp }: { isUp: boolean }, nowMs: number): void {
    const peer = this.#peers.get(id);
    if (!peer) return;
    peer.isLinked = isUp;
    if (isUp) this.onHeard(id, nowMs);
  }

  /** Called when bytes arrived from the peer, on any connection. */
  onHeard(id: string, nowMs: number): void {
    const peer = this.#peers.get(id);
    if (!peer) return;
    peer.heardMs = nowMs;
    peer.owesSinceMs = undefined;
  }

  /** Merges the gossip in a heartbeat. Replicas of older versions send none. */
  onHeartbeat(id: string, lives: Lives | undefined, nowMs: number): void {
    this.onHeard(id, nowMs);
    const peer = this.#peers.get(id);
    if (!peer || !this.#gossip) return;
    peer.isGossiping = lives !== undefined;
    if (lives) this.#gossip.hear(lives, nowMs);
  }

  /** Called when a heartbeat was sent to the peer. The peer is now expected to answer. */
  onSent(id: string, nowMs: number): void {
    const peer = this.#peers.get(id);
    if (peer) peer.sentMs = nowMs;
    this.onOwing(id, nowMs);
  }

  /** Called while a request to the peer is unanswered. */
  onOwing(id: string, nowMs: number): void {
    const peer = this.#peers.get(id);
    if (peer) peer.owesSinceMs ??= nowMs;
  }

  /** The gossip for a heartbeat; undefined in a small cluster. */
  lives(nowMs: number, wallMs: number): Lives | undefined {
    return this.#gossip?.tell(nowMs, wallMs);
  }

  /**
   * The peers that need a heartbeat now. `isUninformed` returns whether this replica has an update that the
   * peer should receive soon.
   */
  due(nowMs: number, isUninformed: (id: string) => boolean): Set<string> {
    const due = new Set(this.#gossip?.partners(nowMs, (id) => this.#isPartner(id)));
    for (const [id, peer] of this.#peers) {
      if (peer.isLinked && nowMs - peer.sentMs >= this.#pauseMs(id, peer, nowMs, isUninformed)) due.add(id);
    }
    return due;
  }

  /** Whether the peer is likely to answer a request. */
  isAlive(id: string, nowMs: number): boolean {
    const peer = this.#peers.get(id);
    if (peer === undefined || !peer.isLinked || peer.heardMs === undefined) return false;
    if (nowMs - peer.heardMs < this.#settings.timeoutMs) return true;
    return peer.isGossiping && silenceOf(peer, nowMs) < this.#settings.timeoutMs &&
      this.#gossip!.ageMs(id, nowMs) < this.#settings.timeoutMs;
  }

  /**
   * Milliseconds for which a message from the peer has been expected but not received; `Infinity` if the peer
   * has never sent anything.
   */
  silentMs(id: string, nowMs: number): number {
    const peer = this.#peers.get(id);
    return peer === undefined ? Infinity : silenceOf(peer, nowMs);
  }

  /** Milliseconds since the last bytes arrived from the peer; undefined before the first bytes. */
  heardMsAgo(id: string, nowMs: number): number | undefined {
    const heardMs = this.#peers.get(id)?.heardMs;
    return heardMs === undefined ? undefined : nowMs - heardMs;
  }

  /** Whether the link to the peer is up. */
  isLinked(id: string): boolean {
    return this.#peers.get(id)?.isLinked ?? false;
  }

  #isPartner(id: string): boolean {
    const peer = this.#peers.get(id);
    return peer !== undefined && peer.isLinked && peer.isGossiping;
  }

  /** The interval between heartbeats to a peer, not counting the heartbeats that gossip schedules. */
  #pauseMs(id: string, peer: Peer, nowMs: number, isUninformed: (id: string) => boolean): number {
    const silentMs = silenceOf(peer, nowMs);
    const isSilent = silentMs >= this.#settings.intervalMs;
    const rareMs = RARE_FACTOR * this.#settings.intervalMs;
    if (!peer.isGossiping) return isSilent ? this.#settings.intervalMs : rareMs;
    const ageMs = Math.min(this.#gossip!.ageMs(id, nowMs), nowMs - peer.heardMs!);
    // A dead peer gets no extra heartbeats. Why: each gossip round still includes the peer, and the peer
    // sends heartbeats after coming back.
    if (ageMs >= this.#settings.timeoutMs) return Infinity;
    if (silentMs >= this.#settings.timeoutMs) return rareMs;
    if (isSilent || ageMs >= SUSPICION_SHARE * this.#settings.timeoutMs) {
      return this.#settings.timeoutMs / TRIES;
    }
    return isUninformed(id) ? rareMs : Infinity;
  }
}

/** See `silentMs`. */
function silenceOf({ heardMs, isGossiping, owesSinceMs }: Peer, nowMs: number): number {
  if (heardMs === undefined) return Infinity;
  if (!isGossiping) return nowMs - heardMs;
  return owesSinceMs === undefined ? 0 : nowMs - owesSinceMs;
}
