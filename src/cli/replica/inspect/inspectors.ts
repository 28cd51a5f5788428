/** The subcommands of `quartet replica`, which read the data directory of a stopped replica. @module */
import { flagLines } from "../../text/help_text.ts";
import type { LocalVerb } from "../../text/verb.ts";
import { DUMP } from "./dump.ts";
import { VERIFY } from "./verify.ts";

/** The subcommands that read a data directory. */
export const INSPECTORS: readonly LocalVerb[] = [VERIFY, DUMP];

/** The help page of one subcommand. */
export function inspectorPage({ name, summary, flags, details }: LocalVerb): string {
  return [
    `quartet replica ${name} – ${summary}`,
    "",
    "USAGE",
    `  quartet replica ${name} --data DIR [FLAG…]`,
    "",
    "FLAGS",
    ...flagLines(flags),
    "",
    "DESCRIPTION",
    details,
  ].join("\n");
}
