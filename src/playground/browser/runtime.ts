/** What the simulator needs of the modules of Node, for a browser. @module */
export const { TextDecoder, TextEncoder, performance } = globalThis;
const encoder = new TextEncoder();

export const Buffer = {
  byteLength: (text: string): number => encoder.encode(text).length,
  prototype: {
    latin1Slice(this: Uint8Array): string {
      let text = "";
      for (let at = 0; at < this.length; at++) text += String.fromCharCode(this[at]!);
      return text;
    },
  },
};

/** The client library imports these for its real clock, which a simulated application does not use. */
export const randomUUID = (): string => crypto.randomUUID();
export const hostname = (): string => "";

const REMAINDERS = Int32Array.from({ length: 256 }, (_, rest) => {
  for (let bit = 0; bit < 8; bit++) rest = rest >>> 1 ^ (rest & 1) * 0xedb88320;
  return rest;
});

export function crc32(input: Uint8Array | string, seed: number): number {
  const bytes = typeof input === "string" ? encoder.encode(input) : input;
  let sum = ~seed;
  for (let at = 0; at < bytes.length; at++) sum = sum >>> 8 ^ REMAINDERS[(sum ^ bytes[at]!) & 0xff]!;
  return ~sum >>> 0;
}

// In a browser a message is a task, which runs after all promises have settled.
const { port1, port2 } = new MessageChannel();
const due: (() => void)[] = [];
port1.onmessage = () => due.shift()!();

/** Stands for both `node:timers` and `node:process`. */
export default {
  ...{ setTimeout, clearTimeout, setInterval, clearInterval },
  setImmediate: (run: () => void): void => port2.postMessage(due.push(run)),
  nextTick: queueMicrotask,
  emitWarning: reportError,
};
