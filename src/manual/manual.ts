/**
 * The manual for users. The pages of this folder are imported as text, so that the manual is part of the
 * binary and of each replica.
 * @module
 */
import applications from "./applications.md" with { type: "text" };
import client from "./client.md" with { type: "text" };
import configuration from "./configuration.md" with { type: "text" };
import faults from "./faults.md" with { type: "text" };
import guarantees from "./guarantees.md" with { type: "text" };
import http from "./http.md" with { type: "text" };
import limits from "./limits.md" with { type: "text" };
import operation from "./operation.md" with { type: "text" };
import proving from "./proving.md" with { type: "text" };
import tour from "./tour.md" with { type: "text" };
import troubleshooting from "./troubleshooting.md" with { type: "text" };

/** One page of the manual. */
export interface Topic {
  /** The word that names the page in commands and paths, such as `tour`. */
  readonly name: string;
  /** The subject of the page: the heading `# Tour: five minutes` without its first word. */
  readonly title: string;
}

/** The pages as Markdown by topic, in reading order. */
const PAGES: ReadonlyMap<string, string> = new Map(Object.entries({
  tour,
  guarantees,
  configuration,
  operation,
  client,
  applications,
  http,
  faults,
  troubleshooting,
  limits,
  proving,
}));

/** All topics, in reading order. */
export function manualTopics(): Topic[] {
  return [...PAGES].map(([name, text]) => {
    const heading = text.slice(0, text.indexOf("\n"));
    return { name, title: heading.slice(heading.indexOf(": ") + ": ".length) };
  });
}

/**
 * The page of a topic as Markdown. Links between pages have the form `tour.md`, so this form of the name is
 * accepted too.
 */
export function manualPage(topic: string): string | undefined {
  return PAGES.get(topic.toLowerCase().replace(/\.md$/, ""));
}
