/** `setting`: lists the settings of the running cluster, or changes one. @module */
import { CHANGE_FLAGS, changeConfiguration } from "../cluster/change.ts";
import { newestConfiguration } from "../cluster/newest.ts";
import { withSetting } from "../cluster/edits.ts";
import { requireConfig } from "../cluster/unreadable.ts";
import { wordCountError } from "../text/arguments.ts";
import { reportFailure } from "../text/receipt.ts";
import { defineVerb, OPTIONAL_WORD } from "../text/syntax.ts";
import type { Action, Call, Verb } from "../text/verb.ts";

/** The `setting` verb. */
export const SETTING: Verb = defineVerb({
  name: "setting",
  words: "[NAME VALUE]",
  summary: "lists the settings of the running cluster, or changes one",
  details:
    `Changes usually take effect on all replicas within a second, and survive restarts. After a change of a setting for memory, files
or elections, the replicas restart one after the other, each within its process. A name with a dot is an option of a
keyspace. A value that would break a guarantee is refused with the reason.

EXAMPLES
  quartet client setting
  quartet client setting failure_timeout_ms 2000
  quartet client setting anti_entropy_interval_ms 10s
  quartet client setting main.default_level TWO`,
  operands: { name: OPTIONAL_WORD, value: OPTIONAL_WORD },
  flags: { "dry-run": CHANGE_FLAGS["dry-run"] },
  prepare({ name, value }, flags): Action {
    if (name === undefined) return listSettings;
    if (value === undefined) throw wordCountError(SETTING, [name]);
    // No confirmation is requested. Why: the command line already states the exact change.
    const options = { isDryRun: flags["dry-run"], isAgreed: true };
    return (call) => changeConfiguration(call, ({ content }) => withSetting(content, name, value), options);
  },
});

async function listSettings(call: Call): Promise<number> {
  const { output } = call;
  const newest = await newestConfiguration(call);
  if (!newest.ok) return reportFailure(newest.failure, output);
  const config = requireConfig({ content: newest.value.content });
  const settings = Object.entries(config.settings).map(([name, value]) =>
    [name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`), value] as const
  );
  if (output.isJson) output.json({ ok: true, settings: Object.fromEntries(settings) });
  else for (const [name, value] of settings) output.line(`${name} = ${value}`);
  return 0;
}
