/**
 * Sends the writes of leases and locks. They never queue behind the program's calls, and a few of them are sent at once.
 *
 * A burst must not block the program, or delay the renewals of other leases. So the writes are divided into groups, and
 * a busy group queues them in a window of its own. It also joins renewals, and deletes, into one transaction that has
 * the conditions of them all. If that transaction changes nothing, each write is sent alone.
 * @module
 */
import { unlessAborted } from "../../base/abort.ts";
import { fail } from "../../base/failure.ts";
import { mark } from "../../base/mark.ts";
import { isDefinite } from "../../protocol/failure.ts";
import type { TransactionRequest } from "../../protocol/request.ts";
import type { Outcome } from "../client.ts";
import { type Clock, pause } from "../clock.ts";
import { aborted, type Limits } from "./call.ts";
import { isTemporary } from "./retry_policy.ts";

/** A group joins its writes while this many of its requests are open. */
const BUSY_COUNT = 4;

/** This many requests of a group bypass its window. */
const URGENT_COUNT_MAX = 64;

/** A transaction joins at most this many writes, and waits this long for them. */
const JOINED_COUNT_MAX = 64;
const GATHER_MS = 10;

/** A write with a longer value is sent alone. */
const VALUE_CHARS_MAX = 1024;

/**
 * What a write is for. "sort" is the second write of a contender for a lock. A "renew" may overtake the client's other
 * writes of its key. Otherwise it would wait behind transactions that have the lease as their condition.
 */
export type Purpose = "begin" | "sort" | "renew" | "delete";

/** The result of a request, and how long the request has waited in this client before it could first be sent. */
export interface Queued extends Pick<Outcome, "result"> {
  readonly queuedMs: number;
}

export interface LeaseGroupPorts {
  readonly clock: Clock;
  readonly closed: AbortSignal;
  send(request: TransactionRequest, limits: Limits, options: { readonly isUrgent: boolean }): Promise<Queued>;
}

interface Write {
  readonly request: TransactionRequest;
  readonly limits: Limits;
}

/** The writes that will share a transaction, and its result. */
interface Gathering {
  readonly writes: Write[];
  readonly outcome: Promise<Queued>;
}

/** The name of a write's group. */
export function groupOf(
  { keyspace = "", lease }: TransactionRequest,
  purpose: Purpose,
  ttlMs: number,
): string {
  // Tell the magnitudes of the time to live apart, so that a short lease does not expire behind thousands of long ones.
  return `${purpose} ${Math.clz32(ttlMs)} ${lease} ${keyspace}`;
}

/** The writes of one group. */
export class LeaseGroup {
  readonly #ports: LeaseGroupPorts;
  readonly #mayJoin: boolean;
  #openCount = 0;
  #gathering: Gathering | undefined;

  constructor(purpose: Purpose, ports: LeaseGroupPorts) {
    this.#ports = ports;
    this.#mayJoin = purpose === "renew" || purpose === "delete";
  }

  send(request: TransactionRequest, limits: Limits): Promise<Queued> {
    const write = { request, limits };
    const isBusy = this.#openCount >= BUSY_COUNT || this.#gathering !== undefined;
    const isShort = request.then.every((each) => each.op !== "put" || each.value.length <= VALUE_CHARS_MAX);
    return this.#mayJoin && isBusy && isShort ? this.#join(write) : this.#send(write);
  }

  async #join(write: Write): Promise<Queued> {
    const { clock } = this.#ports;
    const { request, limits: { signal } } = write;
    const calledMs = clock.nowMs();
    this.#gathering ??= this.#gather();
    const { writes, outcome } = this.#gathering;
    writes.push(write);
    if (writes.length === JOINED_COUNT_MAX) this.#gathering = undefined;
    const joined = await unlessAborted(outcome, signal);
    if (joined === undefined) return { result: fail(aborted(signal!, request)), queuedMs: 0 };
    if (writes.length === 1 || holdsForEach(joined.result)) return joined;
    mark("lease writes: a joined write is sent alone");
    const waitedMs = clock.nowMs() - calledMs;
    const { result, queuedMs } = await this.#send(write);
    return { result, queuedMs: waitedMs + queuedMs };
  }

  #gather(): Gathering {
    const { clock, closed } = this.#ports;
    const writes: Write[] = [];
    const outcome = pause(clock, GATHER_MS, closed).then(() => {
      if (this.#gathering?.writes === writes) this.#gathering = undefined;
      return this.#send(joinedWrite(writes));
    });
    return { writes, outcome };
  }

  async #send({ request, limits }: Write): Promise<Queued> {
    this.#openCount++;
    const outcome = await this.#ports.send(request, limits, {
      isUrgent: this.#openCount <= URGENT_COUNT_MAX,
    });
    this.#openCount--;
    return outcome;
  }
}

function joinedWrite(writes: readonly Write[]): Write {
  const first = writes[0]!;
  const request = {
    ...first.request,
    if: writes.flatMap(({ request }) => request.if),
    then: writes.flatMap(({ request }) => request.then),
  };
  // Take the longest time limit, so that a lease that is about to expire does not make the others fail.
  const timeoutMs = Math.max(...writes.map(({ limits }) => limits.timeoutMs));
  return { request, limits: { ...first.limits, timeoutMs, signal: undefined } };
}

/** Whether each write may take the result of a joined transaction. If not, one write may have stopped all others. */
function holdsForEach(result: Outcome["result"]): boolean {
  if (result.ok) return result.value.kind !== "transacted" || result.value.succeeded;
  return isTemporary(result.failure) || !isDefinite(result.failure);
}
