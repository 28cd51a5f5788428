/** Requests that wait for the progress of a Raft group. @module */
import { PassingMap } from "../../base/passing_map.ts";

/** A handle for cancelling a wait. The function that starts the wait sets `stopWaiting`. */
export interface Waiting {
  stopWaiting?: (() => void) | undefined;
}

/** Reads that wait for a majority, and callbacks that wait for an entry to be applied. */
export class GroupWaits {
  readonly #reads = new PassingMap<number, (isRead: boolean) => void>();
  #lastTicket = 0;
  readonly #applied = new Set<{ readonly index: number; readonly then: () => void }>();

  /** Adds a read, and returns its ticket. */
  addRead(then: (isRead: boolean) => void, waiting: Waiting): number {
    const ticket = ++this.#lastTicket;
    this.#reads.set(ticket, then);
    waiting.stopWaiting = () => void this.#reads.delete(ticket);
    return ticket;
  }

  /** Ends reads: a majority has confirmed them, or the leadership is lost. */
  endReads(tickets: readonly number[], { isRead }: { readonly isRead: boolean }): void {
    for (const ticket of tickets) {
      const then = this.#reads.get(ticket);
      this.#reads.delete(ticket);
      then?.(isRead);
    }
  }

  /** Ends all reads, because this replica is no longer the leader. */
  abandonReads(): void {
    this.endReads([...this.#reads.keys()], { isRead: false });
  }

  /** Runs `then` when the entry at `index` is applied, or at once if the entry is already applied. */
  addApplied(index: number, appliedIndex: number, then: () => void, waiting: Waiting): void {
    const wait = { index, then };
    waiting.stopWaiting = () => void this.#applied.delete(wait);
    if (index > appliedIndex) this.#applied.add(wait);
    else then();
  }

  /** Runs the callbacks that wait for entries up to `index`. */
  onApplied(index: number): void {
    if (this.#applied.size === 0) return;
    const ready = [...this.#applied].filter((each) => each.index <= index);
    for (const each of ready) this.#applied.delete(each);
    for (const { then } of ready) then();
  }
}
