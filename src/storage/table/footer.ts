/**
 * The footer of a table: the number of entries, the range of keys, and the positions of index and filter. The
 * last eight bytes of the file contain the length of the footer.
 *
 * Disk format: only append new fields.
 * @module
 */
import { bytesOf, type ByteString, byteString } from "../../base/bytes.ts";
import { getUint64, putUint64 } from "../log/frame.ts";
import { BLOCK_HEADER_BYTES, type BlockHandle, sealBlock } from "./block.ts";

/** Size of the tail of a table file, which stores the footer length twice so that damage can be detected. */
export const TAIL_BYTES = 8;

/** The fields of a footer. */
export interface Footer {
  /** Number of entries, including those for removed keys. */
  readonly entryCount: number;
  readonly deletedCount: number;
  /**
   * The sequence number of the last WAL frame that the table includes, or 0 if the table replaces a damaged
   * table.
   */
  readonly sequence: number;
  /** The number of bytes that the largest entry would take in a frame. */
  readonly entryBytesMax: number;
  /** Bytes of all keys and values. */
  readonly dataBytes: number;
  readonly first: ByteString;
  readonly last: ByteString;
  readonly index: BlockHandle;
  readonly filter: BlockHandle;
  /**
   * The CRC-32 of the checksums of all other blocks, or 0 in a table of an earlier release. It makes the footer's own
   * checksum differ between tables that differ only in their values.
   */
  readonly blocksChecksum: number;
}

const FIXED_BYTES = 72;

/** Encodes a footer, followed by two copies of its length. */
export function encodeFooter(table: number, footer: Footer): Uint8Array {
  const { first, last, index, filter } = footer;
  const length = BLOCK_HEADER_BYTES + FIXED_BYTES + first.length + last.length;
  const bytes = new Uint8Array(length + TAIL_BYTES);
  const view = new DataView(bytes.buffer);
  let at = BLOCK_HEADER_BYTES;
  const numbers = [
    footer.entryCount,
    footer.deletedCount,
    footer.sequence,
    footer.dataBytes,
    index.offset,
    filter.offset,
  ];
  for (const number of numbers) {
    putUint64(view, at, number);
    at += 8;
  }
  for (const number of [index.length, filter.length, footer.entryBytesMax, first.length, last.length]) {
    view.setUint32(at, number);
    at += 4;
  }
  view.setUint32(at, footer.blocksChecksum);
  at += 4;
  bytes.set(bytesOf(first), at);
  bytes.set(bytesOf(last), at + first.length);
  sealBlock(bytes.subarray(0, length), table, 1);
  view.setUint32(length, length);
  view.setUint32(length + 4, length);
  return bytes;
}

/** The length of the footer, from the last bytes of the file; undefined if these bytes are damaged. */
export function footerLength(tail: Uint8Array): number | undefined {
  if (tail.length !== TAIL_BYTES) return undefined;
  const view = new DataView(tail.buffer, tail.byteOffset, TAIL_BYTES);
  const length = view.getUint32(0);
  return length === view.getUint32(4) && length >= BLOCK_HEADER_BYTES + FIXED_BYTES ? length : undefined;
}

/** Decodes a footer. Requires: `checkBlock` has accepted the bytes. */
export function decodeFooter(bytes: Uint8Array): Footer {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const [entryCount, deletedCount, sequence, dataBytes, indexOffset, filterOffset] = [0, 1, 2, 3, 4, 5].map((
    i,
  ) => getUint64(view, BLOCK_HEADER_BYTES + 8 * i));
  const at = BLOCK_HEADER_BYTES + 48;
  const keys = BLOCK_HEADER_BYTES + FIXED_BYTES;
  const middle = keys + view.getUint32(at + 12);
  return {
    entryCount: entryCount!,
    deletedCount: deletedCount!,
    sequence: sequence!,
    dataBytes: dataBytes!,
    entryBytesMax: view.getUint32(at + 8),
    first: byteString(bytes.subarray(keys, middle)),
    last: byteString(bytes.subarray(middle, middle + view.getUint32(at + 16))),
    index: { offset: indexOffset!, length: view.getUint32(at) },
    filter: { offset: filterOffset!, length: view.getUint32(at + 4) },
    blocksChecksum: view.getUint32(at + 20),
  };
}
