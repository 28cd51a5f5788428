/** `apply`: applies the cluster file to the running cluster, or cancels a move of keys. @module */
import { fail, ok } from "../../base/failure.ts";
import { configOf } from "../cluster/access.ts";
import {
  CHANGE_FLAGS,
  changeConfiguration,
  type ChangeOptions,
  changeOptions,
  commandLine,
} from "../cluster/change.ts";
import { UsageError } from "../text/arguments.ts";
import { defineVerb } from "../text/syntax.ts";
import type { Action, Call, Verb } from "../text/verb.ts";
import { withAddresses } from "../cluster/edits.ts";
import { memberTables } from "../../config/agreed.ts";

/** The `apply` verb. */
export const APPLY: Verb = defineVerb({
  name: "apply",
  words: "",
  summary: "applies the edited cluster file to the running cluster",
  details:
    `Compares the file with the configuration of the running cluster, prints the changes, asks for confirmation, and applies
them without downtime. More than half of the replicas must be up to agree on the change. Only this machine needs the edited file.

Most settings take effect at once. If keys move to other replicas, these copy them first; meanwhile the former replicas count
towards levels. A new replica can be started before or after apply. A removed replica stops by itself when the others have
all of its writes. apply shows what the change waits for; if you interrupt apply, the change continues, and another
apply waits for it again.

The address of a replica can change while that replica is stopped. To change the secret or http_origins, edit the files of
all replicas and restart them.

If most replicas are lost for good, use member remove with --force, which needs no edit of the file. apply --force also
works, but like every apply it undoes the commands that the file lacks. Writes that only the lost replicas have are lost. Never
start them again with their old directories.

Exits with 0 when the change is in effect; with 2 if it is not possible or not wanted, 3 if another change came first
or has undone it, 5 if too few replicas are up, and 6 if it is not in effect after --timeout (default 10m).

EXAMPLES
  quartet client apply --dry-run
  quartet client apply --yes
  quartet client apply --cancel      keys that are being copied stay where they are`,
  operands: {},
  flags: {
    ...CHANGE_FLAGS,
    cancel: { help: "return to the configuration before the current move" },
    force: { help: "change without a majority; removed replicas that are down count as lost" },
  },
  prepare(_, flags, typed): Action {
    const options = {
      ...changeOptions(flags),
      isForced: flags.force,
      command: commandLine("apply", typed),
    };
    if (typed.flags.has("keyspace")) {
      throw new UsageError("apply takes no --keyspace, because it applies the file to all keyspaces");
    }
    return (call) => flags.cancel ? cancelMove(call, options) : applyFile(call, options);
  },
});

function cancelMove(call: Call, options: ChangeOptions): Promise<number> {
  return changeConfiguration(
    call,
    ({ step, former, content }) =>
      step === "copy"
        ? ok(withAddresses(former!, memberTables(content)))
        : fail("no keys are being copied, so there is nothing to cancel"),
    options,
  );
}

async function applyFile(call: Call, options: ChangeOptions): Promise<number> {
  if (call.file === undefined) {
    throw new UsageError(
      "name the cluster file with --config FILE; without one, use member, keyspace and setting",
    );
  }
  // The file is read again. Why: in a console, the user may have edited the file since the console started.
  const { content, httpOrigins } = await configOf(call.file);
  if (httpOrigins !== undefined) {
    call.output.note(
      "apply does not change http_origins: each replica reads it from its own file when it starts",
    );
  }
  return await changeConfiguration(call, () => ok(content), options);
}
