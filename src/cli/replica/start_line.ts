/**
 * Reads the startup options from a replica's command line, and builds the command that starts the replica again.
 *
 * @module
 */
import { join, resolve } from "@std/path";
import type { Consents } from "../../start/consent.ts";
import { hasView, isSwitchedOn, VIEW_ENVIRONMENT } from "../../start/view_start.ts";
import { dataFolderOf, replicaDataAt } from "../local/data_pointer.ts";
import { type Arguments, UsageError } from "../text/arguments.ts";
import { flagWords, secretWords } from "../text/shell.ts";
import { shellWord } from "../../base/shell_word.ts";
import type { Exposure } from "./exposure.ts";

type Flags = Arguments["flags"];
type Environment = ReadonlyMap<string, string>;

const VARIABLES = ["QUARTET_LISTEN", "QUARTET_LISTEN_HTTP", "QUARTET_INSECURE"];

/** Whether environment variables replace the cluster file. */
export function isViewStart(flags: Flags, environment: Environment): boolean {
  return !flags.has("config") && !flags.has("id") && hasView(environment);
}

/** What allows this start to serve everybody without a secret. Throws `UsageError`. */
export function insecureIn(flags: Flags, environment: Environment): Exposure["insecureBy"] {
  const variable = isSwitchedOn(environment, "QUARTET_INSECURE");
  if (!variable.ok) throw new UsageError(variable.failure);
  if (flags.has("insecure")) return "flag";
  return variable.value ? "variable" : undefined;
}

export function dataDirectoryOf(flags: Flags, path: string, id: string): string {
  const place = resolve(flags.get("data") ?? join(dataFolderOf(path), id));
  return replicaDataAt(place, { isNamed: flags.has("data") });
}

export function consentsIn(flags: Flags): Consents {
  const acceptLoss = flags.get("accept-loss")?.split(",").map((name) => name.trim()) ?? [];
  return { isRebuilt: flags.has("rebuild"), acceptLoss };
}

/**
 * The shell command that starts this replica again from any working directory. It omits the flags that are meant
 * for a single start, such as `--rebuild`.
 */
export function usualCommand(
  flags: Flags,
  environment: Environment,
  { path, dataDirectory }: { readonly path: string; readonly dataDirectory: string },
): string {
  const isView = isViewStart(flags, environment);
  const variables = [...isView ? VIEW_ENVIRONMENT.map(([name]) => name) : [], ...VARIABLES].flatMap(
    (name) => {
      const value = environment.get(name)?.trim();
      return value ? `${name}=${shellWord(value)}` : [];
    },
  );
  const given = new Map(flags).set("data", dataDirectory);
  if (!isView) given.set("config", resolve(path));
  if (flags.has("log")) given.set("log", resolve(flags.get("log")!));
  const kept = ["config", "id", "data", "listen", "listen-http", "log", "log-format", "insecure"];
  return [...variables, ...secretWords(environment), "quartet replica", ...flagWords(given, kept)].join(" ");
}
