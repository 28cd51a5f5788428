/** `init`: writes a new cluster file into the current directory, or prints it. @module */
import { MEMBERS_MAX } from "../../protocol/limits.ts";
import { typedProgram } from "../local/program.ts";
import { type Arguments, UsageError, wordCountError } from "../text/arguments.ts";
import type { Output } from "../text/output.ts";
import type { LocalVerb } from "../text/verb.ts";
import { DEFAULT_FILE } from "./default_file.ts";
import { fileFromBackup } from "./file_from_backup.ts";
import { newClusterFile } from "./new_file.ts";

const REPLICAS_DEFAULT = 3;

/** The `init` verb. */
export const INIT: LocalVerb = {
  name: "init",
  words: "",
  summary: "writes a cluster file with comments, to start a cluster of your own",
  details:
    `Writes cluster.toml into the current directory: replicas on this machine, two keyspaces, and comments on the options that
are changed most. An existing file is never overwritten. "quartet help configuration" explains every key.

EXAMPLES
  quartet client init
  quartet client init --replicas 5
  quartet client init --stdout > other.toml`,
  flags: {
    replicas: { value: "COUNT", help: `number of replicas (default: ${REPLICAS_DEFAULT})` },
    from: { value: "FILE", help: "take the keyspaces and settings of this backup" },
    stdout: { help: "print the file instead of writing it" },
  },
  run: initCommand,
};

async function initCommand({ words, flags }: Arguments, output: Output): Promise<number> {
  if (words.length > 0) throw wordCountError({ name: "init", words: "no arguments" }, words);
  const foreign = [...flags.keys()].find((flag) => flag !== "json" && !Object.hasOwn(INIT.flags, flag));
  if (foreign !== undefined) throw new UsageError(`init takes no --${foreign}`);
  const count = parseReplicaCount(flags.get("replicas") ?? String(REPLICAS_DEFAULT), "replicas");
  const [from, made] = [flags.get("from"), [count, { hasFaults: false }] as const];
  const text = from === undefined ? newClusterFile(...made) : await fileFromBackup(from, ...made);
  if (flags.has("stdout")) {
    if (output.isJson) throw new UsageError("init takes --stdout or --json, not both");
    output.line(text.trimEnd());
    return 0;
  }
  try {
    await Deno.writeTextFile(DEFAULT_FILE, text, { createNew: true });
  } catch (cause) {
    if (cause instanceof Deno.errors.AlreadyExists) {
      throw new UsageError(
        `${DEFAULT_FILE} already exists, and was not changed; to print a new file, run init --stdout`,
      );
    }
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new UsageError(`${DEFAULT_FILE} cannot be written: ${reason}`);
  }
  if (output.isJson) output.json({ ok: true, file: DEFAULT_FILE, replicas: count });
  else {
    const program = typedProgram();
    output.note(`wrote ${DEFAULT_FILE} with ${count} ${count === 1 ? "replica" : "replicas"}. Next:

  ${program} replica --local ${count}    start all replicas on this machine
  ${program} replica --id r1      or start one, in a terminal of its own
  ${program} client put 7 hello   write a key, from another terminal in this directory`);
  }
  return 0;
}

/** Parses a replica count. `flag` names the flag in the error message. Throws `UsageError`. */
export function parseReplicaCount(text: string, flag: string): number {
  const count = /^[0-9]{1,9}$/.test(text) ? Number(text) : 0;
  if (count >= 1 && count <= MEMBERS_MAX) return count;
  throw new UsageError(`--${flag} ${text}: not a number of replicas; allowed: 1 to ${MEMBERS_MAX}`);
}
