/** The pages of the served manual: its topics, then the help of the commands, and the links between them. @module */
import type { CommandHelp } from "../../manual/command_help.ts";
import { manualPage, manualTopics } from "../../manual/manual.ts";
import { PICTURES } from "../../manual/pictures/pictures.ts";
import type { Figure, Targets } from "../pages/markdown.ts";

/** One page of the served manual. */
export interface BookPage {
  /** The last segment of its path: `tour`, or `quartet-client-get` for the help of a command. */
  readonly name: string;
  /** Its short name in the list of pages, such as `Tour` or `get`. */
  readonly label: string;
  /** Its full name, used outside that list, such as `Tour` or `quartet client get`. */
  readonly title: string;
  readonly summary?: string;
  readonly section: string;
  readonly markdown: string;
  /** Set for the help of a command. */
  readonly help?: string;
}

/** All pages, in reading order. */
export function bookPages(commands: readonly CommandHelp[]): BookPage[] {
  const topics = manualTopics().map(({ name, title: summary, section }) => {
    const markdown = manualPage(name)!;
    const title = markdown.slice("# ".length, markdown.indexOf(":"));
    return { name, label: title, title, summary, section, markdown };
  });
  const helps = commands.map(({ command, section, text, markdown }) => {
    const label = command.replace(/^quartet (client |help )?/, "");
    return { name: nameOf(command), label, title: command, section, markdown, help: text };
  });
  return [...topics, ...helps];
}

export function pathOf({ name }: BookPage): string {
  return `/manual/${name}`;
}

/** Finds a page by its name, or by the target of a link such as `tour.md`. */
export function findPage(pages: readonly BookPage[], target: string): BookPage | undefined {
  const wanted = target.toLowerCase().replace(/(\.md)?(#.*)?$/, "");
  return pages.find(({ name }) => name === wanted);
}

/** Resolves the links, code spans and pictures in the page `own`. */
export function targetsOf(pages: readonly BookPage[], own: BookPage): Targets {
  return {
    link: (target) => {
      if (/^(#|https?:\/\/)/.test(target)) return target;
      const page = findPage(pages, target);
      return page && pathOf(page) + (/#.*/.exec(target)?.[0] ?? "");
    },
    code: (code) => {
      const page = namesFor(code).map((name) => findPage(pages, name)).find((each) => each !== undefined);
      return page === undefined || page === own ? undefined : pathOf(page);
    },
    picture: figureOf,
  };
}

function nameOf(command: string): string {
  return command.replaceAll(/[ -]+/g, "-");
}

/** The names of the pages that a code span such as `quartet help tour` may link to, the best match first. */
function namesFor(code: string): string[] {
  const topic = /^quartet help (\w+)$/.exec(code)?.[1];
  if (topic !== undefined) return [nameOf(code), `quartet-${topic}`, topic];
  const verb = /^(?:quartet client )?help ([\w-]+)$/.exec(code)?.[1];
  if (verb !== undefined) return [`quartet-client-${verb}`];
  if (/^quartet( [\w -]+)? --help$/.test(code)) return [nameOf(code.replace(/ --help$/, ""))];
  return /^quartet (client|replica) [\w-]+$/.test(code) ? [nameOf(code)] : [];
}

function figureOf(target: string): Figure | undefined {
  const found = Object.entries(PICTURES).find(([name]) => target === `pictures/${name}.svg`)?.[1];
  return found && { svg: found.svg, href: found.playground && `/playground#${found.playground}` };
}
