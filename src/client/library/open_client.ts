/** Puts a client for applications together, for a real or a simulated cluster. @module */
import type { Level } from "../../protocol/level.ts";
import type { Caller } from "../caller.ts";
import { Calls } from "./calls.ts";
import { JoinedCalls } from "./joined_calls.ts";
import { KvClient } from "./kv_client.ts";
import { followMembers } from "./members.ts";
import { OnceWrites } from "./once_writes.ts";
import { QuartetError } from "./quartet_error.ts";
import { Steering } from "./steering.ts";

/** A healthy replica answers a request within this time, unless its `request_timeout_ms` was raised. */
export const ATTEMPT_MS = 2500;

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
  const steering = new Steering(caller);
  const calls = new Calls(caller, {
    attemptMs: caller.timeoutMs,
    timeoutMs: timeout_ms ?? 2 * caller.timeoutMs,
    isElastic: timeout_ms === undefined,
    steering,
  });
  const answer = await calls.send({ op: "status", brief: true }, calls.begin({}));
  if (!answer.ok) {
    calls.close();
    throw new QuartetError(answer.failure);
  }
  caller.spread();
  if (discover && answer.value.kind === "status") {
    caller.tryPeersOf(answer.value.status, caller.coordinator);
    followMembers(
      caller,
      calls,
      answer.value.status.cluster,
      () => steering.own.onPeerDown(calls.clock.nowMs()),
    );
  }
  const writes = new OnceWrites(calls);
  const parts = {
    calls,
    writes,
    joined: new JoinedCalls(calls, writes),
    queues: new Map(),
    deletes: new Map(),
  };
  return new KvClient(parts, { keyspace, level });
}
