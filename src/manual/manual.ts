/**
 * The user manual. The pages in this folder are imported as text, so the binary contains the manual and every
 * replica can serve it.
 * @module
 */
import applications from "./applications.md" with { type: "text" };
import backup from "./backup.md" with { type: "text" };
import changelog from "./changelog.md" with { type: "text" };
import client from "./client.md" with { type: "text" };
import concepts from "./concepts.md" with { type: "text" };
import configuration from "./configuration.md" with { type: "text" };
import containers from "./containers.md" with { type: "text" };
import course from "./course.md" with { type: "text" };
import experiments from "./experiments.md" with { type: "text" };
import failures from "./failures.md" with { type: "text" };
import faults from "./faults.md" with { type: "text" };
import frameworks from "./frameworks.md" with { type: "text" };
import glossary from "./glossary.md" with { type: "text" };
import guarantees from "./guarantees.md" with { type: "text" };
import histories from "./histories.md" with { type: "text" };
import http from "./http.md" with { type: "text" };
import httpReference from "./http_reference.md" with { type: "text" };
import install from "./install.md" with { type: "text" };
import lab from "./lab.md" with { type: "text" };
import limits from "./limits.md" with { type: "text" };
import migration from "./migration.md" with { type: "text" };
import monitoring from "./monitoring.md" with { type: "text" };
import networking from "./networking.md" with { type: "text" };
import operation from "./operation.md" with { type: "text" };
import protocol from "./protocol.md" with { type: "text" };
import proving from "./proving.md" with { type: "text" };
import python from "./python.md" with { type: "text" };
import recipes from "./recipes.md" with { type: "text" };
import reconfiguration from "./reconfiguration.md" with { type: "text" };
import reference from "./reference.md" with { type: "text" };
import scenarios from "./scenarios.md" with { type: "text" };
import security from "./security.md" with { type: "text" };
import teaching from "./teaching.md" with { type: "text" };
import tour from "./tour.md" with { type: "text" };
import troubleshooting from "./troubleshooting.md" with { type: "text" };
import upgrade from "./upgrade.md" with { type: "text" };
import watches from "./watches.md" with { type: "text" };

/** One page of the manual. */
export interface Topic {
  /** The word that names the page in commands and paths, such as `tour`. */
  readonly name: string;
  /** The page heading without the topic name, such as `five minutes` for `# Tour: five minutes`. */
  readonly title: string;
  readonly section: string;
}

/** The pages as Markdown, by section and topic, in reading order. */
const SECTIONS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  Start: { tour, course, install, lab, experiments, teaching },
  Concepts: { concepts, guarantees },
  Build: { applications, watches, failures, recipes, frameworks, python, http, protocol, proving },
  Operate: {
    operation,
    monitoring,
    reconfiguration,
    security,
    backup,
    migration,
    upgrade,
    containers,
    networking,
    troubleshooting,
  },
  Reference: {
    client,
    reference,
    http_reference: httpReference,
    configuration,
    faults,
    histories,
    scenarios,
    limits,
    glossary,
    changelog,
  },
};

const PAGES: ReadonlyMap<string, string> = new Map(Object.values(SECTIONS).flatMap(Object.entries));

/** All topics, in reading order. */
export function manualTopics(): Topic[] {
  return Object.entries(SECTIONS).flatMap(([section, pages]) =>
    Object.entries(pages).map(([name, text]) => ({ name, section, title: /: (.*)/.exec(text)![1]! }))
  );
}

/**
 * Returns the page of a topic as Markdown. Also accepts the target of a link between pages, such as `tour.md` or
 * `http.md#access`.
 */
export function manualPage(topic: string): string | undefined {
  return PAGES.get(topic.toLowerCase().replace(/(\.md)?(#.*)?$/, ""));
}

/** The page of a topic for a terminal: its Markdown, with the caption of each picture in the picture's place. */
export function manualText(topic: string): string | undefined {
  return manualPage(topic)?.replaceAll(/^!\[((?:.|\n(?!\n))*?)\]\(pictures\/[\w-]+\.svg\)$/gm, "$1");
}
