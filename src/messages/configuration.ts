/** The messages with which members agree on the configuration. Wire format: only append. @module */
import { configOf } from "../config/agreed.ts";
import { AGREED } from "../protocol/agreed.ts";
import { count, either, flag, marker, oneOf, record, text, type TypeOf, where } from "../protocol/shape.ts";
import { head } from "./parts.ts";

const VALID = where(
  AGREED,
  (agreed) => (agreed.step === undefined) === (agreed.former === undefined) && configOf(agreed).ok,
);
const BALLOT = record({ round: count(), by: where(text(), ({ length }) => length <= 128) });

/** A valid configuration and its number. */
export type Known = TypeOf<typeof KNOWN>;
export const KNOWN = record({ number: count(), value: VALID });

/** Tells the receiver the sender's newest configuration, and may ask for a vote on the next one. */
export type VoteMessage = TypeOf<typeof VOTE>;
export const VOTE = record({
  ...head("vote"),
  chosen: KNOWN,
  "question?": either(
    record({ kind: oneOf(["prepare"]), number: count(), ballot: BALLOT }),
    record({ kind: oneOf(["accept"]), number: count(), ballot: BALLOT, value: VALID }),
  ),
});

/** The answer to a `vote`, or to the heartbeat of a replica that has another configuration. */
export type VotedMessage = TypeOf<typeof VOTED>;
export const VOTED = record({
  ...head("voted"),
  /** See `VoterAnswer` in `consensus/register.ts`. */
  answer: record({
    chosen: KNOWN,
    isGranted: flag(),
    "abstains?": marker,
    "promised?": BALLOT,
    "accepted?": record({ ballot: BALLOT, value: VALID }),
  }),
});
