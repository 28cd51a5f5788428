/** The identities of a client's writes to one strong keyspace. @module */
import type { Once } from "./request.ts";

/** Numbers the writes of one client. */
export class OnceWindow {
  /** The name under which the client is registered. */
  readonly client: string;
  /**
   * Only replicas set these two fields: whether the keyspace knows this client, and whether it is being
   * registered.
   */
  isRegistered = false;
  isRegistering = false;
  /**
   * Whether a write is open, indexed by its number modulo the array's length. A `Set` is not used. Why: V8
   * would keep the set's old tables in memory.
   */
  readonly #open: boolean[];
  /** The number of the oldest open write; `#next` if there is none. */
  #first = 0;
  #next = 0;

  constructor(client: string, countMax: number) {
    this.client = client;
    this.#open = Array.from({ length: countMax }, () => false);
  }

  /** Whether new writes must wait until the oldest open write has ended. */
  get isFull(): boolean {
    return this.#next - this.#first === this.#open.length;
  }

  /** Begins a write and returns its number; undefined if `isFull`. */
  begin(): number | undefined {
    if (this.isFull) return undefined;
    this.#open[this.#next % this.#open.length] = true;
    return this.#next++;
  }

  /** Ends a write that was answered or given up. */
  end(sequence: number): void {
    if (sequence < this.#first) return;
    const { length } = this.#open;
    this.#open[sequence % length] = false;
    while (this.#first < this.#next && !this.#open[this.#first % length]) this.#first++;
  }

  /** The identity that a write carries. */
  once(sequence: number): Once {
    return { client: this.client, sequence, acked_below: this.#first };
  }
}
