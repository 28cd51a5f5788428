/** `quartet replica verify`: checks the whole data directory of a stopped replica. @module */
import { replicaDataAt } from "../../local/data_pointer.ts";
import { resolve } from "@std/path";
import { counted } from "../../../base/counted.ts";
import { bytesText } from "../../../view/machines.ts";
import { type Arguments, UsageError } from "../../text/arguments.ts";
import type { Output } from "../../text/output.ts";
import { printable } from "../../../base/printable.ts";
import { Progress } from "../../text/progress.ts";
import { wrapLine } from "../../text/table.ts";
import type { LocalVerb } from "../../text/verb.ts";
import { exitOf, FAIL_EXIT, type Finding, findingLine, findingsObject } from "../finding.ts";
import { InspectionRefusedError, refusalOf, StoppedDirectory } from "./stopped_directory.ts";
import { DAMAGE_MEND, Verification } from "./verification.ts";

/** Width of the longest topic. */
const TOPIC_WIDTH = "identity".length;

/** The `verify` subcommand. */
export const VERIFY: LocalVerb = {
  name: "verify",
  words: "",
  summary: "checks the data directory of a stopped replica",
  details:
    `Reads all data of the replica: its identity, the manifest, each block of each table, and the log. It also
checks that the tables of each level except 0 are sorted and share no keys. It needs no cluster file, and
changes nothing. While it runs, the replica cannot start.

Each line is ok, warn or FAIL. For a damaged file, the line gives the name and the offset of the first error.

Exits with 0 if all data is intact, 5 if a replica uses the directory, 9 if data is damaged, and 64 if
DIR is not a data directory or cannot be read.

EXAMPLES
  quartet replica verify --data data/r1
  quartet replica verify --data /var/lib/quartet/r1 --json`,
  flags: {
    data: { value: "DIR", help: "data directory" },
    json: { help: "print one JSON object" },
    help: { help: "show this text", short: "h" },
  },
  run: verify,
};

async function verify(given: Arguments, output: Output): Promise<number> {
  const path = dataOf(given, "verify");
  const findings: Finding[] = [];
  let verification: Verification | undefined;
  try {
    using directory = await StoppedDirectory.open(resolve(path));
    using progress = new Progress(output);
    const total = output.isJson ? 0 : await directory.dataBytes();
    let done = 0;
    verification = new Verification(directory, (bytes) => {
      done += bytes;
      progress.show(() => `${Math.min(99, Math.floor(100 * done / total))} % of ${bytesText(total)} checked`);
    });
    for await (const finding of verification.run()) {
      findings.push(finding);
      progress.clear();
      show(finding, output);
    }
  } catch (cause) {
    const refusal = refusalOf(cause, path);
    if (!(refusal instanceof InspectionRefusedError)) throw refusal;
    findings.push(refusal.finding);
    show(refusal.finding, output);
  }
  const exit = exitOf(findings);
  if (output.isJson) {
    output.json({ ...findingsObject(findings, verification?.owner?.id), directory: path });
  } else if (exit === 0 || exit === FAIL_EXIT.damaged) {
    output.line(wrapLine(printable(summaryOf(findings, path)), output.widthOut));
  }
  return exit;
}

/** The value of `--data`. Throws `UsageError` if the flag is missing, or if there are other arguments. */
export function dataOf({ flags, words }: Arguments, name: string): string {
  const data = flags.get("data");
  const [word] = words;
  if (data !== undefined && word === undefined) return replicaDataAt(data, { isNamed: true });
  const example = `quartet replica ${name} --data ${data ?? word ?? "data/r1"}`;
  throw new UsageError(
    word === undefined
      ? `--data DIR is missing: ${example}`
      : `${name} takes no arguments, but "${word}" was given: ${example}`,
  );
}

/** Prints a finding. The fix for damaged data is printed only in the summary. */
function show(finding: Finding, output: Output): void {
  if (output.isJson) return;
  const shown = finding.exit === FAIL_EXIT.damaged ? { ...finding, mend: undefined } : finding;
  output.line(wrapLine(findingLine(shown, output.paintOut, TOPIC_WIDTH), output.widthOut));
}

function summaryOf(findings: readonly Finding[], path: string): string {
  const damages = findings.filter(({ exit }) => exit === FAIL_EXIT.damaged);
  if (damages.length === 0) return `${path} is intact`;
  const files = new Set(damages.map(({ file }) => file)).size;
  return `${path} is damaged: ${counted(files, "file")}. Nothing was changed; ${DAMAGE_MEND}`;
}
