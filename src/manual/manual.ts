/**
 * The user manual. The pages in this folder are imported as text, so the binary contains the manual and every
 * replica can serve it.
 * @module
 */
import applications from "./applications.md" with { type: "text" };
import backup from "./backup.md" with { type: "text" };
import client from "./client.md" with { type: "text" };
import configuration from "./configuration.md" with { type: "text" };
import experiments from "./experiments.md" with { type: "text" };
import faults from "./faults.md" with { type: "text" };
import glossary from "./glossary.md" with { type: "text" };
import guarantees from "./guarantees.md" with { type: "text" };
import http from "./http.md" with { type: "text" };
import limits from "./limits.md" with { type: "text" };
import operation from "./operation.md" with { type: "text" };
import proving from "./proving.md" with { type: "text" };
import security from "./security.md" with { type: "text" };
import tour from "./tour.md" with { type: "text" };
import troubleshooting from "./troubleshooting.md" with { type: "text" };

/** One page of the manual. */
export interface Topic {
  /** The word that names the page in commands and paths, such as `tour`. */
  readonly name: string;
  /** The page heading without the topic name, such as `five minutes` for `# Tour: five minutes`. */
  readonly title: string;
}

/** The pages as Markdown by topic, in reading order. */
const PAGES: ReadonlyMap<string, string> = new Map(Object.entries({
  tour,
  experiments,
  guarantees,
  configuration,
  operation,
  security,
  backup,
  client,
  applications,
  http,
  faults,
  troubleshooting,
  limits,
  proving,
  glossary,
}));

/** All topics, in reading order. */
export function manualTopics(): Topic[] {
  return [...PAGES].map(([name, text]) => {
    const heading = text.slice(0, text.indexOf("\n"));
    return { name, title: heading.slice(heading.indexOf(": ") + ": ".length) };
  });
}

/**
 * Returns the page of a topic as Markdown. Also accepts a file name such as `tour.md`, because links between
 * pages use file names.
 */
export function manualPage(topic: string): string | undefined {
  return PAGES.get(topic.toLowerCase().replace(/\.md$/, ""));
}
