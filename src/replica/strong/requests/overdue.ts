/**
 * Builds the failure of a request that has reached its deadline. The failure is definite unless the request
 * is a write that may have happened.
 * @module
 */
import { mark } from "../../../base/mark.ts";
import type { Failure } from "../../../protocol/failure.ts";
import type { Core } from "../../core/core.ts";
import * as failures from "../../core/failures.ts";
import type { Group } from "../group.ts";
import type { Pending } from "./pending.ts";

export function overdueFailure(core: Core, pending: Pending, group: Group | undefined): Failure {
  const { selfId, config, peers } = core;
  const { asked: { keyspace, request }, lastOpen, queuedFor } = pending;
  if (lastOpen === undefined && queuedFor !== undefined) return failures.linkFull(selfId, queuedFor);
  mark("strong requests: a request timed out");
  const timeoutMs = config.settings.requestTimeoutMs;
  if (pending.state === "local") {
    return failures.strongTimeout(selfId, request, `did not complete it within ${timeoutMs} ms`);
  }
  if (lastOpen !== undefined) {
    return failures.strongTimeout(lastOpen.to, request, `did not answer within ${timeoutMs} ms`);
  }
  const replicas = keyspace.replicasOfCell(0);
  const failure = failures.noLeader(keyspace, {
    // Count every replica that is alive, even one that is still recovering its eventual keyspaces: it may be
    // a voter.
    live: replicas.filter((id) => id === selfId || peers.isAlive(id)),
    lost: group?.lostVoters,
    outsider: group?.isUnfounded ? selfId : undefined,
    reasons: replicas.map(core.reasonOf),
    timeoutMs,
  });
  return failure.code === "no_leader" ? failures.unlessStarting(core, failure) : failure;
}
