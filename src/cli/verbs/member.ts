/** `member`: adds, removes and replaces replicas of the running cluster. @module */
import { typedId } from "../text/typed_id.ts";
import { advised } from "../../base/problem.ts";
import { fail, ok, type Result } from "../../base/failure.ts";
import { type ClusterTable, isWithout, membersOf, memberTables, votersOf } from "../../config/agreed.ts";
import type { Objection } from "../../placement/guards.ts";
import { fewerCopies, FORCE, keepFormer, startWith } from "../../protocol/remedy.ts";
import type { Agreed } from "../../protocol/agreed.ts";
import {
  CHANGE_FLAGS,
  changeConfiguration,
  changeOptions,
  commandLine,
  type ContentEdit,
} from "../cluster/change.ts";
import {
  keyspacesShortOfMembers,
  type NewMember,
  withAddresses,
  withFewerCopies,
  withMember,
  withoutMember,
} from "../cluster/edits.ts";
import { type Arguments, parseAddress, UsageError, wordCountError } from "../text/arguments.ts";
import { defineVerb, OTHER_WORDS } from "../text/syntax.ts";
import type { Action, Verb } from "../text/verb.ts";

/** The arguments of each `member` subcommand. */
const COMMANDS = { add: "ID HOST:PORT", remove: "ID…", replace: "OLD ID HOST:PORT", forget: "ID" } as const;

/** The `member` verb. */
export const MEMBER: Verb = defineVerb({
  name: "member",
  words: "add|remove|replace|forget ID…",
  summary: "adds, removes and replaces replicas without downtime",
  details:
    `  member add ID HOST:PORT             add a replica; it copies its keys before it counts towards any level
  member remove ID…                   remove replicas; each stops after the others have copied its keys
  member replace OLD ID HOST:PORT     add ID and remove OLD in one change; with the same id, give a stopped replica another address
  member forget ID                    stop waiting for a removed replica that never returns

Start a new replica before or after the command, with a file that has the addresses and the secret of the cluster:
quartet replica --config FILE --id ID --data DIR. A cluster of one grows only if the file of its replica lists another.
If the replica that you remove is down, the change waits until it is back.
Add --gone if it never returns, because its machine is lost; writes that only this replica has acknowledged are lost too.
If a keyspace has more copies than replicas remain, add --fewer-copies. If most replicas are lost, name them all and add --force.

EXAMPLES
  quartet client member add r5 10.0.0.5:7411 --http 10.0.0.5:8411
  quartet client member replace r3 r6 10.0.0.6:7411 --gone
  quartet client member remove r5
  quartet client member remove r2 r3 --gone --fewer-copies --force`,
  commands: Object.keys(COMMANDS) as (keyof typeof COMMANDS)[],
  operands: { ids: OTHER_WORDS },
  flags: {
    ...CHANGE_FLAGS,
    http: { value: "HOST:PORT", help: "the HTTP address of the new replica" },
    gone: { help: "the removed replica is permanently lost" },
    "fewer-copies": {
      help: "with remove: lower the copies of keyspaces to the number of replicas that remain",
    },
    force: { help: "change without a majority, because the other replicas are lost too" },
  },
  prepare({ command, ids: words }, flags, typed): Action {
    const ids = words.map(typedId);
    const form = COMMANDS[command];
    if (command === "remove" ? ids.length === 0 : ids.length !== form.split(" ").length) {
      throw wordCountError({ name: `member ${command}`, words: form }, words);
    }
    if (flags["fewer-copies"] && command !== "remove") {
      throw new UsageError("--fewer-copies applies only to member remove");
    }
    const isNew = command === "add" || command === "replace";
    const { http } = flags;
    if (isNew) parseAddress(words.at(-1)!);
    if (http !== undefined) parseAddress(http, "http");
    const joining = isNew ? { id: ids.at(-2)!, address: words.at(-1)!, http } : undefined;
    const leaving = leavingIds(command, ids);
    const edit: ContentEdit = (current, down) => {
      if (joining !== undefined) return afterJoining(current.content, joining, leaving[0]);
      if (command === "remove") return afterRemoval(current, { leaving, down, typed });
      if (current.step !== undefined) return ok(current.content);
      return fail(
        `no replica is being removed; if ${ids[0]} is still a member, quartet client member remove ${
          ids[0]
        } --gone removes it`,
      );
    };
    const options = {
      ...changeOptions(flags),
      isForced: flags.force,
      command: commandLine("member", typed),
      ...((command === "forget" || flags.gone) && { gone: leaving }),
    };
    return (call) => changeConfiguration(call, edit, options);
  },
});

/** The members that a command takes out of the cluster. */
function leavingIds(command: keyof typeof COMMANDS, ids: readonly string[]): string[] {
  if (command === "add") return [];
  return command === "remove" ? [...new Set(ids)] : [ids[0]!];
}

function afterJoining(
  content: ClusterTable,
  joining: NewMember,
  replaced: string | undefined,
): Result<ClusterTable, string> {
  const rest = replaced === undefined ? ok(content) : withoutMember(content, replaced);
  if (!rest.ok) return rest;
  return joining.id === replaced ? ok(withAddresses(content, [joining])) : withMember(rest.value, joining);
}

interface Removal {
  readonly leaving: readonly string[];
  /** The members that do not answer. */
  readonly down: readonly string[];
  readonly typed: Arguments;
}

function afterRemoval(current: Agreed, removal: Removal): ReturnType<ContentEdit> {
  let { content } = current;
  for (const id of removal.leaving) {
    const rest = withoutMember(content, id);
    if (!rest.ok) return rest;
    content = rest.value;
  }
  if (memberTables(content).length === 0) return fail(noMemberLeft(current, removal));
  if (removal.typed.flags.has("fewer-copies")) return ok(withFewerCopies(content));
  return keyspacesShortOfMembers(content).length === 0
    ? ok(content)
    : fail(tooFewMembers(current, content, removal));
}

/**
 * The refusal to remove all members. If a move is already replacing all replicas, the advice depends on the step:
 * cancel the move while it is still copying, or else start the new replicas that are down.
 */
function noMemberLeft(current: Agreed, { leaving, down, typed }: Removal): string | Objection {
  const problem = "nothing has changed: at least one replica must remain";
  const former = membersOf(current).filter((id) => !leaving.includes(id));
  if (former.length === 0) return problem;
  if (current.step === "copy") {
    const flags = new Map(typed.flags).set("cancel", "");
    for (const name of ["gone", "fewer-copies", "force", "http"]) flags.delete(name);
    const command = commandLine("apply", { words: [], flags });
    return {
      ...advised(problem, `to keep ${former.join(" ")}, cancel the move: ${command}`),
      remedy: keepFormer(former, command),
    };
  }
  if (!leaving.every((id) => down.includes(id))) return problem;
  const ids = leaving.join(" ");
  const loses = `writes that only ${ids} had`;
  return {
    ...advised(
      problem,
      `the move can no longer be cancelled, so start ${ids}; if the data is lost, start with an empty directory, ` +
        `which loses ${loses}, and follow the advice of quartet client status`,
    ),
    remedy: { ...startWith(leaving, "", `starts ${ids}, if need be empty`), loses },
  };
}

/**
 * The refusal of a removal that leaves fewer members than a keyspace has copies. It suggests a complete command with
 * `--fewer-copies`. If the user has declared replicas lost and no majority answers, that command also has `--force`,
 * and removes the other members that are down, because the move would wait for them.
 */
function tooFewMembers(current: Agreed, content: ClusterTable, { leaving, down, typed }: Removal): Objection {
  const isGone = typed.flags.has("gone") || typed.flags.has("force");
  const voters = votersOf(current);
  const lacksMajority = 2 * voters.filter((id) => !down.includes(id)).length <= voters.length;
  const needsForce = isGone && lacksMajority;
  const others = needsForce ? down.filter((id) => !isWithout({ content }, id)) : [];
  const ids = [...leaving, ...others].sort();
  const flags = new Map(typed.flags).set("fewer-copies", "");
  if (needsForce) flags.set("force", "");
  const command = commandLine("member", { words: ["remove", ...ids], flags });
  const condition = needsForce
    ? `if you have lost ${ids.join(" ")} for good, go on`
    : "add a replica first, or go on";
  return {
    ...advised(
      `nothing has changed: too few replicas would remain for the copies of ${
        keyspacesShortOfMembers(content).join(", ")
      }`,
      `${condition} with fewer copies: ${command}`,
    ),
    remedy: {
      ...fewerCopies(ids, command),
      ...(isGone && {
        if_lost: others[0] ?? leaving[0]!,
        loses: needsForce ? FORCE.loses! : `writes that only ${ids.join(" ")} had`,
      }),
    },
  };
}
