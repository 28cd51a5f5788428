/** Runs one verb from the shell, on the cluster that the flags name. @module */
import { Caller } from "../client/caller.ts";
import { accessOf } from "./cluster/access.ts";
import { findCoordinator } from "./cluster/present.ts";
import { type Arguments, type Flags, parseTimeoutMs } from "./text/arguments.ts";
import type { Output } from "./text/output.ts";
import type { Verb } from "./text/verb.ts";
import { ProcessInterrupt, reportStopped } from "./text/interrupt.ts";

/** Flags of all verbs that need a cluster. */
export const CLIENT_FLAGS: Flags = {
  config: { value: "FILE", help: "cluster file (default: cluster.toml, or that of quartet replica --local)" },
  connect: { value: "HOST:PORT", help: "address of one replica, instead of the addresses in a cluster file" },
  coordinator: {
    value: "ID",
    help: "replica that receives the request (default: the first reachable replica)",
  },
  keyspace: { value: "KEYSPACE", help: "keyspace (default: default_keyspace of the cluster)" },
  timeout: { value: "TIME", help: "time to wait, such as 500ms, 2s, 1m; at least 100ms" },
  tls: { help: "never connect without TLS, as with a token or cluster file that says so" },
  authority: {
    value: "FILE",
    help: "certificate of the authority, for replicas that have certificate files",
  },
  json: { help: "print JSON to stdout, and nothing else" },
  help: { help: "show this text, or the help of a verb", short: "h" },
};

/** The value of `--timeout`. Throws `UsageError`. */
export function timeoutIn(flags: Arguments["flags"]): number | undefined {
  const text = flags.get("timeout");
  return text === undefined ? undefined : parseTimeoutMs(text);
}

/** Runs a verb, and returns the exit code. `given` has the words after the name of the verb. Throws `UsageError`. */
export async function runVerb(verb: Verb, given: Arguments, output: Output): Promise<number> {
  using interrupt = new ProcessInterrupt();
  const alone = verb.runAlone?.(given, output);
  if (alone !== undefined) return await alone;
  const action = verb.parse(given);
  const keyspace = given.flags.get("keyspace");
  const timeoutMs = timeoutIn(given.flags);
  const { options, config, file, found, credentials, isGuessed } = await accessOf(
    given.flags,
    timeoutMs,
    output,
  );
  // Say which cluster file was found only for `status`. Otherwise a shell script would print the note for every
  // command.
  if (found !== undefined && verb.name === "status") output.note(found);
  const caller = new Caller(options);
  try {
    if (options.coordinator !== undefined) await findCoordinator({ caller, timeoutMs }, options.coordinator);
    return await action({
      caller,
      output,
      config,
      file,
      keyspace,
      timeoutMs,
      credentials,
      isGuessed,
      mayRepeat: true,
      interrupt,
    });
  } catch (error) {
    return reportStopped(error, output);
  } finally {
    caller.close();
  }
}
