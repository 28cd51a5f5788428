/** The manual as a web site. Import this module only on demand: it loads two libraries and the pictures. @module */
import type { CommandHelp } from "../../manual/command_help.ts";
import { markdownToHtml, sectionsOf } from "../pages/markdown.ts";
import type { HttpResponse } from "../server/exchange.ts";
import { type BookPage, bookPages, findPage, targetsOf } from "./book.ts";
import { layout, overviewHtml, QUERY_CHARS_MAX } from "./layout.ts";
import { resultsHtml } from "./results.ts";
import { ManualSearch } from "./search.ts";

/** Makes each page once, and the index at the first search. */
export class ManualSite {
  readonly #pages: readonly BookPage[];
  readonly #made = new Map<BookPage, HttpResponse>();
  #search: Promise<ManualSearch> | undefined;

  constructor(commands: readonly CommandHelp[]) {
    this.#pages = bookPages(commands);
  }

  /** The results for `q` in the query of a URL, or else the overview. Any other parameter is ignored. */
  async front(urlQuery: string): Promise<HttpResponse> {
    const query = (new URLSearchParams(urlQuery).get("q") ?? "").slice(0, QUERY_CHARS_MAX).trim();
    if (query === "") return layout(this.#pages, { title: "the manual", html: overviewHtml(this.#pages) });
    const search = await (this.#search ??= ManualSearch.of(this.#pages));
    return layout(this.#pages, { title: query, query, html: resultsHtml(query, search.find(query)) });
  }

  /** The web page of a topic or a command. */
  page(name: string): HttpResponse | undefined {
    const page = findPage(this.#pages, name);
    if (page === undefined) return undefined;
    if (!this.#made.has(page)) {
      const html = markdownToHtml(page.markdown, targetsOf(this.#pages, page));
      const content = { title: page.label, html, page, sections: sectionsOf(page.markdown) };
      this.#made.set(page, layout(this.#pages, content));
    }
    return this.#made.get(page);
  }

  /** The help of a command, as text. */
  help(name: string): string | undefined {
    return findPage(this.#pages, name)?.help;
  }
}
