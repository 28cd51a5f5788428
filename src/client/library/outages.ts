/**
 * Detects outages: that no replica can be reached, or that a strong keyspace has no majority.
 *
 * A failed request only raises a suspicion. The client then probes every replica with a read, again and again. The
 * outage is confirmed when the probes of all replicas have failed. It is over when any probe or call succeeds. No
 * probe can end while the process is frozen, so after a freeze the outage must be confirmed again.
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

/** Probes are discarded as outdated if the process has had a freeze of this length since it sent them. */
const FROZEN_MS_MAX = 800;

/**
 * The shortest time limit of a *patient* probe, which waits for a replica to report a lost majority; see
 * `#awaitRefusal`.
 */
const PATIENT_MS_MIN = 60_000;

interface Probe {
  readonly sentMs: number;
  /** When the probe was sent, by the wall clock, which advances while the machine sleeps. */
  readonly sentWallMs: number;
}

/** What the probes have shown since the outage began, or since the last freeze. */
class Evidence {
  readonly beganMs: number;
  /** By replica: `asked` has the probe that is in flight, and `failed` has the last probe that has failed. */
  readonly asked = new Map<string, Probe>();
  readonly failed = new Map<string, Probe & { readonly failure: Failure }>();
  /** The replicas that also have a probe with a long time limit in flight; see `#awaitRefusal`. */
  readonly awaited = new Set<string>();
  failedCount = 0;
  cause: Failure | undefined;

  constructor(nowMs: number) {
    this.beganMs = nowMs;
  }
}

interface Outage {
  evidence: Evidence;
  /** When a request last raised the suspicion. Probing stops some time after this, unless calls are failing fast. */
  suspectedMs: number;
  /** The earliest start of any call of the program that has failed in this outage. */
  sinceMs: number;
  failsFast: boolean;
  stopTimer?: () => void;
}

export class Outages {
  readonly #caller: Caller;
  readonly #failFastMs: number | undefined;
  readonly #outages = new Map<Scope, Outage>();

  /** Once calls have failed for `failFastMs` in an outage, new calls fail at once. Undefined turns that off. */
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

  /**
   * Called when a call of the program has used up its time, and turns on failing fast if the outage has lasted long
   * enough. Long enough is `failFastMs` minus the longest backoff, because a call gives up before its deadline if it
   * has no time left for the next backoff.
   */
  onGivenUp(nowMs: number, keyspace: KnownKeyspace, call: Call): void {
    for (const scope of scopesOf(keyspace, call.request)) {
      const outage = this.#outages.get(scope);
      if (outage === undefined || this.#failFastMs === undefined) continue;
      outage.sinceMs = Math.min(outage.sinceMs, call.startMs);
      outage.failsFast ||= nowMs - outage.sinceMs >= this.#failFastMs - BACKOFF_MS_MAX;
    }
  }

  /** The cause of an outage in this scope; undefined unless the outage is confirmed. */
  causeOf(scope: Scope): Failure | undefined {
    const evidence = this.#evidenceOf(scope);
    // Confirm the outage only after as many probes have failed as the keyspace needs replicas for a majority. One
    // failure for each address is not enough, because behind a load balancer one address stands for several replicas.
    if (evidence === undefined || evidence.failedCount < (evidence.cause?.required ?? 0)) return undefined;
    const isConfirmed = this.#caller.candidates.every((replica) => {
      const failure = evidence.failed.get(replica)?.failure;
      const isElection = failure?.code === "no_leader" && !lacksReplicas(failure);
      return failure !== undefined && !isElection;
    });
    return isConfirmed ? evidence.cause : undefined;
  }

  /** The failure for a new call, if `fail_fast` demands that it fail at once; otherwise undefined. */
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

  /**
   * The evidence for an outage. If the process has been frozen since the oldest probe, the evidence is discarded and
   * starts anew.
   */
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
    // Stop probing when the suspicion is old, but not before `failFastMs` has passed, because the call that raised
    // the suspicion may run for that long.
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
   * Sends one patient probe, with a long time limit. A replica reports a missing majority only after its
   * `request_timeout_ms`, which may be longer than the limit of an ordinary probe. The ordinary probes stay short,
   * because they must notice when a frozen replica is back.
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

/**
 * The request that tests whether the outage of the cluster or of a keyspace goes on. A keyspace is probed at
 * `LINEARIZABLE`, because its default level may be `ONE`, which needs no majority. While the default level is unknown,
 * the probe names no level, so that its answer reveals the default.
 */
function probeOf(scope: Scope): Request {
  if (scope === "cluster") return STATUS;
  return scope.probeAt(scope.readLevel === undefined ? undefined : "LINEARIZABLE");
}

function scopesOf(keyspace: KnownKeyspace, request: Request): readonly Scope[] {
  return keyspace.mayNeedLeader(request) ? ["cluster", keyspace] : ["cluster"];
}
