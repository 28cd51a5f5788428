/**
 * A non-cryptographic 64-bit hash, used for example to partition text keys: 64-bit FNV-1a, followed by the
 * finaliser of MurmurHash3 (`fmix64`), which distributes short and similar keys evenly. The hash is part of
 * the disk format and must never change.
 * @module
 */
import type { ByteString } from "./bytes.ts";

/** A 64-bit value, split into two unsigned 32-bit halves. */
export interface Hash64 {
  readonly high: number;
  readonly low: number;
}

/** FNV's offset basis, 0xcbf29ce484222325. */
const BASIS: Hash64 = { high: 0xcbf29ce4, low: 0x84222325 };
/** The lower part of FNV's prime, which is 2^40 + 0x1b3. */
const PRIME_LOW = 0x1b3;

/** Computes the 64-bit FNV-1a hash of the bytes. */
export function fnv1a64(bytes: ByteString): Hash64 {
  let { high, low } = BASIS;
  for (let i = 0; i < bytes.length; i++) {
    low = (low ^ bytes.charCodeAt(i)) >>> 0;
    // Compute the carry of `low * PRIME_LOW` into the upper half, which is below 2^9. `low` is split into two
    // 16-bit parts, so that each product stays below 2^32.
    const carry = (low >>> 16) * PRIME_LOW + ((low & 0xffff) * PRIME_LOW >>> 16) >>> 16;
    high = Math.imul(high, PRIME_LOW) + carry + (low << 8) >>> 0;
    low = Math.imul(low, PRIME_LOW) >>> 0;
  }
  return { high, low };
}

/**
 * MurmurHash3's `fmix64`: each input bit changes about half of the output bits. The function is bijective.
 */
export function mix64({ high, low }: Hash64): Hash64 {
  // `x ^= x >>> 33` changes only the lower half, which is XORed with the upper half, shifted right by 1.
  low = (low ^ high >>> 1) >>> 0;
  ({ high, low } = multiply(high, low, 0xff51afd7, 0xed558ccd));
  low = (low ^ high >>> 1) >>> 0;
  ({ high, low } = multiply(high, low, 0xc4ceb9fe, 0x1a85ec53));
  return { high, low: (low ^ high >>> 1) >>> 0 };
}

/** The hash of the bytes. */
export function hash64(bytes: ByteString): Hash64 {
  return mix64(fnv1a64(bytes));
}

/** Formats the hash as 16 hex digits. The strings sort in the same order as the hash values. */
export function hexOf({ high, low }: Hash64): string {
  return high.toString(16).padStart(8, "0") + low.toString(16).padStart(8, "0");
}

/** The lower 64 bits of (a·2^32 + b) · (c·2^32 + d). Why: BigInt would be much slower. */
function multiply(a: number, b: number, c: number, d: number): Hash64 {
  const b1 = b >>> 16;
  const b0 = b & 0xffff;
  const d1 = d >>> 16;
  const d0 = d & 0xffff;
  // Long multiplication of `b` and `d` in 16-bit parts: `upper` is the upper half of their product. Each of the
  // three sums stays below 2^32, so `>>>` loses no bits.
  const middle = b1 * d0 + (b0 * d0 >>> 16);
  const other = b0 * d1 + (middle & 0xffff);
  const upper = b1 * d1 + (middle >>> 16) + (other >>> 16);
  return {
    high: (Math.imul(a, d) + Math.imul(b, c) + upper) >>> 0,
    low: Math.imul(b, d) >>> 0,
  };
}
