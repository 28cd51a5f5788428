/**
 * Detects forwarded requests that arrive twice. The network may repeat a message, and a write that is coordinated twice
 * may overwrite another client's write made in between.
 *
 * A request is identified by its sender, its request number (`round`), and its `life`: a number that the sender chooses
 * anew at each start.
 * @module
 */

/**
 * The maximum number of `life` values remembered per peer. A `life` tells the requests of one run of the sender from
 * those of its other runs. A peer chooses two values at each start, one for eventual and one for strong keyspaces, and
 * messages may arrive after their sender has restarted.
 */
const INCARNATIONS_MAX = 4;

/** The request numbers (`round`) that a peer has sent with the same `life`, a number that changes at each start. */
interface Incarnation {
  /** The request numbers received so far, in order of arrival. */
  readonly seen: Set<number>;
  /** Request numbers up to this value have been evicted and are treated as already seen. */
  below: number;
}

/** Remembers the numbers of the forwarded requests that one replica has received. */
export class ForwardWindow {
  readonly #roundsMax: number;
  /**
   * By peer, then by `life`, which identifies a run of the peer's process. The `life` that was added last comes last.
   */
  readonly #peers = new Map<string, Map<number, Incarnation>>();

  /**
   * `roundsMax` is how many request numbers are remembered for each run (`life`) of a sender. A request is ignored if
   * more than `roundsMax` later requests have arrived before it.
   */
  constructor({ roundsMax }: { readonly roundsMax: number }) {
    this.#roundsMax = roundsMax;
  }

  /**
   * Marks a request as seen, and returns whether the request is new. Returns false if the request is too old to tell. A
   * request counts as new if it is from a run of the sender (`life`) that is no longer remembered.
   */
  isFirst(peer: string, { life: number, round }: { readonly life: number; readonly round: number }): boolean {
    const incarnation = this.#incarnationOf(peer, number);
    if (round <= incarnation.below || incarnation.seen.has(round)) return false;
    incarnation.seen.add(round);
    if (incarnation.seen.size > this.#roundsMax) {
      const oldest = incarnation.seen.values().next().value!;
      incarnation.seen.delete(oldest);
      incarnation.below = Math.max(incarnation.below, oldest);
    }
    return true;
  }

  #incarnationOf(peer: string, number: number): Incarnation {
    let incarnations = this.#peers.get(peer);
    if (incarnations === undefined) {
      incarnations = new Map();
      this.#peers.set(peer, incarnations);
    }
    let incarnation = incarnations.get(number);
    if (incarnation === undefined) {
      incarnation = { seen: new Set(), below: 0 };
      incarnations.set(number, incarnation);
      if (incarnations.size > INCARNATIONS_MAX) incarnations.delete(incarnations.keys().next().value!);
    }
    return incarnation;
  }
}
