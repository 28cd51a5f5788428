/**
 * The key that was last looked up, as bytes and with its hashes. A read or a write looks its key up in the memtables,
 * the cache of values, the bloom filters and the blocks. They all use this form, so the key is hashed only once.
 *
 * Disk format: never change the hashes, because the bloom filters of stored tables were built with them.
 * @module
 */
import { assert } from "../base/assert.ts";
import type { ByteString } from "../base/bytes.ts";

/** Bytes, with a view that reads and writes four of them at a time. */
export interface Chunk {
  readonly bytes: Uint8Array;
  readonly words: DataView;
}

export function newChunk(length: number): Chunk {
  const bytes = new Uint8Array(length);
  return { bytes, words: new DataView(bytes.buffer) };
}

/** Two hashes of a key, as signed numbers of 32 bits. */
export interface KeyHash {
  readonly first: number;
  readonly second: number;
}

export interface SoughtKey extends KeyHash {
  /** Begins with the bytes of the key. */
  readonly chunk: Chunk;
}

const sought = { key: undefined as ByteString | undefined, chunk: newChunk(256), first: 0, second: 0 };

/** The bytes and the hashes of a key. The result is valid only until a call with another key. */
export function seek(key: ByteString): SoughtKey {
  if (key !== sought.key) load(key);
  return sought;
}

function load(key: ByteString): void {
  if (key.length > sought.chunk.bytes.length) sought.chunk = newChunk(2 * key.length);
  const { bytes } = sought.chunk;
  let a = 0x811c9dc5 | 0;
  let b = 0x9e3779b9 | 0;
  let allBits = 0;
  for (let i = 0; i < key.length; i++) {
    const byte = key.charCodeAt(i);
    bytes[i] = byte;
    allBits |= byte;
    a = Math.imul(a ^ byte, 0x01000193);
    b = Math.imul(b + byte, 0x85ebca6b) ^ b >>> 13;
  }
  sought.key = key;
  sought.first = mix(a);
  sought.second = mix(b ^ a) | 1;
  assert(allBits <= 0xff, "a key has a character that is not a byte");
}

/** The finaliser of MurmurHash3 for 32 bits. */
function mix(hash: number): number {
  hash = Math.imul(hash ^ hash >>> 16, 0x85ebca6b);
  hash = Math.imul(hash ^ hash >>> 13, 0xc2b2ae35);
  return hash ^ hash >>> 16;
}
