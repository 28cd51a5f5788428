/** The manual as a web site. Import this module only on demand: it loads two libraries and the pictures. @module */
import type { CommandHelp } from "../../manual/command_help.ts";
import { markdownToHtml, parseInSteps, sectionsOf } from "../pages/markdown.ts";
import type { HttpResponse } from "../server/exchange.ts";
import { type BookPage, bookPages, findPage, targetsOf } from "./book.ts";
import { layout, overviewHtml, QUERY_CHARS_MAX } from "./layout.ts";
import { resultsHtml } from "./results.ts";
import { ManualSearch } from "./search.ts";
import { type Job, SlicedJobs } from "../pages/sliced_jobs.ts";

/** The index takes several megabytes, so it is freed when nobody has searched for this long. */
const INDEX_KEPT_MS = 300_000;

/**
 * Serves the manual. Converts each page to HTML at its first request, and builds the search index at the first
 * search.
 */
export class ManualSite {
  readonly #pages: readonly BookPage[];
  readonly #made = new Map<BookPage, Promise<HttpResponse>>();
  /** Searches have their own queue, so that many searches cannot delay the conversion of a page. */
  readonly #searches = new SlicedJobs();
  readonly #conversions = new SlicedJobs();
  readonly #indexKeptMs: number;
  #index: ManualSearch | undefined;
  #searchCount = 0;

  constructor(commands: readonly CommandHelp[], indexKeptMs = INDEX_KEPT_MS) {
    this.#pages = bookPages(commands);
    this.#indexKeptMs = indexKeptMs;
  }

  get hasIndex(): boolean {
    return this.#index !== undefined;
  }

  /** The results for `q` in the query of a URL, or else the overview. Any other parameter is ignored. */
  async front(urlQuery: string): Promise<HttpResponse> {
    const query = (new URLSearchParams(urlQuery).get("q") ?? "").slice(0, QUERY_CHARS_MAX).trim();
    if (query === "") return layout(this.#pages, { title: "the manual", html: overviewHtml(this.#pages) });
    return await this.#searches.run(this.#search(query));
  }

  /** The web page of a topic or a command. */
  async page(name: string): Promise<HttpResponse | undefined> {
    const page = findPage(this.#pages, name);
    if (page === undefined) return undefined;
    if (!this.#made.has(page)) this.#made.set(page, this.#conversions.run(this.#convert(page)));
    return await this.#made.get(page);
  }

  /** The help of a command, as text. */
  help(name: string): string | undefined {
    return findPage(this.#pages, name)?.help;
  }

  *#search(query: string): Job<HttpResponse> {
    this.#searchCount++;
    if (this.#index === undefined) {
      this.#index = yield* ManualSearch.of(this.#pages);
      this.#freeIndexWhenUnused();
    }
    const hits = yield* this.#index.find(query);
    yield;
    return layout(this.#pages, { title: query, query, html: resultsHtml(query, hits) });
  }

  /**
   * Frees the index after a period without searches. Uses `AbortSignal.timeout`, whose timer does not keep the
   * process alive, so a site needs no `close`.
   */
  #freeIndexWhenUnused(): void {
    const searchCount = this.#searchCount;
    AbortSignal.timeout(this.#indexKeptMs).addEventListener("abort", () => {
      if (this.#searchCount === searchCount) this.#index = undefined;
      else this.#freeIndexWhenUnused();
    });
  }

  *#convert(page: BookPage): Job<HttpResponse> {
    const parsed = yield* parseInSteps(page.markdown);
    const html = markdownToHtml(parsed, targetsOf(this.#pages, page));
    yield;
    return layout(this.#pages, { title: page.label, html, page, sections: sectionsOf(parsed) });
  }
}
