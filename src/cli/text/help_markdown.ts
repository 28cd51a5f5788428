/** Converts a help page, in the format that `help_text.ts` describes, to Markdown for the served manual. @module */
import { isHeading, TERM, withExamplesFirst } from "./help_text.ts";

/**
 * The sections whose indented lines are commands. They become code blocks, even if a line looks like a term and its
 * meaning.
 */
const OF_COMMANDS = ["EXAMPLES", "USAGE"];

/** A run of indented lines, a heading, or the lines of a paragraph. */
const BLOCK = /(?:^ .*\n)+|^[A-Z][A-Z ]+\n|(?:^(?![A-Z][A-Z ]+\n)\S.*\n)+/gm;

/** Matches the parts of a sentence that are formatted as code: a command that prints help, or a flag. */
const CODE = /(quartet (?:client )?help [\w@]+(?:[.-]\w+)*|quartet \w+ --help|(?<![\w-])--[a-z][a-z-]*)/;

/** The page as Markdown. Its title is `command`, and the summary from its first line follows. */
export function helpMarkdown(command: string, source: string): string {
  const [title = "", ...lines] = withExamplesFirst(source).split("\n");
  const summary = title.replace(/^.*? – /, "");
  const parts = [`# ${command}`, prose(`${summary.charAt(0).toUpperCase()}${summary.slice(1)}.`)];
  let heading = "";
  for (const [block] of `${lines.join("\n")}\n`.matchAll(BLOCK)) {
    const own = block.trimEnd().split("\n");
    if (isHeading(own[0]!)) {
      heading = own[0]!;
      parts.push(`## ${heading[0]}${heading.slice(1).toLowerCase()}`);
    } else if (!block.startsWith(" ")) parts.push(prose(own.join(" ")));
    else if (!OF_COMMANDS.includes(heading) && own.some((line) => TERM.test(line))) parts.push(table(own));
    else parts.push(["```", ...own.map((line) => line.replace(/^ {1,2}/, "")), "```"].join("\n"));
  }
  return `${parts.join("\n\n")}\n`;
}

function prose(text: string): string {
  const escaped = (part: string): string => part.replaceAll(/[\\`*_[\]<>&#|~]|^[-+]|(?<=^\d+)[.)]/g, "\\$&");
  return text.split(CODE).map((part, index) => index % 2 === 0 ? escaped(part) : `\`${part}\``).join("");
}

/** A table of terms and their meanings, without a header. */
function table(lines: readonly string[]): string {
  const rows: { term: string; meaning: string }[] = [];
  for (const line of lines) {
    const start = TERM.exec(line)?.[0] ?? line;
    const term = start.trim();
    const meaning = line.slice(start.length);
    if (term === "" && rows.length > 0) rows.at(-1)!.meaning += ` ${meaning}`;
    else rows.push({ term, meaning });
  }
  const body = rows.map(({ term, meaning }) =>
    `| \`\` ${term.replaceAll("|", "\\|")} \`\` | ${prose(meaning)} |`
  );
  return ["| | |", "| --- | --- |", ...body].join("\n");
}
