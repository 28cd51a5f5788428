/** Opens the file that a verb reads, and writes the one that it makes. The path `-` is stdin or stdout. @module */
import { Draft, statOf } from "../../../backup/files/draft.ts";
import { chunksOf, InputError } from "../../../backup/files/text.ts";
import { reasonOf } from "../../../host/disk_error.ts";
import { writeWhole } from "../../text/output.ts";
import { printableLines } from "../../../base/printable.ts";
import { dieIfInterrupted, StopSignal } from "../../text/stop_signal.ts";
import type { FlagRules } from "../../text/syntax.ts";
import { reportStopped, StoppedError } from "../../text/interrupt.ts";
import type { Job } from "./job.ts";

export const REPLACE_FILE_FLAG = {
  replace: { help: "replace FILE even if it has much more than the new one" },
} satisfies FlagRules;

/**
 * Opens a file for reading. Throws `InputError`. The call is asynchronous, because opening a named pipe blocks until
 * the pipe has a writer, and signals must be handled meanwhile.
 */
export async function openInput(path: string): Promise<Deno.FsFile> {
  try {
    if (Deno.statSync(path).isDirectory) throw new Error("it is a directory");
    return await Deno.open(path, { read: true });
  } catch (cause) {
    throw new InputError(`cannot be read: ${reasonOf(cause)}`);
  }
}

/** The bytes of a file or pipe from first to last; `-` is stdin. Throws `InputError`. */
export async function* inputChunks(path: string): AsyncGenerator<Uint8Array> {
  if (path === "-" && Deno.stdin.isTerminal()) {
    throw new InputError("stdin is a terminal; name a file, or use a pipe");
  }
  using file = path === "-" ? undefined : await openInput(path);
  for (;;) {
    const buffer = new Uint8Array(64 * 1024);
    const count = await (file ?? Deno.stdin).read(buffer);
    if (count === null) return;
    yield buffer.subarray(0, count);
  }
}

/** The size of the file that an output would replace; 0 if there is none. Throws `DraftError`. */
export function replacedBytes(path: string): number {
  const found = path === "-" ? undefined : statOf(path);
  return found?.isFile ? found.size : 0;
}

/** The refusal to replace a file that has much more data than the new one. `has` describes what the file contains. */
export function keptFileError(has: string): InputError {
  return new InputError(`nothing was written: this file has ${has}; choose another name, or add --replace`);
}

/**
 * Calls `write` with a temporary file, and then publishes that file as `path`, or copies it to stdout if `path` is
 * `-`. A signal discards the temporary file and ends the process.
 */
export async function writeOutput<T>(
  job: Job,
  path: string,
  write: (draft: Draft) => Promise<T>,
): Promise<T> {
  using draft = path === "-" ? Draft.temporary() : Draft.for(path);
  let outcome = "no file was written";
  using _signal = new StopSignal(() => {
    draft[Symbol.dispose]();
    job.progress.clear();
    const code = reportStopped(new StoppedError(`${job.copiedText}; ${outcome}`), job.call.output);
    dieIfInterrupted();
    Deno.exit(code);
  });
  const result = await write(draft);
  outcome = path === "-" ? "the output is incomplete" : `${path} may have been written`;
  if (path !== "-") await draft.publish();
  else if (Deno.stdout.isTerminal()) await showOnTerminal(chunksOf(draft.file));
  else for await (const chunk of chunksOf(draft.file)) writeWhole(Deno.stdout, chunk);
  return result;
}

/** Writes text to stdout with its control characters escaped, so that a stored value cannot control the terminal. */
async function showOnTerminal(chunks: AsyncIterable<Uint8Array>): Promise<void> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of chunks) {
    // Write only whole lines, because a chunk may end between the CR and the LF with which a row of CSV ends.
    const text = rest + decoder.decode(chunk, { stream: true });
    const end = text.lastIndexOf("\n") + 1;
    writeWhole(Deno.stdout, printableLines(text.slice(0, end).replaceAll("\r\n", "\n")));
    rest = text.slice(end);
  }
  writeWhole(Deno.stdout, printableLines(rest));
}
