/** Browser replacements for the parts of Node's modules that the simulator uses. @module */
export const { TextDecoder, TextEncoder, performance } = globalThis;
const encoder = new TextEncoder();

export const Buffer = {
  byteLength: (text: string): number => encoder.encode(text).length,
  prototype: {
    latin1Slice(this: Uint8Array, begin: number, end: number): string {
      let text = "";
      for (let at = begin; at < end; at++) text += String.fromCharCode(this[at]!);
      return text;
    },
  },
};

/**
 * The client library imports `randomUUID`, `hostname` and `uptime` for its real clock. A simulated application does not
 * use that clock, so these stubs only satisfy the import.
 */
export const randomUUID = (): string => crypto.randomUUID();
export const hostname = (): string => "";
export const uptime = (): number => 0;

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

// Implement `setImmediate` with a `MessageChannel`. A browser delivers each message in a task of its own, which runs
// only after all pending promise callbacks.
const { port1, port2 } = new MessageChannel();
const due: (() => void)[] = [];
port1.onmessage = () => due.shift()!();

/** The default export, which replaces those of both `node:timers` and `node:process`. */
export default {
  setTimeout,
  clearTimeout,
  setInterval,
  clearInterval,
  setImmediate: (run: () => void): void => port2.postMessage(due.push(run)),
  nextTick: queueMicrotask,
  emitWarning: reportError,
};
