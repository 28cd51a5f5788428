/**
 * The search of the manual. The library MiniSearch scores each passage (a paragraph, list item, table row or block
 * of code) for each term of a query. A section ranks high if it has all the terms, and most if one passage has them.
 * @module
 */
import MiniSearch, { type SearchResult } from "minisearch";
import { parseInSteps, type Section, sectionsOf } from "../pages/markdown.ts";
import type { BookPage } from "./book.ts";
import type { Job } from "../pages/sliced_jobs.ts";
import { namesOf, synonymsOf, termsOf } from "./terms.ts";

/**
 * Maximum number of terms in a query. Further terms are ignored to limit the work, because searching needs no
 * secret.
 */
const TERMS_MAX = 12;
const HITS_MAX = 20;

/** How much a term counts in the heading of the section and in the title of the page, compared with the text. */
const BOOST = { heading: 2, title: 0.7 };

/** How much a synonym counts, compared with the term itself. */
const SYNONYM_WEIGHT = 0.6;

/** The score bonus for each pair of terms that are adjacent both in the query and in the passage or its heading. */
const PAIR_GAIN = 0.3;

/**
 * The factor on a passage's score if the passage is the glossary's definition of the query, or contains an identifier
 * from the query, such as `no_leader`.
 */
const EXACT_WEIGHT = 3;

/** These pages rank lower, because they are long and mention everything, but are seldom the place to begin. */
const SPECIAL_PAGES = ["protocol", "reference", "http_reference", "upgrade", "changelog"];
const SPECIAL_WEIGHT = 0.7;

/** A section that matches a query. */
export interface Hit {
  readonly page: BookPage;
  readonly section: Section;
  /** The passage that matches best, or the first one if the heading has all terms. */
  readonly passage: string;
  /** The terms of the manual that have matched. */
  readonly terms: ReadonlySet<string>;
}

interface Passage {
  readonly page: BookPage;
  readonly section: Section;
  readonly text: string;
  /** The terms of the heading and of the text, in order and each between spaces, for finding adjacent query terms. */
  readonly sequence: string;
}

/** A passage with its score for each term of the query. */
interface Scored {
  readonly passage: Passage;
  readonly scores: number[];
}

/** An index of all pages. */
export class ManualSearch {
  readonly #passages: Passage[] = [];
  /** The index. It only splits at spaces, because `termsOf` has already turned its fields and queries into terms. */
  readonly #index = new MiniSearch({
    fields: ["heading", "title", "text"],
    tokenize: (terms) => terms.split(" "),
    searchOptions: { boost: BOOST },
  });

  static *of(pages: readonly BookPage[]): Job<ManualSearch> {
    const search = new ManualSearch();
    for (const page of pages) {
      for (const section of sectionsOf(yield* parseInSteps(page.markdown))) {
        yield;
        search.#add(page, section);
      }
    }
    return search;
  }

  /** The best sections for a query, the best first. */
  *find(query: string): Job<Hit[]> {
    const wanted = [...new Set(termsOf(query))].slice(0, TERMS_MAX);
    const names = namesOf(query).slice(0, TERMS_MAX);
    const terms = new Set<string>();
    const found = new Map<number, Scored>();
    for (const [at, term] of wanted.entries()) {
      for (const { id, score, terms: matched } of this.#matches(term)) {
        const scored = found.get(id) ?? { passage: this.#passages[id]!, scores: wanted.map(() => 0) };
        scored.scores[at] = Math.max(scored.scores[at]!, score);
        found.set(id, scored);
        for (const each of matched) terms.add(each);
      }
      yield;
    }
    const sections = Map.groupBy(found.values(), ({ passage }) => passage.section);
    const choices = wanted.map((term) => [term, ...synonymsOf(term)].map(RegExp.escape).join("|"));
    const pairs = choices.slice(1).map((choice, at) => new RegExp(` (?:${choices[at]}) (?:${choice}) `));
    const ranked = [...sections.values()].map((own) => rank(own, wanted, { names, pairs }));
    return ranked.sort((one, other) => other.score - one.score).slice(0, HITS_MAX)
      .map(({ best: { page, section, text } }) => {
        const isAnswer = new Set(wanted).isSubsetOf(new Set(termsOf(section.heading)));
        return { page, section, passage: isAnswer ? section.passages[0] ?? text : text, terms };
      });
  }

  #add(page: BookPage, section: Section): void {
    const [heading, title] = [section.heading, page.title].map((text) => termsOf(text).join(" "));
    for (const text of section.passages.length === 0 ? [""] : section.passages) {
      const terms = termsOf(text).join(" ");
      this.#index.add({ id: this.#passages.length, heading, title, text: terms });
      this.#passages.push({ page, section, text, sequence: ` ${heading} ${terms} ` });
    }
  }

  /** The passages with a term or its synonyms. An unknown term may be the start of a word, or have a typo. */
  #matches(term: string): SearchResult[] {
    const lists = [term, ...synonymsOf(term)].map((each) => this.#index.search(each));
    const rarityOf = (count: number): number => Math.log(1 + this.#passages.length / count);
    // Score each synonym as if it were the most common word of its group. Otherwise, in a search for "replica", the
    // few passages that happen to say "node" would outrank all others.
    const commonRarity = rarityOf(Math.max(...lists.map(({ length }) => length)));
    const known = lists.flatMap((results, at) => {
      const weight = at === 0 ? 1 : SYNONYM_WEIGHT * commonRarity / rarityOf(results.length);
      return results.map((result) => ({ ...result, score: weight * result.score }));
    });
    if (known.length > 0 || !/^[a-z]{3,20}$/.test(term)) return known;
    return this.#index.search(term, { prefix: true, fuzzy: term.length > 4 && 0.2, maxFuzzy: 2 });
  }
}

/** Scores a section, given its passages that match, and finds the best of them. */
function rank(
  passages: readonly Scored[],
  wanted: readonly string[],
  { names, pairs }: { readonly names: readonly string[]; readonly pairs: readonly RegExp[] },
): { best: Passage; score: number } {
  const weightOf = (passage: Passage): number =>
    defines(passage, wanted) || names.some((name) => passage.text.includes(name)) ? EXACT_WEIGHT : 1;
  const own = passages.map(({ passage, scores }) => {
    const gain = PAIR_GAIN * pairs.filter((pair) => pair.test(passage.sequence)).length;
    return total(scores) * (1 + gain) * weightOf(passage);
  });
  const top = Math.max(...own);
  const best = passages[own.indexOf(top)]!.passage;
  const together = total(wanted.map((_, at) => Math.max(...passages.map(({ scores }) => scores[at]!))));
  const score = top + together * weightOf(best);
  return { best, score: score * (SPECIAL_PAGES.includes(best.page.name) ? SPECIAL_WEIGHT : 1) };
}

/** Whether a passage is the glossary's row for exactly these terms. A row reads "replica, member – one server …". */
function defines({ page, text }: Passage, wanted: readonly string[]): boolean {
  if (page.name !== "glossary") return false;
  return text.split(" – ")[0]!.split(",").some((word) => termsOf(word).join(" ") === wanted.join(" "));
}

/** The sum of the scores, which falls steeply with each term that is missing. */
function total(scores: readonly number[]): number {
  const share = scores.filter((score) => score > 0).length / scores.length;
  return share * share * scores.reduce((sum, score) => sum + score, 0);
}
