/** One message in place of the Raft heartbeats of all quiet groups: see `replica/strong/beats.ts`. @module */
import { count, oneOf, record, text, type TypeOf, where } from "../protocol/shape.ts";

/** A set of slots, as a bitmap in hexadecimal digits. Slot 0 is the lowest bit of the first digit. */
const SLOTS = where(text(), (digits) => /^[0-9a-f]{0,4096}$/.test(digits));

/** The sender still leads the groups in `slots`, and has no news about them. */
export type Beat = TypeOf<typeof BEAT>;
export const BEAT = record({
  type: oneOf(["beat"]),
  slots: SLOTS,
});

/** The sender still follows in the groups in `slots`, and needs an ordinary heartbeat for those in `refused`. */
export type BeatAck = TypeOf<typeof BEAT_ACK>;
export const BEAT_ACK = record({
  type: oneOf(["beat_ack"]),
  slots: SLOTS,
  refused: SLOTS,
  /** As in `GroupMessage`. */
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
