/**
 * Converts a page of the manual to HTML, with the library marked. HTML in a page stays visible as text.
 * Import this module only on demand, so that a replica starts without the library.
 * @module
 */
import { Lexer, Marked, type RendererObject, type Token, type Tokens } from "marked";
import { escapeHtml } from "./html.ts";

/** The style that converted pages need. Diagrams must not wrap. */
export const MARKDOWN_STYLE = `
pre { white-space: pre; line-height: 1.25; }
.table { overflow-x: auto; }
table { border-collapse: collapse; }
th, td { padding: .3rem .8rem .3rem 0; border-bottom: 1px solid #8885; text-align: left; vertical-align: top; }
`;

/** A picture. If it shows a simulated run, `href` replays that run in the playground (the simulator's web page). */
export interface Figure {
  readonly svg: string;
  readonly href?: string | undefined;
}

/** Resolves the references in a page. If a function is absent or returns undefined, only the text is shown. */
export interface Targets {
  /** The address for the target of a link. */
  readonly link?: (target: string) => string | undefined;
  /** The address to which a code span links, such as the help page of the command in it. */
  readonly code?: (code: string) => string | undefined;
  readonly picture?: (target: string) => Figure | undefined;
}

/** A heading, and the text up to the next one. */
export interface Section {
  readonly id: string;
  readonly heading: string;
  /** 1 for the title of the page. */
  readonly depth: number;
  /** The plain text of each paragraph, list item, table row and block of code. */
  readonly passages: string[];
}

/** A page as text, or as `parseInSteps` returns it. */
type Markdown = string | Token[];

/** Parses a page, and yields after each paragraph. Parsing is most of the cost of a conversion. */
export function* parseInSteps(markdown: string): Generator<void, Token[]> {
  yield* compileRules();
  const lexer = new Lexer(newMarked().defaults);
  const blocks = lexer.blockTokens(markdown.replaceAll("\r\n", "\n"));
  for (const { src, tokens } of lexer.inlineQueue) {
    yield;
    lexer.inlineTokens(src, tokens);
  }
  return blocks;
}

/** Converts a page to HTML. */
export function markdownToHtml(markdown: Markdown, targets: Targets = {}): string {
  return newMarked().use({ renderer: rendererFor(targets) }).parser(tokensOf(markdown));
}

/** Splits a page at its headings. Text before the first heading is left out. */
export function sectionsOf(markdown: Markdown): Section[] {
  const idOf = headingIds();
  const sections: Section[] = [];
  for (const token of tokensOf(markdown)) {
    if (token.type === "heading") {
      const heading = plainText([token]);
      sections.push({ id: idOf(heading), heading, depth: token.depth, passages: [] });
    } else sections.at(-1)?.passages.push(...passagesOf(token).filter((text) => text !== ""));
  }
  return sections;
}

/**
 * Warms up the library's regular expressions, and yields after each use. V8 compiles an expression during its first
 * two uses, separately for one-byte and two-byte strings. The expressions are large, so otherwise the first
 * paragraph would block the replica while most of them are compiled.
 */
function* compileRules(): Generator<void> {
  for (const rule of [Lexer.rules.block.gfm, Lexer.rules.inline.gfm].flatMap(Object.values)) {
    for (const text of ["a", "a", "…", "…"]) {
      if (rule instanceof RegExp) text.search(rule);
      yield;
    }
  }
}

function tokensOf(markdown: Markdown): Token[] {
  return typeof markdown === "string" ? newMarked().lexer(markdown) : markdown;
}

function newMarked(): Marked {
  return new Marked({ tokenizer: { html: () => undefined, tag: () => undefined } });
}

/** Gives the headings of one page the same ids as GitHub does, so that a link to a section works in both places. */
function headingIds(): (heading: string) => string {
  const counts = new Map<string, number>();
  return (heading) => {
    const id = heading.toLowerCase().replaceAll(/[^\p{L}\p{N}_ -]/gu, "").replaceAll(" ", "-");
    const count = counts.get(id) ?? 0;
    counts.set(id, count + 1);
    return count === 0 ? id : `${id}-${count}`;
  };
}

function rendererFor({ link, code, picture }: Targets): RendererObject {
  const idOf = headingIds();
  let isInLink = false;
  return {
    heading({ tokens, depth }): string {
      return `<h${depth} id="${idOf(plainText(tokens))}">${this.parser.parseInline(tokens)}</h${depth}>\n`;
    },
    link({ href, tokens }): string {
      isInLink = true;
      const label = this.parser.parseInline(tokens);
      isInLink = false;
      return linked(label, link?.(href));
    },
    codespan: ({ text }) => linked(`<code>${escapeHtml(text)}</code>`, isInLink ? undefined : code?.(text)),
    // Make scrollable blocks focusable, so that the keyboard can scroll them.
    code: ({ text }) => `<pre tabindex="0">${escapeHtml(text)}</pre>\n`,
    table({ header, rows }): string {
      const row = (cells: readonly Tokens.TableCell[], tag: string): string =>
        `<tr>${
          cells.map(({ tokens }) => `<${tag}>${this.parser.parseInline(tokens)}</${tag}>`).join("")
        }</tr>\n`;
      const head = header.some(({ text }) => text !== "") ? row(header, "th") : "";
      const body = rows.map((cells) => row(cells, "td")).join("");
      return `<div class="table" tabindex="0"><table>\n${head}${body}</table></div>\n`;
    },
    image({ tokens }): string {
      return this.parser.parseInline(tokens);
    },
    paragraph({ tokens }): string | false {
      const [only] = tokens;
      const figure = tokens.length === 1 && only?.type === "image" ? picture?.(only.href) : undefined;
      return figure !== undefined && figureHtml(figure, this.parser.parseInline(tokens), plainText(tokens));
    },
  };
}

function linked(html: string, href: string | undefined): string {
  return href === undefined ? html : `<a href="${escapeHtml(href)}">${html}</a>`;
}

function figureHtml({ svg, href }: Figure, caption: string, alt: string): string {
  const source = `data:image/svg+xml;base64,${new TextEncoder().encode(svg).toBase64()}`;
  const more = href === undefined ? "" : ` ${linked("Open this run in the playground", href)}`;
  const image = `<img src="${source}" alt="${escapeHtml(alt)}">`;
  return `<figure>${image}<figcaption>${caption}${more}</figcaption></figure>\n`;
}

function passagesOf(token: Token): string[] {
  if (token.type === "list") {
    return (token as Tokens.List).items.map(({ tokens }) => tokens.flatMap(passagesOf).join(" "));
  }
  if (token.type !== "table") return [plainText([token])];
  return (token as Tokens.Table).rows.map((cells) =>
    cells.map(({ tokens }) => plainText(tokens)).filter((text) => text !== "").join(" – ")
  );
}

function plainText(tokens: readonly Token[]): string {
  const textOf = (token: Tokens.Generic): string => token.tokens?.map(textOf).join("") ?? token.text ?? " ";
  return tokens.map(textOf).join("").replaceAll(/\s+/g, " ").trim();
}
