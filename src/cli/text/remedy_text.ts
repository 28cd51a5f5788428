/** Fits a remedy to the way in which the user has reached the cluster, so that it cannot act on another one. @module */
import { printable } from "../../base/printable.ts";
import { type Remedy, startedBy, startFlagsOf, withSecrets } from "../../protocol/remedy.ts";
import type { Arguments } from "./arguments.ts";
import { flagWords } from "./shell.ts";

const ACCESS_FLAGS = ["config", "connect", "tls", "authority"];

export interface Invocation {
  /** The flags of the client. */
  readonly flags: Arguments["flags"];
  /** The assignments without which the replicas of the client's file would start open, each before a space. */
  readonly secrets?: string;
  /** Set if the user has started a local cluster from the client's file. */
  readonly local?: {
    /** The `--config` and `--data` that name it, each after a space. */
    readonly words: string;
    readonly ids: readonly string[];
    readonly hasSupervisor: boolean;
    /** What the user types to run this program, if that is not `quartet`. */
    readonly program?: string;
  } | undefined;
}

export function typedRemedy(
  remedy: Remedy,
  { flags, local, secrets = "" }: Invocation,
  { isAnyUp = true } = {},
): Remedy {
  const { command, on = [] } = remedy;
  if (startFlagsOf(remedy) === undefined) {
    const missing = ACCESS_FLAGS.filter((name) => !command.split(" ").includes(`--${name}`));
    const client = ["quartet client", ...flagWords(flags, missing)];
    return { ...remedy, command: command.replace(/^quartet client/, () => client.join(" ")) };
  }
  const isLocal = local !== undefined && on.every((id) => local.ids.includes(id));
  if (!isAnyUp) {
    // No replica can tell how it was started.
    const start = isLocal ? startedBy(remedy, `quartet replica --local start${local.words}`) : remedy;
    return withSecrets(start, secrets);
  }
  const restart = localRestart(on, { flags, local });
  return restart === undefined ? remedy : startedBy(remedy, restart);
}

/** The command that starts these replicas, dead or paused; undefined unless the user's supervisor runs them. */
export function localRestart(
  ids: readonly string[],
  { local }: Invocation,
  program = "quartet",
): string | undefined {
  if (!local?.hasSupervisor || !ids.every((id) => local.ids.includes(id))) return undefined;
  return `${program} replica --local restart ${ids.join(" ")}${local.words}`;
}

/** A message names only the flag that a start needs. These lines have the whole command; other remedies get none. */
export function startLines(remedy: Remedy | undefined): string[] {
  if (remedy === undefined || !startFlagsOf(remedy)) return [];
  const { text, loses, command, on = [] } = remedy;
  const where = `${on.length > 1 ? "machines" : "machine"} of ${on.join(" ")}`;
  return [`with this start on the ${where}, ${text}${loses ? `; it gives up ${loses}` : ""}:`, `  ${command}`]
    .map(printable);
}
