/**
 * Reads and writes files that are named on the command line, and reports I/O errors as usage errors.
 * @module
 */
import { textOf } from "../../config/file/text_file.ts";
import { UsageError } from "../text/arguments.ts";

/**
 * Awaits `work`. If `work` fails, throws a `UsageError` whose message begins with `problem`, such as `x.toml
 * cannot be read`. A `UsageError` from `work` is rethrown unchanged.
 */
export async function orUsageError<T>(problem: string, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (cause) {
    if (cause instanceof UsageError) throw cause;
    throw new UsageError(`${problem}: ${cause instanceof Error ? cause.message : cause}`);
  }
}

/**
 * Reads text from a file, or from stdin if the path is "-". Throws `UsageError` if the input exceeds
 * `bytesMax`.
 */
export async function readText(path: string, bytesMax: number): Promise<string> {
  const refuse = (size: string): UsageError =>
    new UsageError(`${path === "-" ? "stdin" : path} has ${size} bytes; at most ${bytesMax} are allowed`);
  const size = path === "-" ? 0 : (await Deno.stat(path)).size;
  if (size > bytesMax) throw refuse(`${size}`);
  const { readable } = path === "-" ? Deno.stdin : await Deno.open(path);
  let byteCount = 0;
  // Count the bytes while reading. Why: pipes have no size, and a file may grow.
  const limited = readable.pipeThrough(
    new TransformStream<Uint8Array<ArrayBuffer>, Uint8Array<ArrayBuffer>>({
      transform(part, controller): void {
        byteCount += part.length;
        if (byteCount > bytesMax) throw refuse("too many");
        controller.enqueue(part);
      },
    }),
  );
  return textOf(await new Response(limited).bytes());
}

/** Writes the page for `--timeline`. Throws `UsageError`. */
export async function writeTimeline(path: string, page: string): Promise<void> {
  await orUsageError(`--timeline ${path} cannot be written`, Deno.writeTextFile(path, page));
}
