/** Tests of `src/transport/codec/ndjson.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { encodeText } from "../../../src/base/bytes.ts";
import { type Line, LineSplitter } from "../../../src/transport/codec/ndjson.ts";
import { cpuMs } from "../../harness/cpu_time.ts";

/** Feeds `bytes` to a splitter in pieces that end at the offsets in `cuts`, and then ends the stream. */
function split(
  bytes: Uint8Array,
  cuts: readonly number[],
  lineBytesMax = 1000,
): { lines: Line[]; isTooLong: boolean } {
  const splitter = new LineSplitter(lineBytesMax);
  const lines: Line[] = [];
  let isTooLong = false;
  let begin = 0;
  for (const end of [...cuts.map((cut) => cut % (bytes.length + 1)).sort((a, b) => a - b), bytes.length]) {
    const fed = splitter.feed(bytes.subarray(begin, end));
    lines.push(...fed.lines);
    isTooLong = fed.isTooLong;
    begin = end;
  }
  lines.push(...splitter.end());
  return { lines, isTooLong };
}

Deno.test("Splitter returns the same lines however the bytes are split", () => {
  const pieces = fc.array(
    fc.oneof(
      fc.constantFrom("\n", "\r\n", "\n\n", "é", "😀", "{}", "x".repeat(20)).map(encodeText),
      fc.uint8Array({ maxLength: 4 }),
    ),
    { maxLength: 30 },
  );
  fc.assert(
    fc.property(
      pieces,
      fc.array(fc.nat(), { maxLength: 12 }),
      fc.integer({ min: 4, max: 60 }),
      (parts, cuts, max) => {
        const bytes = new Uint8Array(parts.flatMap((part) => [...part]));
        assertEquals(split(bytes, cuts, max), split(bytes, [], max));
        const everywhere = Array.from(bytes, (_, index) => index);
        assertEquals(split(bytes, everywhere, max), split(bytes, [], max));
      },
    ),
    { numRuns: 300 },
  );
});

Deno.test("Splitter accepts both kinds of line ends and skips empty lines", () => {
  assertEquals(split(encodeText("a\r\n\n\r\nb\n"), []), { lines: ["a", "b"], isTooLong: false });
});

Deno.test("Splitter accepts a last line without a newline", () => {
  assertEquals(split(encodeText("a\nb"), []), { lines: ["a", "b"], isTooLong: false });
});

Deno.test("Splitter returns null for a line that is not UTF-8, and keeps the lines around it", () => {
  const bytes = new Uint8Array([0x61, 10, 0xff, 0xfe, 10, 0x62, 10]);
  const expected = { lines: ["a", null, "b"], isTooLong: false };
  assertEquals(split(bytes, []), expected, "in one piece");
  assertEquals(split(bytes, [3]), expected, "cut between the two invalid bytes");
});

Deno.test("Splitter stops at a line over the limit and returns the lines before it", () => {
  const lineBytesMax = 4;
  const cases = [
    // The line after the long one is dropped too, although it is short.
    {
      name: "a complete line of five bytes",
      text: "abc\nabcde\nx\n",
      cuts: [],
      lines: ["abc"],
      isTooLong: true,
    },
    // The splitter must not wait for the newline, or a sender could fill the memory.
    { name: "five bytes without a newline", text: "abc\nabcde", cuts: [6], lines: ["abc"], isTooLong: true },
    // The newline does not count, and each line is counted from 0.
    {
      name: "two lines at the limit",
      text: "abcd\nabcd\n",
      cuts: [2],
      lines: ["abcd", "abcd"],
      isTooLong: false,
    },
  ];
  for (const { name, text, cuts, ...expected } of cases) {
    assertEquals(split(encodeText(text), cuts, lineBytesMax), expected, name);
  }
});

Deno.test("Splitter scans each byte of a long line once, even in small pieces", () => {
  const splitter = new LineSplitter(200_000_000);
  const piece = new Uint8Array(16 * 1024).fill(0x78);
  const startedMs = cpuMs();
  for (let i = 0; i < 6400; i++) splitter.feed(piece);
  // Scanning the incomplete line again for each piece would be 3 × 10^11 bytes: minutes, not seconds.
  assert(cpuMs() - startedMs < 5000);
  assertEquals(splitter.feed(encodeText("\n")).lines[0]!.length, 6400 * 16 * 1024);
});
