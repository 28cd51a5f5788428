/** Parses the Paxos requests that members send each other to agree on a configuration. @module */
import { type Agreed, configOf } from "../../config/agreed.ts";
import type { Question } from "../../consensus/register.ts";
import { PARTITIONERS } from "../../membership/partitioner.ts";
import { isFields } from "../../transport/codec/fields.ts";
import type { Known } from "./find_cluster.ts";

/** Parses a request to a Paxos voter; undefined if the request is malformed. */
export function questionIn(given: Readonly<Record<string, unknown>>): Question<Agreed> | undefined {
  const { kind, number, ballot, value, chosen } = given;
  if (kind === "learn") {
    const { number: newest, value: agreed } = (chosen ?? {}) as Partial<Known>;
    return Number.isSafeInteger(newest) && isAgreed(agreed)
      ? given as unknown as Question<Agreed>
      : undefined;
  }
  const { round, by } = (ballot ?? {}) as { readonly round?: unknown; readonly by?: unknown };
  const isBallot = Number.isSafeInteger(round) && typeof by === "string" && by.length <= 128;
  if (!Number.isSafeInteger(number) || !isBallot) return undefined;
  if (kind === "prepare" || kind === "accept" && isAgreed(value)) return given as unknown as Question<Agreed>;
  return undefined;
}

/** Whether a value from a message is a valid agreed configuration. */
export function isAgreed(value: unknown): value is Agreed {
  if (!isFields(value)) return false;
  const { former, step, gone = [], moved = [], dropped = {} } = value;
  const isStep = step === undefined
    ? former === undefined
    : (step === "copy" || step === "hand over") && isFields(former);
  return isStep && isNames(gone) && isNames(moved) && isFields(dropped) &&
    Object.values(dropped).every(isDropped) && configOf(value as unknown as Agreed).ok;
}

function isDropped(value: unknown): boolean {
  if (!isFields(value)) return false;
  const { partitioner, replication, on, left = [], kind } = value;
  return PARTITIONERS.some((each) => each === partitioner) && isNames(on) && isNames(left) &&
    Number.isSafeInteger(replication) && Number(replication) >= 1 &&
    Number(replication) <= (on as readonly string[]).length && typeof kind === "string";
}

function isNames(value: unknown): boolean {
  return Array.isArray(value) && value.every((name) => typeof name === "string");
}
