/** `member`: adds, removes and replaces replicas of the running cluster. @module */
import { fail, ok, type Result } from "../../base/failure.ts";
import type { ClusterTable } from "../../config/agreed.ts";
import type { Agreed } from "../../protocol/agreed.ts";
import { CHANGE_FLAGS, changeConfiguration, changeOptions } from "../cluster/change.ts";
import { withAddresses, withMember, withoutMember } from "../cluster/edits.ts";
import { parseAddress, wordCountError } from "../text/arguments.ts";
import { defineVerb, OTHER_WORDS } from "../text/syntax.ts";
import type { Action, Verb } from "../text/verb.ts";

/** The arguments of each `member` subcommand. */
const COMMANDS = { add: "ID HOST:PORT", remove: "ID", replace: "OLD ID HOST:PORT", forget: "ID" } as const;

/** The `member` verb. */
export const MEMBER: Verb = defineVerb({
  name: "member",
  words: "add|remove|replace|forget ID…",
  summary: "adds, removes and replaces replicas without downtime",
  details:
    `  member add ID HOST:PORT             add a replica; it copies its keys before it counts towards any level
  member remove ID                    remove a replica; it stops after the others have copied its keys
  member replace OLD ID HOST:PORT     add ID and remove OLD in one change; with the same id, give a stopped replica another address
  member forget ID                    stop waiting for a removed replica that never returns

Start a new replica before or after the command, with a file that has the addresses of the cluster:
quartet replica --id ID --config cluster.toml. If the replica that you remove is down, the change waits until it is back.
Add --gone if it never returns, because its machine is lost; writes that only this replica has acknowledged are lost too.

EXAMPLES
  quartet client member add r5 10.0.0.5:7411 --http 10.0.0.5:8411
  quartet client member replace r3 r6 10.0.0.6:7411 --gone
  quartet client member remove r5`,
  commands: Object.keys(COMMANDS) as (keyof typeof COMMANDS)[],
  operands: { ids: OTHER_WORDS },
  flags: {
    ...CHANGE_FLAGS,
    http: { value: "HOST:PORT", help: "the HTTP address of the new replica" },
    gone: { help: "the removed replica is permanently lost" },
    force: { help: "change without a majority, because the other replicas are lost too" },
  },
  prepare({ command, ids }, flags, typed): Action {
    const form = COMMANDS[command];
    if (ids.length !== form.split(" ").length) {
      throw wordCountError({ name: `member ${command}`, words: form }, ids);
    }
    const isNew = command === "add" || command === "replace";
    const { http } = flags;
    if (isNew) parseAddress(ids.at(-1)!);
    if (http !== undefined) parseAddress(http, "http");
    const joining = isNew ? { id: ids.at(-2)!, address: ids.at(-1)!, http } : undefined;
    const leaving = command === "add" ? undefined : ids[0]!;
    const edit = ({ content, step }: Agreed): Result<ClusterTable, string> => {
      if (command === "forget" && step === undefined) {
        return fail(
          `no replica is being removed; if ${leaving} is still a member, quartet client member remove ${leaving} --gone removes it`,
        );
      }
      const rest = leaving === undefined || command === "forget"
        ? ok(content)
        : withoutMember(content, leaving);
      if (rest.ok && joining !== undefined && joining.id === leaving) {
        return ok(withAddresses(content, [joining]));
      }
      return joining === undefined || !rest.ok ? rest : withMember(rest.value, joining);
    };
    const isGone = command === "forget" || flags.gone;
    const given = [...typed.flags].filter(([name]) => name in MEMBER.flags).map(([name, value]) =>
      name === "http" ? `--http ${value}` : `--${name}`
    );
    const options = {
      ...changeOptions(flags),
      isForced: flags.force,
      command: `quartet client member ${[...typed.words, ...given].join(" ")}`,
      ...(isGone && leaving !== undefined && { gone: [leaving] }),
    };
    return (call) => changeConfiguration(call, edit, options);
  },
});
