/**
 * The beat, which is one message that replaces the Raft heartbeats of all idle groups between two replicas, and its
 * answer. See `replica/strong/beats.ts`.
 * @module
 */
import { count, oneOf, record, text, type TypeOf, where } from "../protocol/shape.ts";

/**
 * A set of slots, which are the small numbers that a leader's replica gives to its groups. The set is a bitmap in
 * hexadecimal digits, and slot 0 is the lowest bit of the first digit.
 */
const SLOTS = where(text(), (digits) => /^[0-9a-f]{0,4096}$/.test(digits));

/** The sender still leads the groups in `slots`, and has no news about them. */
export type Beat = TypeOf<typeof BEAT>;
export const BEAT = record({
  type: oneOf(["beat"]),
  slots: SLOTS,
});

/**
 * The answer to a `beat`, a leader's joint heartbeat for its idle Raft groups. The sender still follows this leader in
 * the groups in `slots`, and needs an ordinary heartbeat for the groups in `refused`.
 */
export type BeatAck = TypeOf<typeof BEAT_ACK>;
export const BEAT_ACK = record({
  type: oneOf(["beat_ack"]),
  slots: SLOTS,
  refused: SLOTS,
  /** How many more bytes of puts the sender's disk can take; absent while the disk has plenty of space. */
  "room?": count(),
});

export function encodeSlots(slots: readonly number[]): string {
  const digits: number[] = [];
  for (const slot of slots) {
    while (digits.length <= slot >> 2) digits.push(0);
    digits[slot >> 2]! |= 1 << (slot & 3);
  }
  return digits.map((digit) => digit.toString(16)).join("");
}

export function decodeSlots(digits: string): number[] {
  const slots: number[] = [];
  for (let at = 0; at < digits.length; at++) {
    const digit = parseInt(digits[at]!, 16);
    for (let bit = 0; bit < 4; bit++) if (digit & (1 << bit)) slots.push(4 * at + bit);
  }
  return slots;
}
