/** Reads the replicas' log files: merges their last lines, and follows newly written lines. @module */
import { TextDecoder } from "node:util";
import { closeSync, openSync, readSync } from "node:fs";
import { clearInterval, setInterval } from "../../base/real_time.ts";
import { attempt } from "../../base/attempt.ts";

/** To find the last lines of a file, at most this many bytes are read from its end. */
const TAIL_BYTES = 256 * 1024;
const POLL_MS = 100;

/** A log file and the replica that writes it. */
export interface LogFile {
  readonly id: string;
  readonly path: string;
}

/**
 * Up to `count` lines from the end of a file, ignoring text before offset `begin`. Empty if the file does not
 * exist.
 */
export function lastLines(path: string, count: number, begin = 0): string[] {
  const { text } = readLines(path, Math.max(begin, sizeOf(path) - TAIL_BYTES));
  return text.split("\n").slice(0, -1).slice(-count);
}

/**
 * The last lines of several logs, sorted by time. A line without a timestamp stays with the previous line.
 */
export function mergedLines(logs: readonly LogFile[], count: number): { id: string; text: string }[] {
  const timed = logs.flatMap(({ id, path }) => {
    let time = "";
    return lastLines(path, count).map((text) => {
      time = /^\d{4}-\d\d-\d\dT\S+/.exec(text)?.[0] ?? time;
      return { id, text, time };
    });
  });
  return timed.sort((a, b) => a.time < b.time ? -1 : Number(a.time > b.time)).slice(-count);
}

/**
 * Calls `onLine` for each new line. Returns a function that reads any remaining lines and stops following.
 */
export function followLogs(
  logs: readonly LogFile[],
  onLine: (line: { id: string; text: string }) => void,
): () => void {
  const files = logs.map((log) => ({ ...log, begin: sizeOf(log.path) }));
  const poll = (): void => {
    for (const file of files) {
      // Read from the start if the file has shrunk, because it was then truncated, or removed and created again.
      const { text, end } = readLines(file.path, sizeOf(file.path) < file.begin ? 0 : file.begin);
      file.begin = end;
      for (const line of text.split("\n").slice(0, -1)) onLine({ id: file.id, text: line });
    }
  };
  const timer = setInterval(poll, POLL_MS);
  return () => {
    clearInterval(timer);
    poll();
  };
}

/** The size of a file in bytes; 0 if there is no file. */
export function sizeOf(path: string): number {
  return attempt(() => Deno.statSync(path).size) ?? 0;
}

/** The complete lines of a file after offset `begin`, and the offset at which these lines end. */
function readLines(path: string, begin: number): { text: string; end: number } {
  const size = sizeOf(path);
  if (size <= begin) return { text: "", end: begin };
  const bytes = new Uint8Array(size - begin);
  const file = openSync(path, "r");
  try {
    const count = readSync(file, bytes, 0, bytes.length, begin);
    const length = bytes.subarray(0, count).lastIndexOf("\n".charCodeAt(0)) + 1;
    return { text: new TextDecoder().decode(bytes.subarray(0, length)), end: begin + length };
  } finally {
    closeSync(file);
  }
}
