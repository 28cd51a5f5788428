/**
 * Detects forwarded requests that arrive twice. The network may repeat a message, and a write that is coordinated twice
 * may overwrite another client's write made in between.
 *
 * A request is identified by its sender, its request number (`round`), and its *incarnation*: a number that the sender
 * chooses anew at each start (`ForwardMessage.life`).
 * @module
 */

/**
 * The maximum number of incarnations remembered per peer. A peer chooses two values at each start, one for eventual and
 * one for strong keyspaces, and messages may arrive after their sender has restarted.
 */
const INCARNATIONS_MAX = 4;

/** The request numbers (`round`) that a peer has sent in one incarnation. */
interface Rounds {
  /** The request numbers received so far, in order of arrival. */
  readonly seen: Set<number>;
  /** Request numbers up to this value have been evicted and are treated as already seen. */
  below: number;
}

/** Remembers the numbers of the forwarded requests that one replica has received. */
export class ForwardWindow {
  readonly #roundsMax: number;
  /** By peer, then by incarnation. The incarnation that was added last comes last. */
  readonly #peers = new Map<string, Map<number, Rounds>>();

  /**
   * `roundsMax` is how many request numbers are remembered for each incarnation of a sender. A request is ignored if
   * more than `roundsMax` later requests have arrived before it.
   */
  constructor({ roundsMax }: { readonly roundsMax: number }) {
    this.#roundsMax = roundsMax;
  }

  /**
   * Marks a request as seen, and returns whether the request is new. Returns false if the request is too old to tell. A
   * request counts as new if it is from an incarnation that is no longer remembered.
   */
  isFirst(
    peer: string,
    { incarnation, round }: { readonly incarnation: number; readonly round: number },
  ): boolean {
    const rounds = this.#roundsOf(peer, incarnation);
    if (round <= rounds.below || rounds.seen.has(round)) return false;
    rounds.seen.add(round);
    if (rounds.seen.size > this.#roundsMax) {
      const oldest = rounds.seen.values().next().value!;
      rounds.seen.delete(oldest);
      rounds.below = Math.max(rounds.below, oldest);
    }
    return true;
  }

  #roundsOf(peer: string, incarnation: number): Rounds {
    let incarnations = this.#peers.get(peer);
    if (incarnations === undefined) {
      incarnations = new Map();
      this.#peers.set(peer, incarnations);
    }
    let rounds = incarnations.get(incarnation);
    if (rounds === undefined) {
      rounds = { seen: new Set(), below: 0 };
      incarnations.set(incarnation, rounds);
      if (incarnations.size > INCARNATIONS_MAX) incarnations.delete(incarnations.keys().next().value!);
    }
    return rounds;
  }
}
