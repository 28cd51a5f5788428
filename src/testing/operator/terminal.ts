/** Runs the verbs of `quartet client` against a simulated cluster. @module */
import { ok } from "../../base/failure.ts";
import { CHANGE_FLAGS, changeConfiguration, changeOptions } from "../../cli/cluster/change.ts";
import { parseArguments, UsageError } from "../../cli/text/arguments.ts";
import { Output } from "../../cli/text/output.ts";
import { parseFlags } from "../../cli/text/syntax.ts";
import type { Action } from "../../cli/text/verb.ts";
import { APPLY } from "../../cli/verbs/apply.ts";
import { KEYSPACE } from "../../cli/verbs/keyspace.ts";
import { MEMBER } from "../../cli/verbs/member.ts";
import { SETTING } from "../../cli/verbs/setting.ts";
import { STATUS } from "../../cli/verbs/status.ts";
import { UPGRADE } from "../../cli/verbs/upgrade.ts";
import type { Lab } from "./lab.ts";

const VERBS = [APPLY, KEYSPACE, MEMBER, SETTING, STATUS, UPGRADE];
const TIMEOUT_MS = 8000;

class Kept extends Output {
  last: Readonly<Record<string, unknown>> = {};

  override json(value: Readonly<Record<string, unknown>>): void {
    this.last = value;
  }
}

/** Runs a command with `--json` and the operator's file. Returns what it has printed. */
export async function runClient(lab: Lab, line: string): Promise<Readonly<Record<string, unknown>>> {
  const { file: config, world } = lab;
  const [caller, output] = [lab.callerOf(config), new Kept({ isJson: true })];
  if (line !== "status") world.trace(`$ quartet client ${line}`);
  try {
    await actionOf(line, lab)({ caller, output, config, isStdinTaken: true, timeoutMs: TIMEOUT_MS });
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    output.json({ ok: false, message: error.message });
  } finally {
    caller.close();
  }
  if (line !== "status") {
    world.trace(`  ${line}: ${output.last.ok ? `ok ${output.last.changes}` : output.last.message}`);
  }
  return output.last;
}

function actionOf(line: string, { file: { content } }: Lab): Action {
  const [name, ...words] = line.split(" ");
  const verb = VERBS.find((each) => each.name === name)!;
  const given = parseArguments(words, verb.flags);
  if (verb !== APPLY || given.flags.has("cancel")) return verb.parse(given);
  // `apply` itself would read the file from a real disk.
  const options = {
    ...changeOptions(parseFlags(CHANGE_FLAGS, given.flags)),
    isForced: given.flags.has("force"),
  };
  return (call) => changeConfiguration(call, () => ok(content), options);
}
