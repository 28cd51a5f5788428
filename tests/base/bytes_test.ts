/** Tests of `src/base/bytes.ts`. @module */
import { assert, assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import {
  bytesOf,
  bytesOfBase64,
  type ByteString,
  byteString,
  compareBytes,
  decodeText,
  encodeText,
  equalBytes,
  prefixEnd,
  textOfByteString,
  utf8ByteString,
} from "../../src/base/bytes.ts";

const bytes = fc.uint8Array({ maxLength: 12 });
const wellFormed = fc.string({ unit: "binary", maxLength: 12 }).filter((text) => text.isWellFormed());

Deno.test("Byte strings compare like their bytes", () => {
  fc.assert(fc.property(bytes, bytes, (a, b) => {
    const [x, y] = [byteString(a), byteString(b)];
    assertEquals(x < y ? -1 : x > y ? 1 : 0, Math.sign(compareBytes(a, b)));
    assertEquals(x === y, equalBytes(a, b));
  }));
});

Deno.test("Byte strings sort text by its UTF-8 bytes, not by UTF-16 units", () => {
  const [later, earlier] = ["😀", "～"];
  assert(later < earlier, "UTF-16 order");
  assert(utf8ByteString(earlier) < utf8ByteString(later), "byte order");
});

Deno.test("Bytes are unchanged after conversion to a byte string and back", () => {
  fc.assert(fc.property(bytes, (a) => assertEquals(bytesOf(byteString(a)), new Uint8Array(a))));
  const long = Uint8Array.from({ length: 10_000 }, (_, index) => index % 256);
  assertEquals(bytesOf(byteString(long)), long);
});

Deno.test("Text is unchanged after encoding and decoding, including a byte order mark", () => {
  fc.assert(fc.property(wellFormed, (text) => {
    assertEquals(textOfByteString(utf8ByteString(text)), text);
    assertEquals(decodeText(encodeText(text)), text);
    assertEquals(byteString(encodeText(text)), utf8ByteString(text));
  }));
  assertEquals(decodeText(encodeText("\ufeffx")), "\ufeffx");
  // Valid text may contain the replacement character.
  assertEquals(decodeText(encodeText("\ufffd?")), "\ufffd?");
});

Deno.test("Bytes that are not UTF-8 are refused, not replaced", () => {
  assertThrows(() => decodeText(Uint8Array.of(0xc3, 0x28)), TypeError);
  assertThrows(() => textOfByteString("\xff" as ByteString), TypeError);
});

Deno.test("The end of a prefix is the first string after all that start with it", () => {
  const edge = fc.constantFrom(0, 1, 254, 255);
  const bytes = fc.array(edge, { maxLength: 5 }).map((each) => Uint8Array.from(each));
  const prefix = bytes.filter((a) => a.some((byte) => byte < 255));
  fc.assert(fc.property(prefix, bytes, bytes, (a, rest, other) => {
    const [begin, end] = [byteString(a), prefixEnd(byteString(a))];
    assertEquals(byteString(bytesOf(end)), end, "it is a byte string itself");
    const inside = begin + byteString(rest);
    assert(begin <= inside && inside < end);
    const key = byteString(other);
    assertEquals(key >= begin && key < end, key.startsWith(begin));
  }));
});

Deno.test("Base64 returns the same bytes, also with line breaks; other text is rejected", () => {
  const bytes = Uint8Array.from({ length: 257 }, (_, index) => index);
  for (const length of [0, 1, 2, 3, 257]) {
    const text = bytes.subarray(257 - length).toBase64();
    assertEquals(
      [...bytesOfBase64(`${text.slice(0, 76)}\n${text.slice(76)}\n`)!],
      [...bytes.slice(257 - length)],
    );
  }
  for (const text of ["a", "abc", "ab=c", "abc-", "a===", "caf\u00e9"]) {
    assertEquals(bytesOfBase64(text), undefined);
  }
});
