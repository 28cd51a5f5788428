/** Collects the statuses of replicas. @module */
import { ok } from "../base/failure.ts";
import { ask } from "../client/ask.ts";
import type { Caller } from "../client/caller.ts";
import type { ReplicaAddress } from "../client/tcp_link.ts";
import { isLimited } from "../protocol/rights.ts";
import type { StatusView } from "./statuses.ts";

/**
 * Asks each replica for its status. If a replica is unreachable, relays the request through the replica given with
 * `--connect`.
 */
export function askStatuses(
  caller: Caller,
  replicas: readonly ReplicaAddress[],
  timeoutMs?: number,
): Promise<StatusView[]> {
  return Promise.all(replicas.map(async (replica): Promise<StatusView> => {
    let result = await ask(caller, replica.id, { op: "status" }, timeoutMs);
    const { entry = replica.id } = caller;
    if (!result.ok && entry !== replica.id && ["unavailable", "timeout"].includes(result.failure.code)) {
      const relayed = await ask(caller, entry, { op: "status", of: replica.id }, timeoutMs);
      if (relayed.ok && relayed.value.status.id === replica.id) result = relayed;
    }
    if (!result.ok) return { replica, result };
    const { status } = result.value;
    return { replica, result: ok(status), ...(isLimited(status) && { isLimited: true }) };
  }));
}
