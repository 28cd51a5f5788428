/**
 * Knows whether no replica can be reached, and which strong keyspaces have no majority.
 *
 * A failed request only raises a suspicion. The client then probes every replica with a read, again and again. The outage
 * is confirmed when all probes have failed, and is over when one of them, or a call, succeeds. While the program does
 * not run, no probe can end, so after a freeze the outage must be confirmed again.
 * @module
 */
import type { Failure } from "../../protocol/failure.ts";
import type { Request } from "../../protocol/request.ts";
import type { Caller } from "../caller.ts";
import type { Outcome } from "../client.ts";
import { Freezes } from "../freezes.ts";
import { type Call, TIMEOUT_MS_MAX } from "./call.ts";
import { STATUS } from "./coordinator.ts";
import type { KnownKeyspace } from "./keyspaces.ts";
import { SPREAD_MS } from "./own_writes.ts";
import { BACKOFF_MS_MAX, isTemporary, lacksReplicas } from "./retry_policy.ts";

type Scope = KnownKeyspace | "cluster";

/** Probes say nothing about the present if the program has stood still for this long at a stretch since it sent them. */
const FROZEN_MS_MAX = 800;

/** The shortest time limit of a probe that waits for a replica's refusal. */
const PATIENT_MS_MIN = 60_000;

interface Probe {
  readonly sentMs: number;
  /** By the wall clock, which goes on while the machine sleeps. */
  readonly sentWallMs: number;
}

/** What the probes have shown since the outage began, or since the last freeze. */
class Evidence {
  readonly beganMs: number;
  /** By replica: the probe that is in flight, and the last one that has failed. */
  readonly asked = new Map<string, Probe>();
  readonly failed = new Map<string, Probe & { readonly failure: Failure }>();
  /** The replicas that have a patient probe too. */
  readonly awaited = new Set<string>();
  failedCount = 0;
  cause: Failure | undefined;

  constructor(nowMs: number) {
    this.beganMs = nowMs;
  }
}

interface Outage {
  evidence: Evidence;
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
    const evidence = new Evidence(nowMs);
    this.#outages.set(scope, { evidence, suspectedMs: nowMs, sinceMs: Infinity, failsFast: false });
    this.#probe(scope);
  }

  /** Called when a replica has served a request. */
  onServed(keyspace: KnownKeyspace, request: Request): void {
    keyspace.onServed(request);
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
    const evidence = this.#evidenceOf(scope);
    // Behind a load balancer, one address stands for several replicas.
    if (evidence === undefined || evidence.failedCount < (evidence.cause?.required ?? 0)) return undefined;
    const isConfirmed = this.#caller.candidates.every((replica) => {
      const failure = evidence.failed.get(replica)?.failure;
      const isElection = failure?.code === "no_leader" && !lacksReplicas(failure);
      return failure !== undefined && !isElection;
    });
    return isConfirmed ? evidence.cause : undefined;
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

  /** The evidence for an outage. If the program has stood still since its oldest probe, the evidence is dropped. */
  #evidenceOf(scope: Scope): Evidence | undefined {
    const outage = this.#outages.get(scope);
    if (outage === undefined) return undefined;
    const probes = [...outage.evidence.asked.values(), ...outage.evidence.failed.values()];
    const oldest = probes.sort((one, other) => one.sentMs - other.sentMs)[0];
    if (oldest !== undefined && this.#frozenMsSince(oldest) >= FROZEN_MS_MAX) {
      outage.evidence = new Evidence(this.#caller.clock.nowMs());
    }
    return outage.evidence;
  }

  #frozenMsSince({ sentMs, sentWallMs }: Probe): number {
    const { clock } = this.#caller;
    const nowMs = clock.nowMs();
    const sleptMs = (clock.wallMs() - sentWallMs) - (nowMs - sentMs);
    return Freezes.of(clock).longestSince(sentMs, nowMs, 1) + Math.max(0, sleptMs);
  }

  #probe(scope: Scope): void {
    const { clock, candidates } = this.#caller;
    const outage = this.#outages.get(scope)!;
    // The call that has raised the suspicion may run for as long as `failFastMs`.
    const isForgotten = clock.nowMs() - outage.suspectedMs > Math.max(SPREAD_MS, this.#failFastMs ?? 0);
    if (!outage.failsFast && isForgotten) return this.#end(scope);
    outage.stopTimer = clock.after(BACKOFF_MS_MAX, () => this.#probe(scope), { isIdle: true });
    const evidence = this.#evidenceOf(scope)!;
    for (const replica of candidates.filter((each) => !evidence.asked.has(each))) {
      const probe = { sentMs: clock.nowMs(), sentWallMs: clock.wallMs() };
      evidence.asked.set(replica, probe);
      this.#caller.send(probeOf(scope), { replica }, (outcome) => {
        if (this.#evidenceOf(scope) === evidence) this.#onProbed(scope, evidence, probe, outcome);
      });
    }
  }

  #onProbed(scope: Scope, evidence: Evidence, probe: Probe, { result, replica }: Outcome): void {
    evidence.asked.delete(replica);
    if (scope !== "cluster" && result.ok && result.value.kind === "page") {
      scope.readLevel ??= result.value.page.level;
      if (result.value.page.level === "ONE") return;
      scope.onServed(probeOf(scope));
    }
    if (result.ok || !isTemporary(result.failure)) return this.#end(scope);
    const { failure } = result;
    evidence.failed.set(replica, { ...probe, failure });
    evidence.failedCount++;
    if (scope === "cluster") {
      evidence.cause = { code: "unavailable", message: `no replica can be reached: ${failure.message}` };
    } else {
      scope.onFailure(this.#caller.clock.nowMs(), failure);
      if (lacksMajority(failure)) evidence.cause = failure;
    }
    this.#caller.link.retire?.(replica);
    const needsCause = this.#failFastMs !== undefined && evidence.cause === undefined;
    if (needsCause && failure.code === "timeout") this.#awaitRefusal(scope, evidence, replica);
  }

  /**
   * A replica says that a majority is missing only after its `request_timeout_ms`, which may be longer than a probe. So
   * one further probe waits for that. The others stay short, because they must notice when a frozen replica is back.
   */
  #awaitRefusal(scope: Scope, evidence: Evidence, replica: string): void {
    if (evidence.awaited.has(replica)) return;
    evidence.awaited.add(replica);
    const lastedMs = this.#caller.clock.nowMs() - evidence.beganMs;
    const timeoutMs = Math.min(TIMEOUT_MS_MAX, Math.max(PATIENT_MS_MIN, Math.round(2 * lastedMs)));
    this.#caller.send(probeOf(scope), { replica, timeoutMs }, ({ result }) => {
      evidence.awaited.delete(replica);
      if (!result.ok && lacksMajority(result.failure)) evidence.cause = result.failure;
    });
  }
}

function lacksMajority(failure: Failure): boolean {
  return failure.code === "no_leader" && lacksReplicas(failure);
}

/** The default level of a strong keyspace may be `ONE`. If it is unknown, the first probes find out. */
function probeOf(scope: Scope): Request {
  if (scope === "cluster") return STATUS;
  return scope.probeAt(scope.readLevel === undefined ? undefined : "LINEARIZABLE");
}

function scopesOf(keyspace: KnownKeyspace, request: Request): readonly Scope[] {
  return keyspace.mayNeedLeader(request) ? ["cluster", keyspace] : ["cluster"];
}
