/**
 * Converts a page of the manual to HTML. Supports only the Markdown that the manual uses; other markup stays
 * visible as text.
 * @module
 */
import { escapeHtml } from "./html.ts";

/**
 * Converts a page to HTML. `hrefOf` returns the address for the target of a link, or undefined if the link
 * should become plain text.
 */
export function markdownToHtml(markdown: string, hrefOf: (target: string) => string | undefined): string {
  const inline = (text: string): string =>
    text.split(/`([^`]+)`/).map((part, index) => {
      if (index % 2 === 1) return `<code>${escapeHtml(part)}</code>`;
      return part.split(/(\[[^\]]+\]\([^)]+\))/).map((piece) => {
        const [, label, target] = /^\[([^\]]+)\]\(([^)]+)\)$/.exec(piece) ?? [];
        if (label === undefined || target === undefined) return escapeHtml(piece);
        const href = hrefOf(target);
        return href === undefined
          ? escapeHtml(label)
          : `<a href="${escapeHtml(href)}">${escapeHtml(label)}</a>`;
      }).join("");
    }).join("");
  const block = (text: string): string => {
    const [, marks, heading] = /^(#{1,6}) (.*)$/.exec(text) ?? [];
    if (marks !== undefined) {
      // Use the same heading ids as GitHub, so that section links work both here and on GitHub.
      const id = heading!.toLowerCase().replaceAll(/[^\w -]/g, "").replaceAll(" ", "-");
      return `<h${marks.length} id="${id}">${inline(heading!)}</h${marks.length}>`;
    }
    if (text.startsWith("|")) return `<pre>${escapeHtml(text)}</pre>`;
    if (!text.startsWith("- ")) return `<p>${inline(text)}</p>`;
    const items = text.slice(2).split(/\n- /).map((item) => `<li>${inline(item)}</li>`);
    return `<ul>${items.join("\n")}</ul>`;
  };
  // Every second part is a code block.
  return markdown.split(/^```.*\n([^]*?)^```$/m).map((part, index) => {
    if (index % 2 === 1) return `<pre>${escapeHtml(part)}</pre>`;
    return part.split(/\n{2,}/).map((text) => text.trim()).filter((text) => text !== "").map(block).join(
      "\n",
    );
  }).join("\n");
}
