/**
 * Generates mostly invalid input: valid lines with random mutations, and text that is difficult to parse.
 * @module
 */
import type { Random } from "../../src/base/random.ts";
import { between, oneOf, type Pattern, repeat, text } from "./pattern.ts";

/** Unusual names, and names with a special meaning in JavaScript or in the protocol. */
const NAMES = [
  ..."__proto__ constructor prototype toString hasOwnProperty valueOf length then toJSON".split(" "),
  ..."id op key keyspace value level keys after limit trace type round versions stamp hello".split(" "),
  ...["", " ", "é", "\ud800", "a".repeat(300)],
];
const NUMBERS = [0, -0, -1, 0.5, 255, 256, 1e21, 1e308, 5e-324, 2 ** 31, 2 ** 32, 2 ** 53 - 1, 2 ** 53];
const SCALARS = [
  ...[null, true, false, ...NUMBERS, ...NAMES, "\0", "x\udfff", "\u202e", "😀", "x".repeat(2000)],
  ..."true 7 ONE put main items polite ../../etc/passwd '; %s%n".split(" "),
];

/** The JSON of `value`, usually with one or two random changes. */
export function mutateJson(random: Random, value: unknown): string {
  let count = 0;
  JSON.stringify(value, (_, item) => (count++, item));
  const changed = [random.below(count), random.below(2 * count)];
  let index = 0;
  return JSON.stringify(value, (_, item) => changed.includes(index++) ? change(random, item) : item) ?? "";
}

function change(random: Random, value: unknown): unknown {
  const name = random.pick(NAMES);
  // The property name is computed. Why: `__proto__` then becomes an ordinary field and is sent.
  if (value?.constructor === Object && random.chance(800)) return { ...value, [name]: random.pick(SCALARS) };
  const nulls = Array(random.pick([0, 2, 257, 1025])).fill(null);
  const scalars = Array.from({ length: 4 }, () => random.pick(SCALARS));
  return random.pick([undefined, [value], { [name]: value }, nulls, JSON.stringify(value), ...scalars]);
}

/** The bytes of the text, usually with some parts changed, inserted, duplicated or removed. */
export function mutateBytes(random: Random, line: string): Uint8Array {
  let bytes = new TextEncoder().encode(line);
  for (let count = random.between(1, 4); count > 0; count--) {
    const begin = random.below(bytes.length + 1);
    const end = begin + random.between(0, 16);
    const piece = bytes.subarray(begin, end);
    const put = random.pick([
      [],
      [...piece, ...piece],
      piece.map((byte) => byte ^ (1 << random.below(8))),
      drawBytes(random, 16),
      [random.pick([0, 10, 13, 34, 92, 0xc0, 0xff])],
    ]);
    const after = random.chance(150) ? [] : bytes.subarray(end);
    bytes = Uint8Array.from([...bytes.subarray(0, begin), ...put, ...after]);
  }
  return bytes;
}

/** Between 1 and `max` random bytes. */
export function drawBytes(random: Random, max: number): Uint8Array {
  return Uint8Array.from({ length: random.between(1, max) }, () => random.below(256));
}

/** Nested brackets. The greatest depth would overflow the stack of a recursive parser. */
export const nested = (open: string, inner: string, close: string): Pattern => (random) => {
  const depth = random.pick([10, 1000, 100_000]);
  return open.repeat(depth) + inner + close.repeat(depth);
};

/** Lines that are difficult for a parser. Most of them are invalid. */
export const HOSTILE_TEXT = oneOf(
  nested("[", "", ""),
  nested("[", "", "]"),
  nested('{"a":', "1", "}"),
  text('{"id":1,"op":"put","key":7,"value":', nested("[", "", "]"), "}"),
  text('{"id":9', repeat("9", 5000), ',"op":"get","key":1e', between(1, 999), "}"),
  text('{"id":1,"id":2,"op":"get","op":"status","key":1,"key":', between(0, 299), "}"),
  text('"', repeat("\\ud800", 2000), '"'),
  text("[", repeat('{"id":1,"op":"status"},', 1100), '{"id":2,"op":"status"}]'),
  oneOf("GET / HTTP/1.1\r\nHost: x\r\n", "\x16\x03\x01\x02\0\x01", "SSH-2.0-x", "*1\r\n$4\r\nPING"),
);
