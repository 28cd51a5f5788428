/** Proposes the writes of clients as the leader, and answers them with the outcomes of their entries. @module */
import { ok } from "../../../base/failure.ts";
import { mark } from "../../../base/mark.ts";
import type { Proposal } from "../../../messages/command.ts";
import { isWrite, type LoggedRequest, rangeDeletesIn } from "../../../protocol/request.ts";
import type { Core } from "../../core/core.ts";
import { keyRangeOf } from "../../core/pages.ts";
import { greatestOf } from "../../sessions/tokens.ts";
import { writeAnswer } from "../answers.ts";
import type { Expirations, Unsettled } from "../expirations.ts";
import type { Group } from "../group.ts";
import { inFormat, keysIn, proposalOf } from "../transactions.ts";
import { decideLeases } from "./lease_conditions.ts";
import type { LocalEndings, LocalParts } from "./local_endings.ts";
import type { LocalReads } from "./local_reads.ts";
import type { Pending } from "./pending.ts";
import type { PendingRequests } from "./pending_requests.ts";
import type { RangeJobs } from "./range_jobs.ts";
import { WriteOrder } from "./write_order.ts";

interface LocalWritesOptions extends LocalParts {
  /** Answers the transactions that only read. */
  readonly reads: Pick<LocalReads, "evaluate">;
  /** Called for a write that this replica has forwarded before, under an id that the group no longer knows. */
  onForgotten(pending: Pending): void;
}

export class LocalWrites {
  readonly #core: Core;
  readonly #requests: PendingRequests;
  readonly #endings: LocalEndings;
  readonly #expirations: Expirations;
  readonly #rangeJobs: RangeJobs;
  readonly #reads: LocalWritesOptions["reads"];
  readonly #onForgotten: (pending: Pending) => void;
  readonly #order = new WriteOrder();

  constructor({ core, requests, endings, expirations, rangeJobs, reads, onForgotten }: LocalWritesOptions) {
    this.#core = core;
    this.#requests = requests;
    this.#endings = endings;
    this.#expirations = expirations;
    this.#rangeJobs = rangeJobs;
    this.#reads = reads;
    this.#onForgotten = onForgotten;
  }

  register(pending: Pending, group: Group, client: string): void {
    group.propose({ op: "register", client }, 0, ({ kind }) => {
      if (kind !== "applied") return this.#endings.onNotApplied(pending, kind);
      this.#requests.answer(pending, ok({ kind: "registered", client }));
    });
  }

  write(pending: Pending, group: Group, request: LoggedRequest): void {
    const { asked } = pending;
    const proposal = proposalOf(asked, request, {
      // Keep the id of a write that was forwarded before. It may already be in the log, and must be applied
      // only once.
      once: pending.once,
      valueBytesMax: this.#core.config.settings.valueBytesMax,
      ttlStartMs: () => this.#core.peers.clocks.ttlStart().wallMs,
    });
    const refusal = this.#expirations.refusalOf(proposal, { isOpen: pending.lastOpen !== undefined });
    if (refusal !== undefined) return this.#requests.refuse(pending, refusal);
    // Evaluate a transaction that only reads without logging it. It writes no version, so any stamp will do.
    if (proposal.op === "txn" && !isWrite(request)) {
      return this.#reads.evaluate(pending, group, { ...proposal, stamp: 0 });
    }
    const { term } = group;
    let obstacle: Unsettled | undefined;
    // Propose the write even after its deadline, because a repetition by its client would come after the later writes.
    // But never propose it in a later term, when another leader may have logged those.
    const propose = (): void => {
      if (group.term !== term || obstacle === "unknown") return this.#endings.onLeadershipLost(pending);
      if (obstacle !== undefined) return this.#endings.onNotApplied(pending, obstacle);
      this.#propose(pending, group, request, proposal);
    };
    const ranges = rangeDeletesIn(request).map((bounds) => keyRangeOf(asked.keyspace, bounds));
    if (ranges.length === 0) return this.#order.add(pending, propose);
    const release = this.#order.hold(pending, propose);
    this.#rangeJobs.start({
      group,
      settled: ranges,
      untilMs: this.#core.peers.clocks.agreedWallMs(),
      // A transaction reads the keys of its ranges, and needs no totals.
      counted: request.op === "delete_range" ? ranges[0] : undefined,
      mayContinue: () => true,
      onEnd: (outcome) => {
        if (typeof outcome !== "number") obstacle = outcome;
        release();
      },
    });
  }

  #propose(
    pending: Pending,
    group: Group,
    request: LoggedRequest,
    proposal: ReturnType<typeof proposalOf>,
  ): void {
    const { asked } = pending;
    // Expired values are removed first, because a write to their keys must find no value.
    this.#expirations.settle(group, keysIn(proposal), () => {});
    const logged = inFormat(asDecided(proposal, request, group), asked.keyspace, this.#core.config.format);
    group.propose(logged, greatestOf(asked.causal), (decision) => {
      if (decision.kind !== "applied") return this.#endings.onNotApplied(pending, decision.kind);
      const { outcome, index, acked } = decision;
      asked.trace?.step("committed", { index, replicas: acked });
      if (outcome.kind === "expired" && pending.name !== undefined) return this.#onForgotten(pending);
      this.#requests.answer(
        pending,
        writeAnswer(this.#endings.answeredRequest(pending), request, outcome, decision),
      );
    }, asked.trace);
  }
}

/**
 * Decides the conditions of leases. Also takes the request's shortcut if the group allows it, by giving the transaction
 * a condition that must fail. The entry is then an ordinary transaction, which followers apply without knowing of
 * either. Requires: the result is proposed before any other command.
 */
function asDecided(proposal: Proposal, request: LoggedRequest, group: Group): Proposal {
  if (proposal.op !== "txn" || request.op !== "txn") return proposal;
  const { shortcut } = request;
  if (shortcut === undefined || !group.allows(shortcut)) {
    return { ...proposal, if: decideLeases(proposal.if, request, group, { isLogged: true }) };
  }
  mark("strong requests: a transaction took its shortcut");
  return { ...proposal, if: [{ key: shortcut.prefix, exists: true }] };
}
