/** `upgrade`: ends an upgrade from an earlier release. @module */
import { fail, ok } from "../../base/failure.ts";
import { membersOf } from "../../config/agreed.ts";
import { CHANGE_FLAGS, changeConfiguration, changeOptions } from "../cluster/change.ts";
import { parseCommand, UsageError, wordCountError } from "../text/arguments.ts";
import type { Action, Verb } from "../text/verb.ts";

/** The `upgrade` verb. */
export const UPGRADE: Verb = {
  name: "upgrade",
  words: "finish [IDS]",
  summary: "ends an upgrade, and closes the way back",
  details:
    `Replicas are upgraded one after the other, and each can go back to the previous release. upgrade finish gives the cluster
the new format when all replicas run the new release. The first change of the configuration does so too.

EXAMPLES
  quartet client upgrade finish
  quartet client upgrade finish --gone r3  # r3 is down for good`,
  flags: {
    ...CHANGE_FLAGS,
    gone: { help: "the replicas IDS, such as r3,r4, need not be upgraded first" },
  },
  parse({ words, flags }): Action {
    parseCommand("upgrade", words[0], ["finish"]);
    if (words.length > 2) throw wordCountError(this, words);
    const gone = words[1]?.split(",") ?? [];
    if (flags.has("gone") !== gone.length > 0) {
      throw new UsageError("name lost replicas like this: upgrade finish --gone r3,r4");
    }
    return (call) =>
      changeConfiguration(call, (current) => {
        const members = membersOf(current);
        const wrong = gone.find((id) => !members.includes(id));
        return wrong === undefined
          ? ok(current.content)
          : fail(`"${wrong}" is not a replica; known: ${members.join(" ")}`);
      }, { ...changeOptions(flags), isAgreed: true, isUpgrade: true, gone });
  },
};
