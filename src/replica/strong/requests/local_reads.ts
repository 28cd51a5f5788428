/**
 * Answers reads from this replica's own copy. The leader answers all of them, and any voter answers those at level ONE.
 * @module
 */
import { fail, type Result } from "../../../base/failure.ts";
import { mark } from "../../../base/mark.ts";
import type { StoredValue, TransactionCommand } from "../../../messages/command.ts";
import type { Failure } from "../../../protocol/failure.ts";
import type { Reply } from "../../../protocol/reply.ts";
import type { AnswerLimit, GetManyRequest, WireKey } from "../../../protocol/request.ts";
import { hasExpiredValue } from "../../../versions/expiry.ts";
import type { Core } from "../../core/core.ts";
import * as failures from "../../core/failures.ts";
import {
  keyRangeOf,
  pageBounds,
  pageEntry,
  parseScanRange,
  readPage,
  type StoredEntry,
} from "../../core/pages.ts";
import {
  countAnswer,
  pageAnswer,
  readChars,
  type ReadKind,
  valueAnswer,
  valuesAnswer,
  writeAnswer,
} from "../answers.ts";
import type { Expirations } from "../expirations.ts";
import type { Group } from "../group.ts";
import { readValues } from "../many_keys.ts";
import { PageSnapshots } from "../page_snapshots.ts";
import { keysIn } from "../transactions.ts";
import { decideLeases } from "./lease_conditions.ts";
import type { LocalEndings, LocalParts } from "./local_endings.ts";
import type { Pending } from "./pending.ts";
import type { PendingRequests } from "./pending_requests.ts";
import type { RangeJobs } from "./range_jobs.ts";

const BY_LEASE = "by its lease";

/** After this share of `request_timeout_ms`, a count that makes progress answers without a number, and is sent again. */
const COUNT_SHARE = 1 / 4;

export class LocalReads {
  readonly #core: Core;
  readonly #requests: PendingRequests;
  readonly #endings: LocalEndings;
  readonly #expirations: Expirations;
  readonly #rangeJobs: RangeJobs;
  readonly #snapshots: PageSnapshots;

  constructor({ core, requests, endings, expirations, rangeJobs }: LocalParts) {
    this.#core = core;
    this.#requests = requests;
    this.#endings = endings;
    this.#expirations = expirations;
    this.#rangeJobs = rangeJobs;
    this.#snapshots = new PageSnapshots(core);
  }

  tick(): void {
    this.#snapshots.tick();
  }

  /** Answers a get or scan from the local state, once the state has the entries that the session has seen. */
  answerFromCopy(pending: Pending, group: Group, seen: number): void {
    pending.enterLocal();
    group.onceApplied(seen, () => {
      if (pending.asked.request.op === "scan") this.#answerScan(pending, group);
      else if (pending.asked.request.op === "count") this.#answerCount(pending, group);
      else this.answerGet(pending, group, {});
    }, pending);
  }

  answerGet(pending: Pending, group: Group, how: ReadKind): void {
    const { request } = pending.asked;
    if (request.op === "get_many") {
      return this.#answerMany(pending, readValues(group.state, request.keys), how, group.appliedIndex);
    }
    const asked = this.#endings.answeredRequest(pending);
    this.#answerRead(pending, valueAnswer(asked, group.state.get(asked.key), group.appliedIndex, how));
  }

  /** Whether the request is a scan whose snapshot this replica has. */
  hasSnapshotFor({ asked: { keyspace, request } }: Pending): boolean {
    return request.op === "scan" && request.snapshot !== undefined &&
      this.#snapshots.has(keyspace, request.snapshot);
  }

  /** Answers a page of a scan from its snapshot. For the first page, takes the snapshot of `group` first. */
  answerFromSnapshot(pending: Pending, group: Group | undefined): void {
    const { keyspace, request, level } = pending.asked;
    if (request.op !== "scan" || request.snapshot === undefined) return;
    const range = parseScanRange(keyspace, request);
    if (!range.ok) return this.#requests.answer(pending, range);
    const refusal = group && request.after === undefined
      ? this.#snapshots.take(group, request.snapshot)
      : undefined;
    const page = refusal ? fail(refusal) : this.#snapshots.page(keyspace, request.snapshot, range.value);
    this.#requests.answer(
      pending,
      page.ok ? pageAnswer({ keyspace, level, selfId: this.#core.selfId }, page.value) : page,
    );
  }

  /** Answers a get, scan or count as the leader. */
  read(pending: Pending, group: Group): void {
    const { keyspace, key, request, trace } = pending.asked;
    group.read((proof) => {
      if (proof === "lost") return this.#endings.onLeadershipLost(pending);
      const isLeased = proof === "lease";
      trace?.step("confirmed", isLeased ? { message: BY_LEASE } : {});
      if (request.op === "scan") return this.#answerScan(pending, group);
      if (request.op === "count") return this.#answerCount(pending, group);
      if (request.op === "get_many") return this.#readMany(pending, group, request.keys, { isLeased });
      this.#expirations.settle(group, [keyspace.wireKey(key)], (unsettled) => {
        if (unsettled === undefined) this.answerGet(pending, group, { isLeased });
        else this.#endings.onNotApplied(pending, unsettled);
      });
    }, pending);
  }

  /** Answers a `get_many` whose read the group has confirmed. */
  #readMany(pending: Pending, group: Group, keys: readonly WireKey[], how: ReadKind): void {
    // Read first, and settle only the keys whose values fit into the answer. Settling reads the values too, and all of
    // them together may be very large.
    const found = readValues(group.state, keys);
    const expiring = keys.filter((_, at) => found[at]?.expires !== undefined);
    this.#expirations.settle(group, expiring, (unsettled, removedCount) => {
      if (unsettled !== undefined) return this.#endings.onNotApplied(pending, unsettled);
      const settled = removedCount === 0 ? found : readValues(group.state, keys.slice(0, found.length));
      this.#answerMany(pending, settled, how, group.appliedIndex);
    });
  }

  #answerMany(
    pending: Pending,
    found: readonly (StoredValue | undefined)[],
    how: ReadKind,
    index: number,
  ): void {
    const request = pending.asked.request as GetManyRequest;
    this.#answerRead(
      pending,
      valuesAnswer(this.#endings.answeredRequest(pending), request, found, how, index),
    );
  }

  /** Answers a transaction that only reads, without adding an entry to the log. */
  evaluate(pending: Pending, group: Group, transaction: TransactionCommand): void {
    const { selfId } = this.#core;
    group.read((proof) => {
      if (proof === "lost") return this.#endings.onLeadershipLost(pending);
      this.#expirations.settle(group, keysIn(transaction), (unsettled) => {
        if (unsettled !== undefined) return this.#endings.onNotApplied(pending, unsettled);
        const { request } = pending.asked;
        if (request.op !== "txn") return;
        const conditions = decideLeases(transaction.if, request, group, { isLogged: false });
        const { outcome } = group.state.evaluate({ ...transaction, if: conditions });
        const place = { index: group.appliedIndex, acked: [selfId], owed: [], isLeased: proof === "lease" };
        this.#answerRead(
          pending,
          writeAnswer(this.#endings.answeredRequest(pending), request, outcome, place),
        );
      });
    }, pending);
  }

  #answerCount(pending: Pending, group: Group): void {
    const { keyspace, request, level } = pending.asked;
    if (request.op !== "count") return;
    const { queue, config, peers } = this.#core;
    const endMs = queue.now.monotonicMs + COUNT_SHARE * config.settings.requestTimeoutMs;
    // Keep the time of the first request. Otherwise each one would find more expired values at the range's beginning.
    const untilMs = Math.min(request.until_ms ?? Infinity, Math.floor(peers.clocks.agreedWallMs()));
    const answer = (count: number | null): void => {
      const found = count === null ? { count, until_ms: untilMs } : { count };
      this.#requests.answer(
        pending,
        countAnswer(this.#endings.answeredRequest(pending), found, group.appliedIndex),
      );
    };
    const range = keyRangeOf(keyspace, request);
    this.#rangeJobs.start({
      group,
      // At `ONE`, expired values stay, and are counted.
      settled: level === "ONE" ? [] : [range],
      untilMs,
      counted: range,
      mayContinue: () => {
        if (queue.now.monotonicMs < endMs) return pending.state !== "ended";
        mark("counts: a count has run out of time");
        answer(null);
        return false;
      },
      onEnd: (outcome) => {
        if (typeof outcome === "number") answer(outcome);
        else this.#endings.onNotApplied(pending, outcome);
      },
    });
  }

  #answerScan(pending: Pending, group: Group): void {
    const { asked: { keyspace, request, level } } = pending;
    const { config, selfId, peers } = this.#core;
    if (request.op !== "scan") return;
    if (request.snapshot !== undefined) return this.answerFromSnapshot(pending, group);
    const range = parseScanRange(keyspace, request);
    if (!range.ok) return this.#requests.answer(pending, range);
    const bounds = pageBounds(range.value, config.settings.valueBytesMax);
    const { entries: found, more } = readPage(group.state, keyspace, range.value, bounds);
    const expiring = level === "ONE"
      ? []
      : found.filter(({ versions }) => versions[0]!.expires !== undefined);
    const keyOf = ({ key }: StoredEntry): WireKey => keyspace.wireKey(key);
    this.#expirations.settle(group, expiring.map(keyOf), (unsettled) => {
      if (unsettled !== undefined) return this.#endings.onNotApplied(pending, unsettled);
      const nowMs = expiring.length === 0 ? 0 : peers.clocks.agreedWallMs();
      // Leave out an expired entry only if its key is now absent from the state. Check the state itself, because
      // another request may have removed the value since the page was read.
      const isGone = (entry: StoredEntry): boolean =>
        hasExpiredValue(entry.versions[0]!, nowMs) && group.state.get(keyOf(entry)) === undefined;
      const entries = found.filter((entry) => !isGone(entry))
        .map((entry) => pageEntry(keyspace, entry, range.value));
      const last = more ? found.at(-1) : undefined;
      const index = request.watch === undefined ? undefined : group.appliedIndex;
      const page = {
        entries,
        more,
        ...(last !== undefined && { last: keyOf(last) }),
        index,
        ...(request.reverse && { reverse: request.reverse }),
      };
      this.#answerRead(pending, pageAnswer({ keyspace, level, selfId }, page));
    });
  }

  /**
   * Ends a read, but withholds values beyond its `AnswerLimit`. One step answers all reads that a round has confirmed,
   * so their values would be in memory together.
   */
  #answerRead(pending: Pending, result: Result<Reply, Failure>): void {
    const { answer_chars_max: charsMax = Infinity } = pending.asked.request as AnswerLimit;
    const chars = result.ok ? readChars(result.value) : 0;
    this.#requests.answer(pending, chars > charsMax ? fail(failures.withheld(chars)) : result);
  }
}
