/** Waits until an agreed change of the configuration is in effect, and finds out how far its move of keys is. @module */
import { fail, ok, type Result } from "../../base/failure.ts";
import { silenceMs } from "../../client/ask.ts";
import { until } from "../../client/clock.ts";
import { configOf, isWithout, membersOf } from "../../config/agreed.ts";
import { type Edit, editsBetween, editsText, withEdits } from "../../config/edits.ts";
import type { Agreed, ConfigStatus } from "../../protocol/agreed.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Asking, Call } from "../text/verb.ts";
import { copyProgress } from "../../placement/move_estimates.ts";
import { askContact } from "./contact.ts";
import { ANSWER_MS, answered, askConfigurations, newestOf } from "./newest.ts";
import { OperatorStepWatch } from "./operator_step.ts";
import { copyLines, type MoveView } from "../view/change_plan.ts";
import { askStatuses } from "../../view/ask_statuses.ts";
import { statusesIn, type StatusView } from "../../view/statuses.ts";
import { missingForUp } from "../verbs/wait.ts";
import { unlessStopped } from "../text/interrupt.ts";
import { POLL_INTERVAL_MS } from "./change_proposal.ts";

/** Default for `--timeout`: the time that a change has to take effect. Copying much data may take longer. */
export const TIMEOUT_DEFAULT_MS = 600_000;
/** Time between two progress reports while keys are being copied. */
const PROGRESS_INTERVAL_MS = 5000;
/**
 * A change no longer waits for a replica that has been silent or cut off for this long, nor for a broken link. A restart
 * that a change causes takes less time.
 */
const DOWN_MS = 5000;

/** The newest configuration after a change, and the members for which the change has not waited. */
export type InEffect = ConfigStatus & {
  readonly down: readonly string[];
  /** Those of `down` that answer, but reach no majority. */
  readonly cutOff: readonly string[];
};

export interface AwaitedChange {
  readonly number: number;
  readonly edits: readonly Edit[];
  readonly beganMs: number;
  readonly wereDown: readonly string[];
  /** Whether to hide the progress. Advice on what an operator must do is still printed. */
  readonly isQuiet?: boolean;
}

/**
 * Waits until the edits of configuration `number` are in effect. Does not wait for members that are down or cut off,
 * unless the change moves keys between replicas.
 */
export async function awaitEffect(
  call: Call,
  { number, edits, beganMs, wereDown, isQuiet }: AwaitedChange,
): Promise<Result<InEffect, Failure>> {
  const { timeoutMs = TIMEOUT_DEFAULT_MS, caller: { clock } } = call;
  const output = isQuiet ? call.output.asJson() : call.output;
  const steps = new OperatorStepWatch(call);
  const heardMs = new Map(wereDown.map((id) => [id, -Infinity]));
  let adoptingMs = clock.nowMs();
  let shown = "";
  let progressMs = clock.nowMs() + PROGRESS_INTERVAL_MS;
  let waiting: string | undefined;
  const polling = {
    clock,
    everyMs: POLL_INTERVAL_MS,
    withinMs: beganMs + timeoutMs - clock.nowMs(),
    signal: call.interrupt?.stop,
  };
  const poll = async (): Promise<Result<InEffect, Failure> | undefined> => {
    const { known, connected, cutOff } = await askContact(call);
    const newest = newestOf(known.filter((each) => each.number >= number));
    const undone = newest && editsText(editsBetween(newest.content, withEdits(newest.content, edits)));
    if (undone) {
      const message =
        `the change was cancelled or overtaken: configuration ${newest.number} lacks it (${undone})`;
      return fail({ code: "conflict", message });
    }
    for (const { replica } of known) if (!cutOff.includes(replica)) heardMs.set(replica, clock.nowMs());
    const down = (newest ? membersOf(newest) : []).filter((id) =>
      (heardMs.get(id) ?? beganMs) < clock.nowMs() - DOWN_MS
    );
    waiting = newest && waitsIn(newest, known.filter(({ replica }) => !down.includes(replica)));
    if (newest === undefined || waiting !== undefined) adoptingMs = clock.nowMs();
    const ignoresLinks = connected.length > 0 && adoptingMs < clock.nowMs() - DOWN_MS;
    waiting ??= newest && await missingAfter(call, newest, { down, ignoresLinks });
    if (newest !== undefined && waiting === undefined) return ok({ ...newest, down, cutOff });
    await steps.check();
    // Say what the change waits for only during a move or after a long wait. A short wait is normal, for example for
    // the first leader of a new keyspace.
    const isLong = newest?.step !== undefined || clock.nowMs() > beganMs + PROGRESS_INTERVAL_MS;
    if (isLong && waiting !== undefined && waiting !== shown && !output.isJson) {
      shown = waiting;
      output.note(waiting);
    }
    if (newest?.step === "copy" && !output.isJson && clock.nowMs() > progressMs) {
      progressMs = clock.nowMs() + PROGRESS_INTERVAL_MS;
      for (const line of copyLines((await findMove(call))?.copies ?? [])) output.note(line);
    }
  };
  const howFar = (): string =>
    `configuration ${number} is agreed, and the change goes on${
      waiting === undefined ? "" : ` (${waiting})`
    }`;
  const result = await unlessStopped(call, () => until(polling, poll), howFar);
  const reason = waiting ?? "no answer";
  const message = `the change goes on, but is not in effect after ${timeoutMs} ms (${reason})`;
  return result ?? fail(steps.explain({ code: "timeout", message }));
}

/**
 * What the change still waits for: a step of a move, or a member that does not use the newest configuration yet.
 * Undefined if it waits for neither.
 */
function waitsIn(newest: ConfigStatus, known: readonly ConfigStatus[]): string | undefined {
  if (newest.step !== undefined) {
    return `${newest.step}: ${known.find(({ waits_for }) => waits_for)?.waits_for ?? "begins"}`;
  }
  const late = known.find(({ replica, running }) => running < newest.number && !isWithout(newest, replica));
  return late && `waiting for ${late.replica} to use configuration ${newest.number}`;
}

/** The first reason why the replicas are not up after a change; undefined if no reason is known. */
async function missingAfter(
  call: Call,
  { content }: Agreed,
  { down, ignoresLinks }: { readonly down: readonly string[]; readonly ignoresLinks: boolean },
): Promise<string | undefined> {
  const config = configOf({ content });
  if (!config.ok) return undefined;
  const needed = config.value.members.filter(({ id }) => !down.includes(id));
  const missing = await missingForUp(call, needed, { areAll: true, ignoresLinks });
  return missing.ok ? missing.value[0] : missing.failure.message;
}

/**
 * Finds the move of keys that is in progress; undefined if no replica reports one. `views` holds the replica
 * statuses that the caller has already fetched.
 */
export async function findMove(
  call: Asking,
  views: readonly StatusView[] = [],
): Promise<MoveView | undefined> {
  // Skip the replicas whose status request failed. Why: asking them could cost another timeout.
  const silent = views.filter(({ result }) => !result.ok).map(({ replica }) => replica.id);
  const known = answered(await askConfigurations(call, silent));
  const newest = newestOf(known);
  if (newest?.step === undefined) return undefined;
  const config = configOf(newest);
  const members = config.ok ? config.value.members : [];
  // Also ask the members that `views` lacks, because the client's cluster file may not list newly added members.
  const others = members.filter(({ id }) => !views.some(({ replica }) => replica.id === id));
  call.caller.link.learn(others);
  const statuses = statusesIn([
    ...views,
    ...await askStatuses(call.caller, others, silenceMs(call, ANSWER_MS)),
  ]);
  const waitsFor = known.find((each) => each.number === newest.number && each.waits_for)?.waits_for;
  const waiting = waitsFor === undefined ? {} : { waits_for: waitsFor };
  return { step: newest.step, ...waiting, copies: config.ok ? copyProgress(newest, statuses) : [] };
}
