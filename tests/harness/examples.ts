/** The commands of a page, and the output that it shows for them. @module */

/** A command of a page with the output that the page shows. */
export interface Example {
  readonly line: number;
  readonly command: string;
  /** Undefined if the page shows no output. */
  readonly expected?: readonly string[];
}

/** Whether a command goes on in the next line: after a backslash, or within a here-document. */
function isUnfinished(command: string): boolean {
  return command.endsWith("\\") || (command.includes("<<EOF") && !command.endsWith("\nEOF"));
}

/** The commands of all ```console blocks, which begin with `$ `. */
export function consoleExamplesOf(page: string): Example[] {
  const examples: { line: number; command: string; expected: string[] }[] = [];
  let isConsole = false;
  for (const [index, text] of page.split("\n").entries()) {
    if (text.startsWith("```")) isConsole = text === "```console";
    else if (isConsole && isUnfinished(examples.at(-1)?.command ?? "")) {
      examples.at(-1)!.command += `\n${text}`;
    } else if (isConsole && text.startsWith("$ ")) {
      examples.push({ line: index + 1, command: text.slice(2), expected: [] });
    } else if (isConsole) examples.at(-1)!.expected.push(text);
  }
  return examples;
}

/**
 * The pattern of an output. `…` matches any text within a line, and any lines if it is alone on its line. The
 * number of spaces does not matter.
 */
export function patternOf(expected: readonly string[]): RegExp {
  const lines = expected.map((line) => {
    if (line === "…") return "(?:.*\n)*";
    const parts = spaced(line).split("…").map((part) => part.replaceAll(/[.*+?^${}()|[\]\\]/g, "\\$&"));
    return `${parts.join(".*")}\n`;
  });
  return new RegExp(`^${lines.join("")}$`);
}

export function spaced(text: string): string {
  return text.replaceAll(/ +/g, " ").replaceAll(/ $/gm, "");
}
