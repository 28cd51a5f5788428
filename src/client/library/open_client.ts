/** Puts a client for applications together, for a real or a simulated cluster. @module */
import type { Level } from "../../protocol/level.ts";
import { CLIENT_HEARTBEAT_MS } from "../../protocol/limits.ts";
import { onAbort } from "../../base/abort.ts";
import type { Caller } from "../caller.ts";
import type { Outcome } from "../client.ts";
import { Freezes } from "../freezes.ts";
import { Calls } from "./calls.ts";
import { STATUS } from "./coordinator.ts";
import { KvClient } from "./kv_client.ts";
import type { CallObserver } from "./observer.ts";
import { QuartetError } from "./quartet_error.ts";

/** A healthy replica answers a request within this time, unless its `request_timeout_ms` was raised. */
export const ATTEMPT_MS = 2500;

/** The defaults of a client's calls; see `ConnectOptions`. */
export interface ClientDefaults {
  readonly keyspace?: string;
  readonly level?: Level;
  readonly timeout_ms?: number;
  readonly discover?: boolean;
  readonly lazy?: boolean;
  readonly fail_fast?: boolean;
}

/**
 * Creates a client, and waits until a replica answers, unless the client is lazy. The time limit of `caller` becomes
 * the limit of one attempt. Throws `QuartetError`.
 */
export async function openClient(
  caller: Caller,
  defaults: ClientDefaults,
  observer?: CallObserver,
): Promise<KvClient> {
  const { keyspace, level, discover = true, lazy = false, fail_fast, timeout_ms } = defaults;
  const calls = new Calls(caller, {
    attemptMs: caller.timeoutMs,
    timeoutMs: Number(timeout_ms ?? 2 * caller.timeoutMs),
    isElastic: timeout_ms === undefined,
    isApplication: true,
    // Wait at least the default time limit before failing fast. With a short `timeout_ms`, an ordinary election would
    // otherwise count as an outage.
    failFastMs: fail_fast ? Math.max(timeout_ms ?? 0, 2 * caller.timeoutMs) : undefined,
    observer,
  });
  const limits = calls.limitsOf({ timeout_ms });
  onAbort(calls.closed, Freezes.of(caller.clock).watch());
  const first = lazy ? undefined : await calls.send(STATUS, limits);
  if (first?.result.ok === false) {
    calls.close();
    throw new QuartetError(first.result.failure);
  }
  caller.spread();
  let cluster: string | undefined;
  const onAnswer = ({ result, replica }: Outcome): void => {
    if (!result.ok || result.value.kind !== "status") return;
    const { status } = result.value;
    cluster ??= status.cluster;
    if (discover && status.cluster === cluster) caller.tryPeersOf(status, replica);
  };
  if (first !== undefined) onAnswer(first);
  startHeartbeats(calls, caller.timeoutMs, lazy ? 0 : CLIENT_HEARTBEAT_MS, onAnswer);
  return new KvClient(calls, { keyspace, level });
}

/**
 * Asks for the coordinator's status every few seconds, until the client is closed. An idle client does so too.
 * Otherwise all members that it knows could be replaced unnoticed, and a load balancer would drop its connection.
 */
function startHeartbeats(
  calls: Calls,
  timeoutMs: number,
  firstMs: number,
  onAnswer: (outcome: Outcome) => void,
): void {
  const beat = async (): Promise<void> => {
    calls.invariants();
    const outcome = await calls.send(STATUS, {
      timeoutMs,
      attemptMs: timeoutMs,
      isElastic: true,
      isRefusalFinal: true,
    });
    if (calls.isClosed) return;
    onAnswer(outcome);
    cancel = later(CLIENT_HEARTBEAT_MS);
  };
  const later = (ms: number): () => void => calls.clock.after(ms, beat, { isIdle: true });
  let cancel = later(firstMs);
  onAbort(calls.closed, () => cancel());
}
