/** The messages with which members agree on the configuration. Wire format: only append. @module */
import { type Agreed, configOf } from "../../config/agreed.ts";
import type { Answer, Ballot, Chosen, Question } from "../../consensus/register.ts";
import { PARTITIONERS } from "../../membership/partitioner.ts";
import { isGrant } from "../../protocol/rights.ts";

/** An agreed configuration and its number. */
export type Known = Chosen<Agreed>;

/** Tells the receiver the sender's newest configuration, and may ask for a vote on the next one. */
export interface VoteMessage {
  readonly type: "vote";
  readonly round: number;
  readonly chosen: Known;
  readonly question?: Exclude<Question<Agreed>, { readonly kind: "learn" }>;
}

/** The answer to a `vote`, or to the heartbeat of a replica that has another configuration. */
export interface VotedMessage {
  readonly type: "voted";
  readonly round: number;
  readonly answer: Answer<Agreed>;
}

type Fields = Readonly<Record<string, unknown>>;

/** Whether untrusted JSON is a question to a voter. */
export function isQuestion(value: unknown): value is Question<Agreed> {
  if (!isFields(value)) return false;
  if (value.kind === "learn") return isKnown(value.chosen);
  return Number.isSafeInteger(value.number) && isBallot(value.ballot) &&
    (value.kind === "prepare" || value.kind === "accept" && isAgreed(value.value));
}

/** Whether untrusted JSON is the answer of a voter. */
export function isVoterAnswer(value: unknown): value is Answer<Agreed> {
  if (!isFields(value) || !isKnown(value.chosen) || typeof value.isGranted !== "boolean") return false;
  const { promised, accepted } = value;
  return (promised === undefined || isBallot(promised)) &&
    (accepted === undefined || isFields(accepted) && isBallot(accepted.ballot) && isAgreed(accepted.value));
}

/** Whether untrusted JSON is a valid configuration with its number. */
export function isKnown(value: unknown): value is Known {
  return isFields(value) && Number.isSafeInteger(value.number) && isAgreed(value.value);
}

function isAgreed(value: unknown): value is Agreed {
  if (!isFields(value)) return false;
  const { former, step, gone = [], moved = [], revived = [], leaving = [], dropped = {}, identity = "" } =
    value;
  const {
    format = 0,
    settled = 0,
    forced = { number: 0, after: 0 },
    absent = {},
    purged = {},
    restores = {},
    tokens = {},
    certificates = [],
  } = value;
  const isStep = step === undefined
    ? former === undefined
    : (step === "copy" || step === "hand over") && isFields(former);
  return isStep && isFields(tokens) && Object.values(tokens).every(isGrant) &&
    [gone, moved, revived, certificates, value.founders ?? []].every(isNames) &&
    typeof identity === "string" &&
    isFields(forced) && isFields(absent) && isFields(restores) && isNames(Object.values(restores)) &&
    [format, settled, forced.number, forced.after].every(Number.isSafeInteger) &&
    Object.values(absent).every((each) =>
      isFields(each) && Number.isSafeInteger(each.at_ms) && isFields(each.member)
    ) &&
    isFields(purged) && Object.values(purged).every(Number.isSafeInteger) && Array.isArray(leaving) &&
    leaving.every(isFields) &&
    isFields(dropped) && Object.values(dropped).every(isDropped) && configOf(value as unknown as Agreed).ok;
}

function isDropped(value: unknown): boolean {
  if (!isFields(value)) return false;
  const { partitioner, replication, on, left = [], kind } = value;
  return PARTITIONERS.some((each) => each === partitioner) && isNames(on) && isNames(left) &&
    Number.isSafeInteger(replication) && Number(replication) >= 1 &&
    Number(replication) <= (on as readonly string[]).length && typeof kind === "string";
}

function isBallot(value: unknown): value is Ballot {
  return isFields(value) && Number.isSafeInteger(value.round) && typeof value.by === "string" &&
    value.by.length <= 128;
}

function isNames(value: unknown): boolean {
  return Array.isArray(value) && value.every((name) => typeof name === "string");
}

function isFields(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
