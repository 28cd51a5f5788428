/** What surrounds each page of the served manual: the search box, the list of pages, and the headings. @module */
import look from "../../view/pictures/page.css" with { type: "text" };
import colors from "../../view/pictures/pictures.css" with { type: "text" };
import { escapeHtml, htmlResponse } from "../pages/html.ts";
import { MARKDOWN_STYLE, type Section } from "../pages/markdown.ts";
import type { HttpResponse } from "../server/exchange.ts";
import { type BookPage, pathOf } from "./book.ts";
import style from "./manual.css" with { type: "text" };

/** Maximum length of a search query. A longer query is truncated. */
export const QUERY_CHARS_MAX = 200;

/**
 * Expands the lists when they are shown as sidebars, scrolls the current page's entry into view, and highlights the
 * heading that is being read. Everything else works without a script.
 */
const SCRIPT = `
"use strict";
for (const list of document.querySelectorAll(".pages, .headings")) {
  let wasAtSide = false;
  const unfold = () => {
    const isAtSide = getComputedStyle(list).position === "sticky";
    if (isAtSide !== wasAtSide) list.firstElementChild.open = wasAtSide = isAtSide;
  };
  addEventListener("resize", unfold);
  unfold();
}
const pages = document.querySelector(".pages");
pages.scrollTop = (pages.querySelector("[aria-current]")?.offsetTop ?? 0) - pages.clientHeight * 0.8;
const links = [...document.querySelectorAll(".headings a")];
const follow = () => {
  const topOf = (link) => document.getElementById(link.getAttribute("href").slice(1)).getBoundingClientRect().top;
  const current = links.findLast((link) => topOf(link) < 120);
  for (const link of links) link.ariaCurrent = link === current ? "location" : null;
};
addEventListener("scroll", follow, { passive: true });
follow();
`;

/** What one web page shows. */
export interface Content {
  readonly title: string;
  readonly html: string;
  readonly page?: BookPage;
  readonly sections?: readonly Section[];
  readonly query?: string;
}

/** The web page around some content. */
export function layout(pages: readonly BookPage[], content: Content): HttpResponse {
  const { title, html, page, sections = [], query = "" } = content;
  return htmlResponse({
    title: `quartet: ${title}`,
    style: colors + look + MARKDOWN_STYLE + style,
    script: SCRIPT,
    hasForm: true,
    body: `<header>
<a class="brand" href="/manual"><b>quartet</b> manual</a>
<form action="/manual" role="search">
<input type="search" name="q" value="${escapeHtml(query)}" maxlength="${QUERY_CHARS_MAX}"
 placeholder="Search, or ask a question" aria-label="Search the manual">
<button class="primary">Search</button>
</form>
<nav class="row note" aria-label="Other pages">
<a href="/">Dashboard</a> <a href="/docs">HTTP API</a> <a href="/playground">Playground</a>
</nav>
</header>
<div class="book">
${folded("pages", "All pages", pageList(pages, page))}
${headingList(sections)}
<main>
${html}${page === undefined ? "" : neighbours(pages, page)}
</main>
</div>`,
  });
}

/** The content of the first page. */
export function overviewHtml(pages: readonly BookPage[]): string {
  const item = (page: BookPage): string =>
    `<li><a href="${pathOf(page)}">${escapeHtml(page.label)}</a> ${escapeHtml(page.summary ?? "")}</li>`;
  const groups = bySection(pages).map(([section, own]) =>
    `<div><h2>${section}</h2>\n<ul${classOf(own)}>${own.map(item).join("\n")}</ul></div>`
  );
  return `<h1>The manual</h1>
<p>quartet is a replicated key-value store. The <a href="/manual/tour">tour</a> starts a cluster, and
<a href="/manual/concepts">Concepts</a> explains how it works.</p>
<div class="overview">${groups.join("\n")}</div>`;
}

function bySection(pages: readonly BookPage[]): [section: string, pages: BookPage[]][] {
  return [...Map.groupBy(pages, ({ section }) => section)];
}

/**
 * The CSS class for a list of pages. A long list, such as that of the commands of `quartet client`, puts several short
 * names on a line.
 */
function classOf(pages: readonly BookPage[]): string {
  return pages.length > 20 ? ' class="many"' : "";
}

/** A navigation list: a sidebar on a wide screen, and collapsed above the text on a narrow one. */
function folded(name: string, label: string, html: string): string {
  return `<nav class="${name}" aria-label="${label}"><details><summary>${label}</summary>\n${html}\n</details></nav>`;
}

function pageList(pages: readonly BookPage[], current: BookPage | undefined): string {
  const item = (page: BookPage): string => {
    const mark = page === current ? ' aria-current="page"' : "";
    return `<li><a href="${pathOf(page)}"${mark}>${escapeHtml(page.label)}</a></li>`;
  };
  return bySection(pages).map(([section, own]) =>
    `<b>${section}</b>\n<ul${classOf(own)}>${own.map(item).join("")}</ul>`
  ).join("\n");
}

function headingList(sections: readonly Section[]): string {
  const items = sections.filter(({ depth }) => depth === 2 || depth === 3).map(({ id, heading, depth }) =>
    `<li class="depth${depth}"><a href="#${id}">${escapeHtml(heading)}</a></li>`
  );
  return items.length === 0 ? "" : folded("headings", "On this page", `<ul>${items.join("")}</ul>`);
}

function neighbours(pages: readonly BookPage[], page: BookPage): string {
  const link = (step: number, rel: string, word: string): string => {
    const other = pages[pages.indexOf(page) + step];
    if (other === undefined) return "";
    return `<a rel="${rel}" href="${pathOf(other)}"><small>${word}</small> ${escapeHtml(other.title)}</a>`;
  };
  const links = link(-1, "prev", "Previous") + link(1, "next", "Next");
  return `<nav class="neighbours" aria-label="Previous and next page">${links}</nav>`;
}
