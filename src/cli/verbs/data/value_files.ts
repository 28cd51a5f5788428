/** Reads values from files and writes them to files. With `--binary`, bytes are stored as base64. @module */
import { bytesOfBase64, decodeText } from "../../../base/bytes.ts";
import { fail, type Result } from "../../../base/failure.ts";
import { fileTextProblem, parseTextInput } from "../../../base/text_input.ts";
import { binaryFailure, type Failure } from "../../../protocol/failure.ts";
import { VALUE_BYTES_CEILING } from "../../../protocol/limits.ts";
import type { Reply } from "../../../protocol/reply.ts";
import { UsageError } from "../../text/arguments.ts";
import type { Output } from "../../text/output.ts";
import type { FlagRules } from "../../text/syntax.ts";

/** Where the client reads or writes a value, and whether the value is binary. */
export interface ValueForm {
  /** The file that the value is read from or written to; absent for an argument, stdin and stdout. */
  readonly path?: string | undefined;
  /** Whether the value is bytes, which are stored as base64. */
  readonly isBinary: boolean;
}

/** The flags that control how `put` reads its value. */
export const PUT_VALUE_FLAGS = {
  file: { value: "FILE", help: "store the content of this file, instead of VALUE" },
  binary: { help: "the file or stdin has bytes, such as an image: store them as base64" },
} satisfies FlagRules;

/** The flags that control how `get` outputs its value. */
export const GET_VALUE_FLAGS = {
  output: { value: "FILE", help: "write the value to this file, without a newline at its end" },
  binary: { help: "return the bytes of a value that was stored with --binary" },
} satisfies FlagRules;

/** Reads the value of a put from a file or stdin. Throws `UsageError`. */
export async function readValue({ path, isBinary }: ValueForm): Promise<string> {
  const name = path === undefined ? "the value on stdin" : `--file ${path}`;
  const bytes = await readBytes(path === undefined ? Deno.stdin : await open(path), name);
  return isBinary ? bytes.toBase64() : textIn(bytes, name, "; add --binary to store it as bytes");
}

/** Reads stdin like a text file. `name` describes the input in error messages. Throws `UsageError`. */
export async function readText(name: string): Promise<string> {
  const text = parseTextInput(await readBytes(Deno.stdin, name));
  if (text.ok) return text.value;
  throw new UsageError(`${name} ${fileTextProblem(text.failure).message}`);
}

function textIn(bytes: Uint8Array, name: string, wayOut: string): string {
  try {
    return decodeText(bytes);
  } catch {
    // `decodeText` fails only for bytes that are not UTF-8.
    throw new UsageError(`${name} is not valid UTF-8${wayOut}`);
  }
}

async function open(path: string): Promise<Deno.FsFile> {
  try {
    return await Deno.open(path);
  } catch (cause) {
    throw new UsageError(`--file ${path} cannot be read: ${messageOf(cause)}`);
  }
}

async function readBytes(
  { readable }: { readonly readable: ReadableStream<Uint8Array> },
  name: string,
): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  try {
    for await (const chunk of readable) {
      size += chunk.length;
      if (size > VALUE_BYTES_CEILING) {
        throw new UsageError(`${name} is too long; allowed: up to ${VALUE_BYTES_CEILING} bytes`);
      }
      chunks.push(chunk);
    }
  } catch (cause) {
    if (cause instanceof UsageError) throw cause;
    throw new UsageError(`${name} cannot be read: ${messageOf(cause)}`);
  }
  const bytes = new Uint8Array(size);
  let at = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes;
}

/**
 * Writes the value of a reply to the `--output` file, if given. Returns the result, or a failure if the file
 * cannot be written, or if `--binary` is set but the value is not base64.
 */
export async function withValueWritten(
  result: Result<Reply, Failure>,
  { path, isBinary }: ValueForm,
): Promise<Result<Reply, Failure>> {
  if (!result.ok) return isBinary ? fail(binaryFailure(result.failure)) : result;
  if (result.value.kind !== "value") return result;
  const { value } = result.value;
  const bytes = isBinary ? bytesOfBase64(value) : undefined;
  if (isBinary && bytes === undefined) {
    return fail({ code: "malformed_request", message: "the value is not base64; get it without --binary" });
  }
  if (path === undefined) return result;
  try {
    await Deno.writeFile(path, bytes ?? new TextEncoder().encode(value));
    return result;
  } catch (cause) {
    const message = `--output ${path} cannot be written: ${messageOf(cause)}`;
    return fail({ code: "malformed_request", message });
  }
}

/** Prints a value that was not written to a file. Requires: `withValueWritten` has accepted the value. */
export function printValue(output: Output, value: string, { path, isBinary }: ValueForm): void {
  if (path === undefined && isBinary) return output.bytes(bytesOfBase64(value)!);
  if (path === undefined) return output.value(value);
  if (!isBinary && isLikelyBinary(value)) {
    output.note(
      `${output.paintErr.yellow("warning")}: the value looks like base64; --binary writes its bytes`,
    );
  }
}

/** Minimum length of a value that is suspected to be base64. Shorter text may be an ordinary word. */
const BASE64_CHARS_MIN = 32;

function isLikelyBinary(value: string): boolean {
  const bytes = value.length < BASE64_CHARS_MIN ? undefined : bytesOfBase64(value);
  if (bytes === undefined) return false;
  try {
    decodeText(bytes);
    return false;
  } catch {
    // `decodeText` fails only for bytes that are not UTF-8.
    return true;
  }
}

function messageOf(cause: unknown): string {
  return cause instanceof Error ? cause.message : String(cause);
}
