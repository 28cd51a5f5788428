/**
 * Limits the memory of the large responses that are being built or sent.
 *
 * The size of a response is known only after the read. So a read first runs like any other, and small ones never wait.
 * If its result is large and does not fit, the result is dropped, and the read waits for memory and then runs again.
 * Among many reads, an unexpectedly large result is dropped by the replica that has read it. Otherwise all those results
 * would pile up there, on the link and here, before the first one had shown its size.
 * @module
 */
import type { Request } from "../../protocol/request.ts";
import type { Ask } from "./exchange.ts";

/** A response of up to this size needs no reservation. It is passed to the socket in one write. */
const SMALL_RESPONSE_BYTES = 64 * 1024;

/** A read that starts while fewer than this many are running gets its result whatever the size. */
const UNLIMITED_READS_MAX = 4;

/**
 * The limit allows for the garbage of building a response, which is several times its size. A response that only waits
 * for its client has no such garbage, and so counts with this part of its size.
 */
const UNREAD_PART = 1 / 4;

interface Waiter {
  readonly bytes: number;
  resolve(outcome: "reserved" | "released"): void;
}

/** The reservations of all connections of a server. Each connection, an `owner`, has at most one. */
export class ResponseMemory {
  readonly #bytesMax: () => number;
  readonly #reserved = new Map<object, number>();
  /** Invariant: the sum of `#reserved`. */
  #totalBytes = 0;
  /** In the order of arrival. */
  readonly #waiting = new Map<object, Waiter>();
  #readCount = 0;

  constructor(bytesMax: () => number) {
    this.#bytesMax = bytesMax;
  }

  /** Sends a read, which may fail with `withheld_chars` if its values are large and over twice as long as expected. */
  async read(ask: Ask, request: Request, expectedChars: number): ReturnType<Ask> {
    const answer_chars_max = Math.max(SMALL_RESPONSE_BYTES, 2 * expectedChars);
    const isLimited = ++this.#readCount > UNLIMITED_READS_MAX;
    try {
      return await ask(isLimited ? { ...request, answer_chars_max } as Request : request);
    } finally {
      this.#readCount--;
    }
  }

  /** Raises a reservation to `bytes`. Returns false if that does not fit, or if others are waiting. */
  tryReserve(owner: object, bytes: number): boolean {
    if (bytes <= (this.#reserved.get(owner) ?? SMALL_RESPONSE_BYTES)) return true;
    if (this.#waiting.size > 0 || !this.#fits(owner, bytes)) return false;
    this.#record(owner, bytes);
    return true;
  }

  /** Waits until a reservation can be raised to `bytes`. The wait also ends if it is released. */
  reserve(owner: object, bytes: number): Promise<"reserved" | "released"> {
    return new Promise((resolve) => {
      this.#waiting.set(owner, { bytes, resolve });
      this.#admit();
    });
  }

  /** Sets a reservation to the size of a response that is being sent, even if that exceeds the limit. */
  set(owner: object, bytes: number): void {
    if (bytes <= SMALL_RESPONSE_BYTES && !this.#reserved.has(owner)) return;
    this.#record(owner, bytes);
    this.#admit();
  }

  /**
   * Lowers the reservation of a response whose client is slow. Otherwise a few such clients would hold up all large
   * responses, and a client that reads the heads of all its responses before any body would wait for itself.
   */
  onSlowReader(owner: object, unsentBytes: number): void {
    this.set(owner, Math.ceil(UNREAD_PART * unsentBytes));
  }

  /** Ends a reservation, and the wait for one. */
  release(owner: object): void {
    this.#waiting.get(owner)?.resolve("released");
    this.#waiting.delete(owner);
    this.#record(owner, 0);
    this.#admit();
  }

  #record(owner: object, bytes: number): void {
    this.#totalBytes -= this.#reserved.get(owner) ?? 0;
    this.#reserved.delete(owner);
    if (bytes <= SMALL_RESPONSE_BYTES) return;
    this.#totalBytes += bytes;
    this.#reserved.set(owner, bytes);
  }

  #admit(): void {
    for (const [owner, { bytes, resolve }] of this.#waiting) {
      if (!this.#fits(owner, bytes)) return;
      this.#waiting.delete(owner);
      this.#record(owner, bytes);
      resolve("reserved");
    }
  }

  #fits(owner: object, bytes: number): boolean {
    const othersBytes = this.#totalBytes - (this.#reserved.get(owner) ?? 0);
    if (othersBytes + bytes <= this.#bytesMax()) return true;
    // Exceed the limit if nobody else is going to release memory. Otherwise a response above the limit would wait
    // forever, and so would batches that have each reserved a part of what they need.
    return this.#reserved.keys().every((other) => other === owner || this.#waiting.has(other));
  }
}
