/** `keyspace`: creates and drops keyspaces of the running cluster. @module */
import { ok } from "../../base/failure.ts";
import { CHANGE_FLAGS, changeConfiguration, changeOptions } from "../cluster/change.ts";
import { valueOf, withKeyspace, withoutKeyspace } from "../cluster/edits.ts";
import { UsageError, wordCountError } from "../text/arguments.ts";
import { defineVerb, OTHER_WORDS, WORD } from "../text/syntax.ts";
import type { Action, Verb } from "../text/verb.ts";

/** The `keyspace` verb. */
export const KEYSPACE: Verb = defineVerb({
  name: "keyspace",
  words: "create|drop NAME [OPTION=VALUE…]",
  summary: "creates and drops keyspaces without downtime",
  details:
    `The options are those of [keyspace.NAME] in the cluster file: keys, mode, replication, partitioner and others; see quartet
help configuration. By default, keys is "text". The data of a dropped keyspace stays on disk, and a later
keyspace of the same name gets it back. drop --purge deletes the data, also of a keyspace that was dropped earlier; it waits for
all replicas, and the name is then free for any mode.

EXAMPLES
  quartet client keyspace create carts replication=3 siblings=true
  quartet client keyspace create accounts mode=strong
  quartet client keyspace drop carts
  quartet client keyspace drop carts --purge`,
  commands: ["create", "drop"],
  operands: { name: WORD, given: OTHER_WORDS },
  flags: { ...CHANGE_FLAGS, purge: { help: "with drop: delete the data, and free the disk" } },
  prepare({ command, name, given }, flags, { words }): Action {
    if (command === "drop" && given.length > 0) throw wordCountError(KEYSPACE, words);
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
    const agreed = {
      ...changeOptions(flags),
      ...(command === "create" && { isAgreed: true }),
      ...(isPurged && { purge: [name] }),
    };
    return (call) =>
      changeConfiguration(
        call,
        ({ content, dropped = {} }) => {
          if (command === "create") {
            return withKeyspace(content, name, {
              keys: "text",
              ...Object.fromEntries(options),
            });
          }
          const rest = withoutKeyspace(content, name);
          return !rest.ok && isPurged && Object.hasOwn(dropped, name) ? ok(content) : rest;
        },
        agreed,
      );
  },
});
