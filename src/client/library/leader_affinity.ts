/**
 * Finds the leader that nearly all recent calls of a client need, so that the client can save the hop to it. The calls are
 * counted in rounds. A leader that is further away than the coordinator is left alone: it would save little, and slow down
 * gets at `ONE`.
 * @module
 */
import type { KeyRequest } from "../../protocol/request.ts";
import type { Caller } from "../caller.ts";
import type { Outcome } from "../client.ts";
import type { Call } from "./call.ts";
import { STATUS } from "./coordinator.ts";
import { AVOID_MS } from "./hedge_policy.ts";
import type { KnownKeyspace } from "./keyspaces.ts";
import { SPREAD_MS } from "./own_writes.ts";

const ROUND_CALLS_MIN = 16;
const NEARLY_ALL = 0.9;

/** Round trips to two replicas in one place may differ by this much. */
const JITTER_MS = 2;
/** The fastest of these counts, because one may have to open the connection, and another may meet a pause. */
const ROUND_TRIPS = 3;

/** How long a client stays for the sake of one keyspace, so that it does not swing if it uses several in phases. */
const STAY_MS = 60_000;

/** The means to change the coordinator. */
interface Steering {
  readonly isClosed: boolean;
  mayPrefer(replica: string): boolean;
  prefer(replica: string): void;
}

/** The calls that have needed one leader, and the keyspace of the latest. */
interface Tally {
  readonly keyspace: KnownKeyspace;
  readonly count: number;
}

export class LeaderAffinity {
  readonly #caller: Caller;
  readonly #steering: Steering;
  /** The calls of this round by their leader, or by their keyspace if the answer names none. */
  readonly #tallies = new Map<string | KnownKeyspace, Tally>();
  #total = 0;
  #roundEndMs = -Infinity;
  /** Grows while the leader is far away or out of reach. */
  #roundMs = AVOID_MS;
  /** The keyspace of the last round that has ended at its leader. */
  #followed: KnownKeyspace | undefined;
  #followedMs = -Infinity;

  constructor(caller: Caller, steering: Steering) {
    this.#caller = caller;
    this.#steering = steering;
  }

  onAnswer(nowMs: number, keyspace: KnownKeyspace, calls: readonly Call[], outcome: Outcome): void {
    const request = calls[0]!.request as KeyRequest;
    const unnamed = outcome.result.ok && request.level === "LINEARIZABLE" ? keyspace : undefined;
    const target = keyspace.mayNeedLeader(request) ? coordinatorIn(outcome) ?? unnamed : undefined;
    if (target !== undefined) {
      this.#tallies.set(target, { keyspace, count: (this.#tallies.get(target)?.count ?? 0) + calls.length });
    }
    this.#total += calls.length;
    if (this.#total >= ROUND_CALLS_MIN && nowMs >= this.#roundEndMs) void this.#endRound(nowMs);
  }

  async #endRound(nowMs: number): Promise<void> {
    this.#roundEndMs = Infinity;
    const { leader, keyspace } = await this.#commonLeader();
    const replica = leader && this.#caller.nameOfMember(leader);
    const isFree = keyspace === this.#followed || nowMs - this.#followedMs >= STAY_MS;
    const isWanted = !!replica && isFree && this.#steering.mayPrefer(replica);
    const isFar = isWanted && !await this.#isNear(replica);
    if (isWanted && !isFar && this.#steering.mayPrefer(replica)) this.#steering.prefer(replica);
    if (replica === this.#caller.coordinator) [this.#followed, this.#followedMs] = [keyspace, nowMs];
    this.#roundMs = isFar ? Math.min(2 * this.#roundMs, SPREAD_MS) : AVOID_MS;
    this.#roundEndMs = this.#caller.clock.nowMs() + this.#roundMs;
    this.#tallies.clear();
    this.#total = 0;
  }

  async #commonLeader(): Promise<{ leader?: string | undefined; keyspace?: KnownKeyspace }> {
    const enough = NEARLY_ALL * this.#total;
    const sums = new Map<string | undefined, number>();
    for (const [target, { keyspace, count }] of [...this.#tallies]) {
      if (this.#steering.isClosed) break;
      const leader = typeof target === "string"
        ? target
        : coordinatorIn(await this.#caller.ask(this.#caller.coordinator, target.probeAt("LINEARIZABLE")));
      sums.set(leader, (sums.get(leader) ?? 0) + count);
      if (sums.get(leader)! >= enough) return { leader, keyspace };
    }
    return {};
  }

  async #isNear(leader: string): Promise<boolean> {
    const [leaderMs, ownMs] = await Promise.all(
      [leader, this.#caller.coordinator].map((id) => this.#roundTripMs(id)),
    );
    return ownMs! < Infinity && leaderMs! < 1.5 * ownMs! + JITTER_MS;
  }

  async #roundTripMs(replica: string): Promise<number> {
    let leastMs = Infinity;
    for (let count = 0; count < ROUND_TRIPS; count++) {
      const sentMs = this.#caller.clock.nowMs();
      if (this.#steering.isClosed || !(await this.#caller.ask(replica, STATUS)).result.ok) return Infinity;
      leastMs = Math.min(leastMs, this.#caller.clock.nowMs() - sentMs);
    }
    return leastMs;
  }
}

function coordinatorIn({ result }: Outcome): string | undefined {
  if (!result.ok) return result.failure.coordinator;
  if (result.value.kind === "page") return result.value.page.coordinator;
  return "receipt" in result.value ? result.value.receipt.coordinator : undefined;
}
