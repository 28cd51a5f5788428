/**
 * CRC-32 (IEEE 802.3), the checksum of WAL frames and files. Uses zlib, which is much faster than a
 * TypeScript implementation.
 * @module
 */
import { crc32 as zlibCrc32 } from "node:zlib";

/**
 * Returns the checksum, from 0 to 2^32 − 1, of bytes or of a string encoded as UTF-8. `seed` is the checksum
 * of the preceding bytes.
 */
export function crc32(bytes: Uint8Array | string, seed = 0): number {
  return zlibCrc32(bytes, seed);
}
