/** Puts a client for applications together, for a real or a simulated cluster. @module */
import type { Level } from "../../protocol/level.ts";
import type { Status } from "../../protocol/status.ts";
import { onAbort } from "../abort.ts";
import type { Caller } from "../caller.ts";
import { Calls } from "./calls.ts";
import { KvClient } from "./kv_client.ts";
import { QuartetError } from "./quartet_error.ts";

/** A healthy replica answers a request within this time, unless its `request_timeout_ms` was raised. */
export const ATTEMPT_MS = 2500;

const HEARTBEAT_MS = 2000;
const STATUS = { op: "status", brief: true } as const;

/** The defaults of a client's calls; see `ConnectOptions`. */
export interface ClientDefaults {
  readonly keyspace?: string;
  readonly level?: Level;
  readonly timeout_ms?: number;
  readonly discover?: boolean;
}

/** Waits until a replica answers. The time limit of `caller` is that of one attempt. Throws `QuartetError`. */
export async function openClient(
  caller: Caller,
  { keyspace, level, discover = true, timeout_ms }: ClientDefaults,
): Promise<KvClient> {
  const calls = new Calls(caller, {
    attemptMs: caller.timeoutMs,
    timeoutMs: timeout_ms ?? 2 * caller.timeoutMs,
    isElastic: timeout_ms === undefined,
    isApplication: true,
  });
  const { result, replica } = await calls.sendUrgent(STATUS, calls.limitsOf({ timeout_ms }));
  if (!result.ok) {
    calls.close();
    throw new QuartetError(result.failure);
  }
  caller.spread();
  const first = result.value.kind === "status" ? result.value.status : undefined;
  const onStatus = (status: Status, asked: string): void => {
    if (discover && status.cluster === first?.cluster) caller.tryPeersOf(status, asked);
  };
  if (first !== undefined) onStatus(first, replica);
  startHeartbeats(calls, caller.timeoutMs, onStatus);
  return new KvClient(calls, { keyspace, level });
}

/**
 * Asks for the coordinator's status until the client is closed. An idle client asks too: all members that it knows may be
 * replaced meanwhile, and a load balancer would drop its connection.
 */
function startHeartbeats(
  calls: Calls,
  timeoutMs: number,
  onStatus: (status: Status, asked: string) => void,
): void {
  const beat = async (): Promise<void> => {
    calls.invariants();
    const { result, replica } = await calls.sendUrgent(STATUS, {
      timeoutMs,
      attemptMs: timeoutMs,
      isElastic: true,
      isRefusalFinal: true,
    });
    if (calls.isClosed) return;
    if (result.ok && result.value.kind === "status") onStatus(result.value.status, replica);
    cancel = later();
  };
  const later = (): () => void => calls.clock.after(HEARTBEAT_MS, beat, { isIdle: true });
  let cancel = later();
  onAbort(calls.closed, () => cancel());
}
