/** Checks that a replica grants a ballot on the configuration only when its vote is on disk. @module */
import { type Ballot, isBefore, type VoterState } from "../../consensus/register.ts";
import type { Agreed } from "../../protocol/agreed.ts";
import { decodeStored } from "../../replica/configuration/stored.ts";
import type { Effect, Event } from "../../replica/core/event.ts";
import type { Report } from "./stored_group.ts";

export class VoterWatch {
  readonly #report: Report;
  #stored: VoterState<Agreed>;
  #writing: Uint8Array | undefined;
  /** The ballots that this replica was asked to accept, by the proposer and the number of its poll. */
  readonly #toAccept = new Map<string, Ballot>();

  constructor(stored: VoterState<Agreed>, report: Report) {
    this.#stored = stored;
    this.#report = report;
  }

  onEvent(event: Event): void {
    if (event.kind === "kept" && event.isKept) this.#stored = decodeStored(this.#writing!)!.vote;
    if (event.kind !== "messages") return;
    for (const message of event.messages) {
      if (message.type !== "vote" || message.question?.kind !== "accept") continue;
      this.#toAccept.set(`${event.from} ${message.round}`, message.question.ballot);
    }
  }

  onEffect(effect: Effect): void {
    if (effect.kind === "keep") this.#writing = effect.bytes;
    if (effect.kind !== "send" || effect.envelope.message.type !== "voted") return;
    const { round, answer: { isGranted, promised: ballot, chosen } } = effect.envelope.message;
    const stored = this.#stored;
    // A vote is no longer needed once the outcome of its change is on disk.
    if (!isGranted || ballot === undefined || stored.chosen.number > chosen.number) return;
    const isAccept = this.#toAccept.get(`${effect.envelope.to[0]} ${round}`)?.by === ballot.by;
    const kept = isAccept ? stored.accepted?.ballot : stored.promised;
    if (kept === undefined || isBefore(kept, ballot)) {
      this.#report("a ballot on the configuration is granted, but is not on disk", `round ${ballot.round}`);
    }
  }
}
