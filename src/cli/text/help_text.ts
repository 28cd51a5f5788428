/**
 * Formats help pages for a terminal.
 *
 * A page is plain text: the first line is the title, a line in capitals is a heading, and unindented lines
 * form a paragraph that is wrapped. An indented line with a gap of at least two spaces is a term and its
 * meaning; only the meaning is wrapped. A line that is indented by ten or more spaces is the meaning of the
 * term above it. Other indented lines are not wrapped.
 * @module
 */
import type { Flags } from "./arguments.ts";
import { type Output, type Paint, WIDTH_DEFAULT } from "./output.ts";
import { formatTable, widthOf, wrapLine } from "./table.ts";

/** On a wider terminal, text is wrapped at this width: longer lines are hard to read. */
const WIDTH_MAX = 100;

/** Indentation below a heading. */
const INDENT = "  ";

/** A longer term has its meaning on the next line, so that it does not widen the column of all terms. */
const TERM_WIDTH_MAX = 29;

/** The part of a line before the meaning of a term. */
export const TERM = /^(?: {10,}| +.*?\S {2,})(?=\S)/;

/** Options for the format of a page. */
export interface HelpStyle {
  readonly paint: Paint;
  /** Columns of the terminal. */
  readonly widthMax?: number | undefined;
}

/**
 * Prints a page to stdout if the user asked for it, or to stderr after an invalid command line. With `--json`
 * the page always goes to stdout.
 */
export function showHelp(source: string, output: Output, { isAsked }: { isAsked: boolean }): void {
  const page = withExamplesFirst(source);
  const { paintOut, paintErr, widthOut, widthErr } = output;
  if (output.isJson) output.json({ ok: true, help: page.trim() });
  else if (isAsked) output.verbatim(helpText(page, { paint: paintOut, widthMax: widthOut }));
  else output.note(helpText(page, { paint: paintErr, widthMax: widthErr }));
}

/** Moves the section EXAMPLES directly below the title, because most readers look for what to type. */
export function withExamplesFirst(page: string): string {
  const [title = "", ...sections] = page.trim().split(/\n\n+(?=[A-Z][A-Z ]+\n)/);
  const isExamples = (section: string): boolean => section.startsWith("EXAMPLES\n");
  return [title, ...sections.filter(isExamples), ...sections.filter((each) => !isExamples(each))].join(
    "\n\n",
  );
}

/** Formats a page for a terminal. */
export function helpText(page: string, { paint, widthMax = WIDTH_DEFAULT }: HelpStyle): string {
  const width = Math.min(widthMax, WIDTH_MAX);
  const lines: string[] = [];
  let paragraph: string[] = [];
  const endParagraph = (): void => {
    if (paragraph.length > 0) lines.push(...wrap(paragraph.join(" "), INDENT, width));
    paragraph = [];
  };
  const [title = "", ...body] = page.trim().split("\n");
  for (const line of body) {
    if (/^[^ ]/.test(line) && !isHeading(line)) {
      paragraph.push(line);
      continue;
    }
    endParagraph();
    if (isHeading(line)) lines.push(paint.bold(line));
    else if (line.startsWith(" ")) lines.push(...hang(line, width));
    else lines.push("");
  }
  endParagraph();
  return [...wrapLine(title, width).split("\n").map(paint.bold), ...lines].join("\n");
}

export function isHeading(line: string): boolean {
  return /^[A-Z][A-Z ]+$/.test(line);
}

/** Wraps a line such as `  --json  one JSON object on stdout`, with a hanging indent below the meaning. */
function hang(line: string, width: number): string[] {
  const term = TERM.exec(line)?.[0];
  if (term === undefined || widthOf(line) <= width) return [line];
  const [first = "", ...rest] = wrap(line.slice(term.length), " ".repeat(widthOf(term)), width);
  return [term + first.trimStart(), ...rest];
}

function wrap(text: string, indent: string, width: number): string[] {
  const lines: string[] = [];
  let line = "";
  for (const word of text.split(/ +/)) {
    const longer = line === "" ? indent + word : `${line} ${word}`;
    if (line !== "" && widthOf(longer) > width) {
      lines.push(line);
      line = indent + word;
    } else line = longer;
  }
  return [...lines, line];
}

/** Formats terms and their meanings as lines of a help page. */
export function rowLines(rows: readonly (readonly [term: string, meaning: string])[]): string[] {
  const cells = rows.flatMap(([term, meaning]) =>
    widthOf(term) > TERM_WIDTH_MAX ? [[term], ["", meaning]] : [[term, meaning]]
  );
  return formatTable(cells).map((line) => INDENT + line);
}

/** Formats flags as lines of a help page. */
export function flagLines(flags: Flags): string[] {
  return rowLines(
    Object.entries(flags).filter(([, { isHidden }]) => !isHidden).map(([name, { value, short, help }]) => [
      `${short === undefined ? "" : `-${short}, `}--${name}${value === undefined ? "" : ` ${value}`}`,
      help,
    ]),
  );
}
