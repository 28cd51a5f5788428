/**
 * Linearizable reads. Before serving a read, a leader confirms its leadership: a majority must answer a
 * message that was sent after the read arrived (Raft thesis, 6.4: ReadIndex).
 *
 * **Pitfall.** A round that was sent before the read arrived does not confirm the read: another leader may
 * have committed entries in between (HAZARD H18). So reads are collected, and the next round confirms them
 * all.
 * @module
 */

/** The maximum number of rounds in flight. At this limit, new reads wait and share the next round. */
const ROUNDS_MAX = 4;

/** Identifies a waiting read. The caller chooses the number. */
export type ReadTicket = number;

/** The waiting reads of one leader. */
export class ReadRounds {
  /** The latest round. Invariant: never decreases, even across terms. */
  #latest = 0;
  #collected: ReadTicket[] = [];
  #isWanted = false;
  /** The rounds in flight. Invariant: in ascending order. */
  readonly #begun: { readonly round: number; readonly tickets: readonly ReadTicket[] }[] = [];

  /** The latest round. Every append carries it. */
  get latest(): number {
    return this.#latest;
  }

  /** Whether a round waits for answers. */
  get isWaiting(): boolean {
    return this.#begun.length > 0;
  }

  /** The oldest round that waits for answers. */
  get oldest(): number | undefined {
    return this.#begun[0]?.round;
  }

  add(ticket: ReadTicket): void {
    this.#collected.push(ticket);
  }

  /**
   * Requests a round even if no read waits, so that the answers renew the leader's lease. Requests none while a round
   * is in flight.
   */
  want(): void {
    this.#isWanted = !this.isWaiting;
  }

  /** Starts a round for the collected reads. False if there are none, or if too many rounds are in flight. */
  begin(): boolean {
    if ((this.#collected.length === 0 && !this.#isWanted) || this.#begun.length >= ROUNDS_MAX) return false;
    this.#isWanted = false;
    this.#latest++;
    this.#begun.push({ round: this.#latest, tickets: this.#collected });
    this.#collected = [];
    return true;
  }

  /** A majority has answered this round or a later one. Returns the reads that may be served. */
  onAnswered(round: number): readonly ReadTicket[] {
    if (this.#begun.length === 0 || this.#begun[0]!.round > round) return [];
    const tickets: ReadTicket[] = [];
    while (this.#begun.length > 0 && this.#begun[0]!.round <= round) {
      tickets.push(...this.#begun.shift()!.tickets);
    }
    return tickets;
  }

  /** Drops all waiting reads when the leadership ends, and returns them. */
  abandon(): readonly ReadTicket[] {
    const tickets = [...this.#begun.flatMap((each) => each.tickets), ...this.#collected];
    this.#begun.length = 0;
    this.#isWanted = false;
    this.#collected = [];
    return tickets;
  }
}
