/**
 * Finds the note that a local cluster's start leaves if another cluster of the account has its ports. Clients in that
 * project then send nothing to those ports, because the other cluster would accept their writes. The note lists the
 * ports, and the next successful start removes it. `quartet.py` reads it too.
 * @module
 */
import { dirname, join } from "@std/path";
import { advised, type Problem } from "../../base/problem.ts";
import { shellWord } from "../../base/shell_word.ts";
import { recordDirectories } from "./local_record.ts";
import { ifReadable, ownUid } from "./state_directory.ts";

/** The cluster files that make a directory a project, in the order in which commands choose them. */
const PROJECT_FILES = ["cluster.toml", "quartet-local/cluster.toml"];

export interface RefusedStart {
  readonly problem: Problem;
  readonly ports: readonly number[];
}

/** The places for the note of a cluster file. The second is used if the first cannot be written. */
export function refusalNotes(file: string): string[] {
  return Object.values(recordDirectories(file)).map((directory) => join(directory, "refused"));
}

export function refusedStartOf(file: string): RefusedStart | undefined {
  for (const note of refusalNotes(file)) {
    const found = ifReadable(note, () => ({
      text: Deno.readTextFileSync(note),
      uid: Deno.statSync(note).uid,
    }));
    // Ignore another account's note. Otherwise one in /tmp could stop the programs of everybody below it.
    if (found === undefined || found.uid !== (ownUid() ?? found.uid)) continue;
    const problem = advised(
      `nothing was sent: the start of the local cluster in ${dirname(file)} was refused, because another ` +
        "cluster of yours had its ports",
      `start it again, or to use the other cluster from here: rm ${shellWord(note)}`,
    );
    return { problem, ports: found.text.split(" ").map(Number) };
  }
  return undefined;
}

/** The refused start of the nearest project at or above the working directory. */
export function refusedStartHere(): RefusedStart | undefined {
  let directory = ifReadable(".", () => Deno.realPathSync("."));
  while (directory !== undefined) {
    for (const file of PROJECT_FILES.map((name) => join(directory!, name))) {
      const refused = [file, ...startedFilesIn(dirname(file))].map(refusedStartOf).find(Boolean);
      if (refused !== undefined || ifReadable(file, () => Deno.statSync(file))) return refused;
    }
    directory = dirname(directory) === directory ? undefined : dirname(directory);
  }
  return undefined;
}

/** The notes that a successful start on these ports outdates: its own, and those of its neighbours for the same ports. */
export function outdatedNotes(file: string, ports: readonly number[]): string[] {
  const neighbours = startedFilesIn(dirname(file))
    .filter((each) => refusedStartOf(each)?.ports.some((port) => ports.includes(port)));
  return [file, ...neighbours].flatMap(refusalNotes);
}

/** The cluster files in a directory for which a start has left something, whatever their names. */
function startedFilesIn(directory: string): string[] {
  const records = join(directory, ".quartet");
  return ifReadable(records, () => [...Deno.readDirSync(records)].map(({ name }) => join(directory, name))) ??
    [];
}
