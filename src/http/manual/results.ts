/** Shows the results of a search as HTML. @module */
import { escapeHtml } from "../pages/html.ts";
import { pathOf } from "./book.ts";
import type { Hit } from "./search.ts";
import { termOf, WORD } from "./terms.ts";

const EXCERPT_CHARS = 300;

/** The length of the text that an excerpt shows before its first hit. */
const LEAD_CHARS = 60;

/** The content of the page of results. */
export function resultsHtml(query: string, hits: readonly Hit[]): string {
  const quoted = `“${escapeHtml(query)}”`;
  if (hits.length === 0) {
    return `<h1>Search</h1>
<p>Nothing matches ${quoted}. Try other words, or look at the <a href="/manual/glossary">glossary</a>.</p>`;
  }
  return `<h1>Search</h1>
<p class="note">The best sections for ${quoted}</p>
<ol class="hits">\n${hits.map(hitHtml).join("\n")}\n</ol>`;
}

function hitHtml({ page, section, passage, terms }: Hit): string {
  const isTop = section.depth === 1;
  const place = isTop ? "" : `<span>${escapeHtml(page.title)} ›</span> `;
  const href = isTop ? pathOf(page) : `${pathOf(page)}#${section.id}`;
  return `<li><a href="${href}">${place}${marked(section.heading, terms)}</a>
<p>${marked(excerpt(passage, terms), terms)}</p></li>`;
}

function hitsIn(text: string, terms: ReadonlySet<string>): RegExpExecArray[] {
  return [...text.matchAll(WORD)].filter(([word]) => terms.has(termOf(word) ?? ""));
}

/** The part of a passage that has the most different terms, in whole words. */
function excerpt(text: string, terms: ReadonlySet<string>): string {
  if (text.length <= EXCERPT_CHARS) return text;
  const hits = hitsIn(text, terms).map(({ 0: word, index }) => ({ term: termOf(word), index }));
  const starts = [0, ...hits.map(({ index }) => text.lastIndexOf(" ", index - LEAD_CHARS) + 1)];
  const counts = starts.map((start) => {
    const shown = hits.filter(({ index }) => index >= start && index < start + EXCERPT_CHARS - LEAD_CHARS);
    return new Set(shown.map(({ term }) => term)).size;
  });
  const start = starts[counts.indexOf(Math.max(...counts))]!;
  const end = text.indexOf(" ", start + EXCERPT_CHARS);
  return (start > 0 ? "… " : "") + (end < 0 ? text.slice(start) : `${text.slice(start, end)} …`);
}

/** Escapes a text, and marks the words that have matched. */
function marked(text: string, terms: ReadonlySet<string>): string {
  let html = "";
  let end = 0;
  for (const { 0: word, index } of hitsIn(text, terms)) {
    html += `${escapeHtml(text.slice(end, index))}<mark>${escapeHtml(word)}</mark>`;
    end = index + word.length;
  }
  return html + escapeHtml(text.slice(end));
}
