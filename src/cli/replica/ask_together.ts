/**
 * Lets all members finish their client requests before a change of the configuration restarts any of them. A
 * member that is asked to accept such a change holds new requests, and answers when its in-flight requests
 * have ended.
 * @module
 */
import type { Agreed } from "../../config/agreed.ts";
import type { Answer, Question } from "../../consensus/register.ts";
import { waitUntil } from "../../host/process.ts";

/** Time limit for a member to finish its requests in flight. */
export const FINISH_MS = 500;

/** Time limit for the other members to answer a proposal that a majority has accepted. */
const GATHER_MS = 2 * FINISH_MS;

/** Sends a question to a member. Resolves to undefined if the member does not answer. */
export type Ask = (member: string, question: Question<Agreed>) => Promise<Answer<Agreed> | undefined>;

/**
 * Returns a variant of `ask` that announces a chosen change only after every member has answered the proposal
 * or failed, or `GATHER_MS` has passed. The members in `nonVoters` get the proposal too, but their answers do
 * not count.
 */
export function askTogether(ask: Ask, nonVoters: readonly string[]): Ask {
  let openCount = 0;
  let sent: Question<Agreed> | undefined;
  const askCounted: Ask = (member, question) => {
    openCount++;
    return ask(member, question).finally(() => openCount--);
  };
  return async (voter, question) => {
    if (question.kind === "learn") await waitUntil(() => openCount === 0, GATHER_MS);
    if (question.kind !== "accept") return await ask(voter, question);
    for (const member of sent === question ? [] : nonVoters) void askCounted(member, question);
    sent = question;
    return await askCounted(voter, question);
  };
}

/** Whether a member that gave this answer must expect the proposed change. */
export function expectsChange({ number }: { readonly number: number }, answer: Answer<Agreed>): boolean {
  return answer.isGranted || answer.abstains === true && number === answer.chosen.number + 1;
}
