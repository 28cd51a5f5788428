/** `keyspace`: creates and drops keyspaces of the running cluster. @module */
import { fail, ok } from "../../base/failure.ts";
import { advised } from "../../base/problem.ts";
import { type ClusterTable, configOf } from "../../config/agreed.ts";
import { lossOf } from "../../placement/dropped.ts";
import type { Objection } from "../../placement/guards.ts";
import type { Agreed } from "../../protocol/agreed.ts";
import { CHANGE_FLAGS, changeConfiguration, changeOptions, commandLine } from "../cluster/change.ts";
import { valueOf, withKeyspace, withoutKeyspace } from "../cluster/edits.ts";
import { type Arguments, UsageError, wordCountError } from "../text/arguments.ts";
import { defineVerb, OTHER_WORDS, WORD } from "../text/syntax.ts";
import type { Action, Verb } from "../text/verb.ts";
import { createFromRest, freeName } from "../../protocol/remedy.ts";

/** The `keyspace` verb. */
export const KEYSPACE: Verb = defineVerb({
  name: "keyspace",
  words: "create|drop NAME [OPTION=VALUE…]",
  summary: "creates and drops keyspaces without downtime",
  details:
    `The options are those of [keyspace.NAME] in the cluster file: keys, mode, replication, partitioner and others; see quartet
help configuration. By default, keys is "text". The data of a dropped keyspace stays on disk, and a later
keyspace of the same name gets it back. drop --purge deletes the data, also of a keyspace that was dropped earlier; it waits for
all replicas, and the name is then free for any mode. A dropped keyspace does not move when replicas leave. If too many have left,
create needs --accept-loss, and gets back what the others have.

EXAMPLES
  quartet client keyspace create carts replication=3 siblings=true
  quartet client keyspace create accounts mode=strong
  quartet client keyspace drop carts
  quartet client keyspace drop carts --purge`,
  commands: ["create", "drop"],
  operands: { name: WORD, given: OTHER_WORDS },
  flags: {
    ...CHANGE_FLAGS,
    purge: { help: "with drop: delete the data, and free the disk" },
    "accept-loss": { help: "with create: take what is left of a dropped keyspace whose replicas have left" },
  },
  prepare({ command, name, given }, flags, typed): Action {
    if (command === "drop" && given.length > 0) throw wordCountError(KEYSPACE, typed.words);
    const options = given.map((word, at): [string, unknown] => {
      const [, option, value] = /^([a-z_]+)=(.+)$/.exec(word) ?? [];
      if (option === undefined) throw new UsageError(`${word}: write OPTION=VALUE, such as replication=3`);
      if (given.slice(0, at).some((earlier) => earlier !== word && earlier.startsWith(`${option}=`))) {
        throw new UsageError(`${option} is given twice; keep one`);
      }
      return [option, valueOf(option, value!)];
    });
    const isPurged = flags.purge;
    if (isPurged && command === "create") throw new UsageError("--purge applies only to keyspace drop");
    if (flags["accept-loss"] && command === "drop") {
      throw new UsageError("--accept-loss applies only to keyspace create");
    }
    const agreed = {
      ...changeOptions(flags),
      ...(command === "create" && { isAgreed: true }),
      ...(isPurged && { purge: [name] }),
      ...(flags["accept-loss"] && { incomplete: [name] }),
    };
    return (call) =>
      changeConfiguration(
        call,
        (current) => {
          const { content, dropped = {} } = current;
          if (command === "create") {
            const next = withKeyspace(content, name, { keys: "text", ...Object.fromEntries(options) });
            const refusal = next.ok && lossProblem(current, next.value, { name, typed });
            return refusal ? fail(refusal) : next;
          }
          const rest = withoutKeyspace(content, name);
          return !rest.ok && isPurged && Object.hasOwn(dropped, name) ? ok(content) : rest;
        },
        agreed,
      );
  },
});

/**
 * The refusal to create a dropped keyspace again if so many replicas with its data have left the cluster that writes
 * may be lost; undefined if it may be created. The replica would refuse too, but only the client can suggest a command
 * with the user's own flags.
 */
function lossProblem(
  current: Agreed,
  content: ClusterTable,
  { name, typed }: { readonly name: string; readonly typed: Arguments },
): Objection | undefined {
  const next = configOf({ content });
  const loss = next.ok ? lossOf(current, next.value.keyspaces.get(name)!) : undefined;
  if (loss === undefined) return undefined;
  const flags = new Map(typed.flags);
  const isAccepted = flags.delete("accept-loss");
  if (loss.isTotal) {
    const command = commandLine("keyspace", {
      words: ["drop", name],
      flags: flags.set("purge", "").set("yes", ""),
    });
    return {
      ...advised(loss.cause, `none remains, so first free the name: ${command}`),
      remedy: freeName(name, command),
    };
  }
  if (isAccepted) return undefined;
  const command = commandLine("keyspace", { ...typed, flags: flags.set("accept-loss", "") });
  return {
    ...advised(loss.cause, `get back what the others have: ${command}`),
    remedy: createFromRest(name, loss.left, command),
  };
}
