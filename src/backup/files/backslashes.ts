/** The escapes of `import --quotes backslash`, which the CSV parser would decode only within quotes. @module */

const ESCAPE = /\\(x[\da-fA-F]{2}|[nrt])/g;
const LETTERS: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t" };

export const ESCAPE_PROBLEM =
  'with --quotes backslash, write \\" for a quote and \\\\ for a backslash in a cell';

/** Rewrites escaped quotes, separators and backslashes as `\xHH`, so that the parser takes them for text. */
export async function* withHexEscapes(pieces: AsyncIterable<string>): AsyncGenerator<string> {
  let held = "";
  for await (const piece of pieces) {
    const text = (held + piece).replaceAll(
      /\\([",;|\\])/g,
      (_, sign) => `\\x${sign.charCodeAt(0).toString(16)}`,
    );
    held = text.endsWith("\\") ? "\\" : "";
    yield text.slice(0, text.length - held.length);
  }
  yield held;
}

export function hasBadEscape(cell: string): boolean {
  return cell.replaceAll(ESCAPE, "").includes("\\");
}

export function withoutEscapes(cell: string): string {
  return cell.replaceAll(
    ESCAPE,
    (_, code) => LETTERS[code] ?? String.fromCharCode(parseInt(code.slice(1), 16)),
  );
}
