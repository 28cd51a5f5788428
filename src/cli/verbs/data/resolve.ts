/** `resolve`: replaces the siblings of a key with one value. @module */
import type { Level } from "../../../protocol/level.ts";
import type { Request } from "../../../protocol/request.ts";
import { noteAdvice } from "../../cluster/advice.ts";
import { UsageError, wordCountError } from "../../text/arguments.ts";
import { reportFailure } from "../../text/receipt.ts";
import { foundIn, siblingLines } from "../../text/sibling_text.ts";
import { defineVerb, type FlagRules, OTHER_WORDS } from "../../text/syntax.ts";
import type { Action, Call, Verb } from "../../text/verb.ts";
import { CONTEXT_FLAG, LEVEL_HELP, levelOf, perform, refuseLevelAs } from "./keys.ts";

const RESOLVE_FLAGS = {
  pick: {
    value: "N",
    help: "keep the sibling with this number in the list of get --siblings",
    parse: parsePick,
  },
  ...CONTEXT_FLAG,
} satisfies FlagRules;

/** The value to keep: a new value, or the number of a sibling. */
type Choice = { readonly value: string } | { readonly pick: number };

/** `resolve KEY VALUE [LEVEL]`, `resolve KEY --pick N [LEVEL]` */
export const RESOLVE: Verb = defineVerb({
  name: "resolve",
  words: "KEY [VALUE] [LEVEL]",
  summary: "replaces the siblings of a key with one value",
  details:
    `With siblings = true a keyspace keeps values that were written concurrently as siblings. resolve gets the key, lists its siblings
on stderr, and replaces them with VALUE, or with the sibling given by --pick. A value written meanwhile stays as a
sibling. Picking a deleted version deletes the key.

With --context, as shown by get --siblings, only the versions listed there are replaced. --pick always refers to
the siblings that resolve lists.

${LEVEL_HELP}

EXAMPLES
  quartet client get cart --siblings
  quartet client resolve cart --pick 2
  quartet client resolve cart 'milk, bread' QUORUM`,
  operands: { words: OTHER_WORDS },
  flags: RESOLVE_FLAGS,
  isWrite: true,
  prepare({ words }, { pick, context }): Action {
    const [key, ...rest] = words;
    if (key === undefined) throw new UsageError(`resolve takes ${RESOLVE.words}, but no argument was given`);
    if (pick === undefined && rest.length === 0) {
      throw new UsageError("resolve takes a VALUE or --pick N: the value to keep");
    }
    const choice = pick === undefined ? { value: rest.shift()! } : { pick };
    if (rest.length > 1) throw wordCountError(RESOLVE, words);
    const level = levelOf(rest[0]);
    if (level === undefined) refuseLevelAs(pick === undefined ? "value" : "key", words.at(-1)!);
    return (call) => resolve(call, { key, choice, level, context });
  },
});

function parsePick(text: string): number {
  if (/^[0-9]{1,6}$/.test(text) && Number(text) >= 1) return Number(text);
  throw new UsageError(`--pick ${text}: not a positive integer; get --siblings lists the numbers`);
}

async function resolve(
  call: Call,
  { key, choice, level, context }: {
    readonly key: string;
    readonly choice: Choice;
    readonly level?: Level;
    readonly context?: string;
  },
): Promise<number> {
  const { caller, output, keyspace } = call;
  const common = { key, level: level ?? call.level, keyspace };
  const { result } = await caller.request({ op: "get", ...common });
  const found = foundIn(result);
  if (!found.ok) {
    const code = reportFailure(found.failure, output, { isRead: true });
    noteAdvice(call, found.failure, { key });
    return code;
  }
  const { versions } = found.value;
  if (found.value.context === undefined) {
    throw new UsageError("this keyspace has no siblings (siblings = true is not set); use put");
  }
  const picked = "pick" in choice ? choice.pick : undefined;
  for (const line of siblingLines(versions, Date.now(), picked)) output.note(line);
  let value: string | undefined;
  if ("value" in choice) value = choice.value;
  else {
    const version = versions[choice.pick - 1];
    if (version === undefined) {
      const count = versions.length === 1 ? "1 version" : `${versions.length} versions`;
      throw new UsageError(`--pick ${choice.pick}: the key has ${count}; nothing was written`);
    }
    value = version.value;
  }
  const write: Request = {
    ...(value === undefined ? { op: "delete" } : { op: "put", value }),
    ...common,
    context: context ?? found.value.context,
  };
  return await perform(call, write);
}
