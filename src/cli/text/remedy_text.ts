/**
 * Adapts a remedy (a command that is suggested to fix a problem) to the user's command line, for example by adding the
 * user's `--config`, so that the command cannot act on another cluster.
 * @module
 */
import { printable } from "../../base/printable.ts";
import { type Remedy, startedBy, startFlagsOf, withSecrets } from "../../protocol/remedy.ts";
import type { Arguments } from "./arguments.ts";
import { flagWords } from "./shell.ts";

const ACCESS_FLAGS = ["config", "connect", "tls", "authority"];

export interface Invocation {
  /** The flags of the client. */
  readonly flags: Arguments["flags"];
  /**
   * Variable assignments to put before a command that starts a replica, each followed by a space. Without them, the
   * replica would start without a secret. See `secretWords`.
   */
  readonly secrets?: string;
  /** Set if the user has started a local cluster from the client's file. */
  readonly local?: {
    /** The `--config` and `--data` flags that select the local cluster, each preceded by a space. */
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
    // All replicas are down, so none can report the command that started it. Build the start command from what the
    // client knows.
    const start = isLocal ? startedBy(remedy, `quartet replica --local start${local.words}`) : remedy;
    return withSecrets(start, secrets);
  }
  const restart = localRestart(on, { flags, local });
  return restart === undefined ? remedy : startedBy(remedy, restart);
}

/**
 * The command that restarts these replicas, whether they are dead or paused. Undefined unless the supervisor of the
 * user's local cluster runs them all.
 */
export function localRestart(
  ids: readonly string[],
  { local }: Invocation,
  program = "quartet",
): string | undefined {
  if (!local?.hasSupervisor || !ids.every((id) => local.ids.includes(id))) return undefined;
  return `${program} replica --local restart ${ids.join(" ")}${local.words}`;
}

/**
 * Lines that show the whole command of a remedy that starts a replica with a flag such as `--rebuild`, because the
 * error message names only the flag. Empty for any other remedy.
 */
export function startLines(remedy: Remedy | undefined): string[] {
  if (remedy === undefined || !startFlagsOf(remedy)) return [];
  const { text, loses, command, on = [] } = remedy;
  const where = `${on.length > 1 ? "machines" : "machine"} of ${on.join(" ")}`;
  return [`with this start on the ${where}, ${text}${loses ? `; it gives up ${loses}` : ""}:`, `  ${command}`]
    .map(printable);
}
