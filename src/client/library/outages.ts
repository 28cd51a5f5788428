/**
 * Knows whether no replica can be reached, and which strong keyspaces have no majority.
 *
 * A failed request only raises a suspicion. The client then probes every replica with a read, again and again. The outage
 * is confirmed when all probes have failed, and is over when one of them, or a call, succeeds.
 * @module
 */
import type { Failure } from "../../protocol/failure.ts";
import type { Request } from "../../protocol/request.ts";
import type { Caller } from "../caller.ts";
import type { Outcome } from "../client.ts";
import type { Call } from "./call.ts";
import { STATUS } from "./coordinator.ts";
import type { KnownKeyspace } from "./keyspaces.ts";
import { SPREAD_MS } from "./own_writes.ts";
import { BACKOFF_MS_MAX, isTemporary, lacksReplicas } from "./retry_policy.ts";

type Scope = KnownKeyspace | "cluster";

interface Outage {
  /** The replicas that have a probe, and the failure of the last probe of each replica. */
  readonly asked: Set<string>;
  readonly failures: Map<string, Failure>;
  failedCount: number;
  cause?: Failure;
  /** The probes end some time after this, unless calls fail fast. */
  suspectedMs: number;
  /** When the first of the program's calls began that have failed in this outage. */
  sinceMs: number;
  failsFast: boolean;
  stopTimer?: () => void;
}

export class Outages {
  readonly #caller: Caller;
  readonly #failFastMs: number | undefined;
  readonly #outages = new Map<Scope, Outage>();

  /** `failFastMs`: new calls fail at once when others have failed for this long. */
  constructor(caller: Caller, failFastMs: number | undefined) {
    this.#caller = caller;
    this.#failFastMs = failFastMs;
  }

  suspect(nowMs: number, scope: Scope): void {
    const known = this.#outages.get(scope);
    if (known !== undefined) known.suspectedMs = nowMs;
    if (known !== undefined || (scope === "cluster" && this.#failFastMs === undefined)) return;
    const times = { suspectedMs: nowMs, sinceMs: Infinity, failsFast: false };
    this.#outages.set(scope, { asked: new Set(), failures: new Map(), failedCount: 0, ...times });
    this.#probe(scope);
  }

  /** Called when a replica has served a request. */
  onServed(keyspace: KnownKeyspace, request: Request): void {
    if (this.#outages.size > 0) { for (const scope of scopesOf(keyspace, request)) this.#end(scope); }
  }

  /** Called when a call of the program has used up its time. It gives up early if it has none left for a pause. */
  onGivenUp(nowMs: number, keyspace: KnownKeyspace, call: Call): void {
    for (const scope of scopesOf(keyspace, call.request)) {
      const outage = this.#outages.get(scope);
      if (outage === undefined || this.#failFastMs === undefined) continue;
      outage.sinceMs = Math.min(outage.sinceMs, call.startMs);
      outage.failsFast ||= nowMs - outage.sinceMs >= this.#failFastMs - BACKOFF_MS_MAX;
    }
  }

  /** The cause of a confirmed outage. */
  causeOf(scope: Scope): Failure | undefined {
    const outage = this.#outages.get(scope);
    // Behind a load balancer, one address stands for several replicas.
    if (outage === undefined || outage.failedCount < (outage.cause?.required ?? 0)) return undefined;
    const isConfirmed = this.#caller.candidates.every((replica) => {
      const failure = outage.failures.get(replica);
      const isElection = failure?.code === "no_leader" && !lacksReplicas(failure);
      return failure !== undefined && !isElection;
    });
    return isConfirmed ? outage.cause : undefined;
  }

  /** The failure for a new call that must fail at once. */
  refusalOf(keyspace: KnownKeyspace, request: Request): Failure | undefined {
    if (this.#outages.size === 0) return undefined;
    for (const scope of scopesOf(keyspace, request)) {
      const cause = this.#outages.get(scope)?.failsFast ? this.causeOf(scope) : undefined;
      if (cause) return { ...cause, message: `not sent (fail_fast): ${cause.message}`, definite: true };
    }
  }

  close(): void {
    for (const scope of this.#outages.keys()) this.#end(scope);
  }

  #end(scope: Scope): void {
    this.#outages.get(scope)?.stopTimer?.();
    this.#outages.delete(scope);
  }

  #probe(scope: Scope): void {
    const { clock, candidates } = this.#caller;
    const outage = this.#outages.get(scope)!;
    if (!outage.failsFast && clock.nowMs() - outage.suspectedMs > SPREAD_MS) return this.#end(scope);
    outage.stopTimer = clock.after(BACKOFF_MS_MAX, () => this.#probe(scope), { isIdle: true });
    for (const replica of candidates.filter((each) => !outage.asked.has(each))) {
      outage.asked.add(replica);
      this.#caller.send(probeOf(scope), { replica }, (outcome) => {
        if (this.#outages.get(scope) === outage) this.#onProbed(scope, outage, outcome);
      });
    }
  }

  #onProbed(scope: Scope, outage: Outage, { result, replica }: Outcome): void {
    outage.asked.delete(replica);
    if (scope !== "cluster" && result.ok && result.value.kind === "page") {
      scope.readLevel ??= result.value.page.level;
      if (result.value.page.level === "ONE") return;
    }
    if (result.ok || !isTemporary(result.failure)) return this.#end(scope);
    const { failure } = result;
    outage.failures.set(replica, failure);
    outage.failedCount++;
    if (scope === "cluster") {
      outage.cause = { code: "unavailable", message: `no replica can be reached: ${failure.message}` };
    } else if (failure.code === "no_leader" && lacksReplicas(failure)) outage.cause = failure;
    this.#caller.link.retire?.(replica);
  }
}

/** The default level of a strong keyspace may be `ONE`. If it is unknown, the first probes find out. */
function probeOf(scope: Scope): Request {
  if (scope === "cluster") return STATUS;
  return scope.probeAt(scope.readLevel === undefined ? undefined : "LINEARIZABLE");
}

function scopesOf(keyspace: KnownKeyspace, request: Request): readonly Scope[] {
  return keyspace.mayNeedLeader(request) ? ["cluster", keyspace] : ["cluster"];
}
