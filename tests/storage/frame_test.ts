/** Tests of `src/storage/log/frame.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { encodeText, utf8ByteString } from "../../src/base/bytes.ts";
import { Random } from "../../src/base/random.ts";
import { FRAME_HEADER_BYTES, FrameEncoder, FrameReader, writeBytes } from "../../src/storage/log/frame.ts";

function frame(segment: number, sequence: number, ...writes: [string, string][]): Uint8Array<ArrayBuffer> {
  const encoder = new FrameEncoder();
  encoder.begin();
  for (const [key, value] of writes) encoder.add(utf8ByteString(key), encodeText(value));
  return encoder.finish({ segment, sequence, syncedUntil: sequence - 1 }).slice();
}

function writesOf(bytes: Uint8Array, segment: number): [string, string][] {
  const reader = new FrameReader(bytes, segment);
  const found = reader.at(0);
  const writes: [string, string][] = [];
  assert(found !== undefined);
  reader.eachWrite(0, found, (key, value) => writes.push([key, new TextDecoder().decode(value)]));
  return writes;
}

Deno.test("a frame is decoded to its header and writes", () => {
  const bytes = frame(7, 2 ** 40 + 5, ["a", "1"], ["", ""], ["longer key", "x".repeat(100_000)]);
  assertEquals(new FrameReader(bytes, 7).at(0), {
    length: bytes.length,
    segment: 7,
    writeCount: 3,
    sequence: 2 ** 40 + 5,
    syncedUntil: 2 ** 40 + 4,
  });
  assertEquals(writesOf(bytes, 7), [["a", "1"], ["", ""], ["longer key", "x".repeat(100_000)]]);
});

Deno.test("a frame contains no bytes of the previous one", () => {
  const encoder = new FrameEncoder();
  encoder.begin();
  encoder.add(utf8ByteString("key"), encodeText("y".repeat(1000)));
  encoder.finish({ segment: 1, sequence: 1, syncedUntil: 0 });
  encoder.begin();
  encoder.add(utf8ByteString("k"), encodeText("v"));
  assertEquals(encoder.finish({ segment: 1, sequence: 2, syncedUntil: 1 }), frame(1, 2, ["k", "v"]));
});

Deno.test("a frame has the computed length", () => {
  const random = new Random(11);
  const encoder = new FrameEncoder();
  for (let i = 0; i < 200; i++) {
    encoder.begin();
    let bytes = FRAME_HEADER_BYTES;
    for (let j = random.below(4); j > 0; j--) {
      const key = utf8ByteString("k".repeat(random.below(20)));
      const value = new Uint8Array(random.below(60));
      bytes += writeBytes(key, value);
      encoder.add(key, value);
    }
    const built = encoder.finish({ segment: 1, sequence: 1, syncedUntil: 0 });
    assert(built.length >= bytes && built.length < bytes + 8 && built.length % 8 === 0, `${built.length}`);
  }
});

Deno.test("a frame with a flipped bit or a missing end is not valid", () => {
  const bytes = frame(3, 9, ["key", "value"], ["other", "thing"]);
  for (let bit = 0; bit < 8 * bytes.length; bit++) {
    const flipped = bytes.slice();
    flipped[bit >> 3]! ^= 1 << (bit & 7);
    assertEquals(new FrameReader(flipped, 3).at(0), undefined, `bit ${bit}`);
  }
  for (let length = 0; length < bytes.length; length++) {
    assertEquals(new FrameReader(bytes.subarray(0, length), 3).at(0), undefined, `cut at ${length}`);
  }
});

Deno.test("H4: a frame of another segment and a header of zeros are not valid frames", () => {
  const bytes = frame(3, 9, ["key", "value"]);
  assertEquals(new FrameReader(bytes, 4).at(0), undefined);
  const renumbered = bytes.slice();
  new DataView(renumbered.buffer).setUint32(8, 4);
  assertEquals(new FrameReader(renumbered, 4).at(0), undefined, "the checksum covers the number");
  assertEquals(new FrameReader(new Uint8Array(4096), 0).at(0), undefined);
  assertEquals([...new FrameReader(new Uint8Array(4096), 0).places(0)], []);
});

Deno.test("a frame is valid only with the tag of its log", () => {
  const tag = 5 * 2 ** 32 + 2 ** 32 - 1;
  const encoder = new FrameEncoder(tag);
  encoder.begin();
  const bytes = encoder.finish({ segment: 3, sequence: 9, syncedUntil: 8 }).slice();
  assertEquals(new FrameReader(bytes, 3, tag).at(0)?.sequence, 9);
  for (const other of [0, tag - 1, tag - 2 ** 32]) {
    assertEquals(new FrameReader(bytes, 3, other).at(0), undefined, `tag ${other}`);
  }
});

Deno.test("a search finds all valid frames after corrupt ones", () => {
  const frames = [1, 2, 3, 4].map((sequence) =>
    frame(5, sequence, [`k${sequence}`, "v".repeat(13 * sequence)])
  );
  const gap = new Uint8Array(24).fill(0xff);
  const bytes = new Uint8Array([...gap, ...frames[0]!, ...gap, ...frames[1]!, ...frames[2]!, ...frames[3]!]);
  bytes[24 + 2 * 24 + frames[0]!.length + 20]! ^= 1;
  const found = [...new FrameReader(bytes, 5).places(3)].map(({ frame }) => frame.sequence);
  assertEquals(found, [1, 3, 4]);
});

Deno.test("random bytes never throw and are never read as a frame", () => {
  const random = new Random(12);
  for (let i = 0; i < 300; i++) {
    const junk = Uint8Array.from({ length: random.below(300) }, () => random.below(256));
    if (junk.length > 12) junk.set([0, 0, 0, 1], 8);
    const reader = new FrameReader(junk, 1);
    assertEquals([...reader.places(0)], []);
    reader.describe(random.below(310), 1);
    reader.looksStarted(random.below(310), 1);
  }
});

Deno.test("a frame without writes is found in the last bytes of a file", () => {
  assertEquals([...new FrameReader(frame(1, 1), 1).places(0)].map(({ at }) => at), [0]);
});

Deno.test("a write with the longest key may fill its frame without padding", () => {
  const write: [string, string] = ["k".repeat(0xffff), "abc"];
  assertEquals(writesOf(frame(1, 1, write), 1), [write]);
});

Deno.test("a truncated frame looks started once its segment and sequence number are complete", () => {
  const bytes = frame(3, 9, ["key", "value"]);
  for (let length = 0; length < bytes.length; length++) {
    const reader = new FrameReader(bytes.subarray(0, length), 3);
    assertEquals([reader.looksStarted(0, 9), reader.looksStarted(0, 7)], [length >= 24, false], `${length}`);
  }
});
