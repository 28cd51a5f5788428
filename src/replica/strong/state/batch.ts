/** Collects writes into one atomic batch of limited size. @module */
import type { StoreWrite } from "../../../ports.ts";

/** An upper bound for the overhead of a write. */
const WRITE_SLACK_BYTES = 16;

export class Batch {
  readonly writes: StoreWrite[] = [];
  #roomBytes: number;

  constructor(bytesMax: number) {
    this.#roomBytes = bytesMax;
  }

  /**
   * Adds all of these writes, or adds none and returns false if they do not fit. An empty batch accepts any
   * size.
   */
  add(writes: readonly StoreWrite[]): boolean {
    const bytes = bytesOf(writes);
    if (this.writes.length > 0 && bytes > this.#roomBytes) return false;
    for (const write of writes) this.writes.push(write);
    this.#roomBytes -= bytes;
    return true;
  }
}

export function bytesOf(writes: readonly StoreWrite[]): number {
  let bytes = 0;
  for (const { key, value } of writes) bytes += key.length + value.length + WRITE_SLACK_BYTES;
  return bytes;
}
