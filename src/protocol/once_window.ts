/**
 * Assigns sequence numbers to a client's writes to one strong keyspace, so that retries apply only once.
 * @module
 */
import type { Once } from "./request.ts";

/** Numbers the writes of one client. */
export class OnceWindow {
  /** The name under which the client is registered. */
  readonly client: string;
  /**
   * Whether the client is registered in the keyspace, and whether registration is in progress. These two fields are set
   * only by a replica, which registers as a client to number the writes that it forwards.
   */
  isRegistered = false;
  isRegistering = false;
  /**
   * Whether each write is in flight, indexed by sequence number modulo the array length. A `Set` is not used.
   * Why: V8 would keep the set's old hash tables in memory.
   */
  readonly #open: Uint8Array;
  /** The sequence number of the oldest write in flight; `#next` if there is none. */
  #first = 0;
  #next = 0;

  constructor(client: string, countMax: number) {
    this.client = client;
    this.#open = new Uint8Array(countMax);
  }

  /** Whether new writes must wait until the oldest write in flight has ended. */
  get isFull(): boolean {
    return this.#next - this.#first === this.#open.length;
  }

  /** All writes with lower numbers have ended. */
  get ackedBelow(): number {
    return this.#first;
  }

  /** Begins a write and returns its number; undefined if `isFull`. */
  begin(): number | undefined {
    if (this.isFull) return undefined;
    this.#open[this.#next % this.#open.length] = 1;
    return this.#next++;
  }

  /** Ends a write that was answered or abandoned. */
  end(sequence: number): void {
    if (sequence < this.#first) return;
    const { length } = this.#open;
    this.#open[sequence % length] = 0;
    while (this.#first < this.#next && !this.#open[this.#first % length]) this.#first++;
  }

  /** The `once` field to send with a write. */
  once(sequence: number): Once {
    return { client: this.client, sequence, acked_below: this.#first };
  }
}
