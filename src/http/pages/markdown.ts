/**
 * Converts a page of the manual to HTML. Supports only the Markdown that the manual uses; other markup stays
 * visible as text.
 * @module
 */
import { escapeHtml } from "./html.ts";

/** Code, a link, bold text, or a character that HTML escapes. */
const INLINE = /`([^`]+)`|\[([^\]]+)\]\(([^)]+)\)|\*\*([^*]+)\*\*|[&<>"]/g;

/** The style of converted pages. Diagrams must not wrap. */
export const MARKDOWN_STYLE = `
pre { white-space: pre; line-height: 1.2; }
table { display: block; overflow-x: auto; border-collapse: collapse; }
th, td { padding: .3rem .8rem .3rem 0; border-bottom: 1px solid #8885; text-align: left; vertical-align: top; }
`;

/**
 * Converts a page to HTML. `hrefOf` returns the address for the target of a link, or undefined if the link
 * should become plain text.
 */
export function markdownToHtml(markdown: string, hrefOf: (target: string) => string | undefined): string {
  const inline = (text: string): string =>
    text.replaceAll(INLINE, (all, code, label, target, bold) => {
      if (code !== undefined) return `<code>${escapeHtml(code)}</code>`;
      if (bold !== undefined) return `<b>${inline(bold)}</b>`;
      if (label === undefined) return escapeHtml(all);
      const href = hrefOf(target);
      return href === undefined ? inline(label) : `<a href="${escapeHtml(href)}">${inline(label)}</a>`;
    });
  const row = (line: string, index: number): string => {
    const tag = index === 0 ? "th" : "td";
    const cells = line.split(/(?<!\\)\|/).slice(1, -1).map((cell) =>
      inline(cell.trim().replaceAll("\\|", "|"))
    );
    return `<tr>${cells.map((cell) => `<${tag}>${cell}</${tag}>`).join("")}</tr>`;
  };
  const block = (text: string): string => {
    const [, marks, heading] = /^(#{1,6}) (.*)$/.exec(text) ?? [];
    if (marks !== undefined) {
      // Use the same heading ids as GitHub, so that section links work both here and on GitHub.
      const id = heading!.toLowerCase().replaceAll(/[^\w -]/g, "").replaceAll(" ", "-");
      return `<h${marks.length} id="${id}">${inline(heading!)}</h${marks.length}>`;
    }
    if (text.startsWith("|")) return `<table>${text.split("\n").toSpliced(1, 1).map(row).join("\n")}</table>`;
    const [before, ...items] = text.split(/(?:^|\n)(?:-|\d+\.) /);
    if (before !== "") return `<p>${inline(text)}</p>`;
    const list = items.map((item) => `<li>${inline(item)}</li>`).join("\n");
    return text.startsWith("-") ? `<ul>${list}</ul>` : `<ol start="${parseInt(text)}">${list}</ol>`;
  };
  // Every second part is a code block.
  return markdown.split(/^```.*\n([^]*?)^```$/m).map((part, index) => {
    if (index % 2 === 1) return `<pre>${escapeHtml(part)}</pre>`;
    return part.split(/\n{2,}/).map((text) => text.trim()).filter((text) => text !== "").map(block).join(
      "\n",
    );
  }).join("\n");
}
