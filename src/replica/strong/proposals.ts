/** Proposals of a leader that are not decided yet. @module */
import { mark } from "../../base/mark.ts";
import { PassingMap } from "../../base/passing_map.ts";
import { REQUEST_BYTES_IN_FLIGHT_MAX, REQUESTS_IN_FLIGHT_MAX } from "../../protocol/limits.ts";
import type { Decision, Proposal } from "../../messages/command.ts";
import { addedBytes } from "./reserved_space.ts";
import { commandChars } from "./state/log_record.ts";

type Listener = (decision: Decision) => void;

interface Proposed {
  readonly term: number;
  /** The identity of a write that must be applied only once. */
  readonly name: string | undefined;
  readonly chars: number;
  readonly bytes: number;
  readonly listeners: Listener[];
}

/** The pending proposals of one member. */
export class Proposals {
  readonly #byIndex = new PassingMap<number, Proposed>();
  /** The log index of each exactly-once write, by its identity. */
  readonly #byName = new PassingMap<string, number>();
  #chars = 0;
  /** The term of the last applied entry. */
  #appliedTerm = 0;
  readonly #total: { pendingBytes: number };

  /** `total` is the sum of `addedBytes` for the pending proposals of all members of the replica. */
  constructor(total = { pendingBytes: 0 }) {
    this.#total = total;
  }

  /**
   * Whether the limit on pending proposals is reached. Why: requests time out, but their entries stay pending
   * until a majority has them.
   */
  get isFull(): boolean {
    return this.#byIndex.size >= REQUESTS_IN_FLIGHT_MAX || this.#chars >= REQUEST_BYTES_IN_FLIGHT_MAX;
  }

  /** Adds the proposal at `index`; `then` gets its decision. */
  add(index: number, term: number, proposal: Proposal, then: Listener): void {
    // End any earlier proposal at this index as `unknown`. Its entry was truncated from the local log, but
    // another member may still have it and commit it.
    this.end(index, () => ({ kind: "unknown" }));
    const name = nameOf(proposal);
    const chars = commandChars(proposal);
    const bytes = addedBytes(proposal);
    this.#byIndex.set(index, { term, name, chars, bytes, listeners: [then] });
    this.#total.pendingBytes += bytes;
    this.#chars += chars;
    if (name !== undefined) this.#byName.set(name, index);
  }

  /**
   * Adds `then` as a listener if the same write is already pending in the same term. Returns whether the
   * write was pending.
   */
  join(term: number, proposal: Proposal, then: Listener): boolean {
    const name = nameOf(proposal);
    const index = name === undefined ? undefined : this.#byName.get(name);
    const proposed = index === undefined ? undefined : this.#byIndex.get(index);
    if (proposed?.term !== term) return false;
    mark("proposals: a repeated write joins the pending one");
    proposed.listeners.push(then);
    return true;
  }

  /**
   * Called when an entry was applied. `decision` is the result for its proposal; undefined if the entry has
   * no command.
   */
  onApplied(index: number, term: number, decision: Decision | undefined): void {
    if (term > this.#appliedTerm) {
      this.#appliedTerm = term;
      // Once an entry is committed, no entry of an earlier term can follow it, so the proposals of earlier
      // terms fail now. Why: the log may not reach their indexes for a long time.
      const old = [...this.#byIndex].filter(([, proposed]) => proposed.term < term);
      // All these proposals are removed before any listener runs. Why: a listener may propose its write
      // again, at the index of another of these proposals.
      const lost = old.flatMap(([at]) => this.#remove(at)?.listeners ?? []);
      for (const listener of lost) listener({ kind: "lost" });
    }
    this.end(index, (proposed) => proposed === term && decision ? decision : { kind: "lost" });
  }

  /** Ends the proposal at `index`. `decisionFor` receives the term in which the proposal was made. */
  end(index: number, decisionFor: (term: number) => Decision): void {
    const proposed = this.#remove(index);
    if (proposed === undefined) return;
    const decision = decisionFor(proposed.term);
    for (const listener of proposed.listeners) listener(decision);
  }

  #remove(index: number): Proposed | undefined {
    const proposed = this.#byIndex.get(index);
    if (proposed === undefined) return undefined;
    this.#byIndex.delete(index);
    this.#chars -= proposed.chars;
    this.#total.pendingBytes -= proposed.bytes;
    if (proposed.name !== undefined && this.#byName.get(proposed.name) === index) {
      this.#byName.delete(proposed.name);
    }
    return proposed;
  }

  /** Ends all proposals, because this replica can no longer learn their outcomes. */
  abandon(): void {
    const listeners = Array.from(this.#byIndex.values(), (proposed) => proposed.listeners).flat();
    for (const { bytes } of this.#byIndex.values()) this.#total.pendingBytes -= bytes;
    this.#byIndex.clear();
    this.#byName.clear();
    this.#chars = this.#appliedTerm = 0;
    for (const listener of listeners) listener({ kind: "unknown" });
  }
}

function nameOf(proposal: Proposal): string | undefined {
  const once = "once" in proposal ? proposal.once : undefined;
  return once && `${once.sequence} ${once.client}`;
}
