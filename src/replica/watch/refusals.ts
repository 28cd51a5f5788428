/** Builds the errors that a watch can return. Each message tells the client what to do next. @module */
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { Failure } from "../../protocol/failure.ts";

/** The cursor is malformed. */
export function wrongCursor(text: string): Failure {
  return {
    code: "malformed_request",
    message: `"after" is ${JSON.stringify(text.slice(0, 40))}; allowed: a cursor from an earlier answer`,
  };
}

/** This replica does not have all changes after the cursor. `next`, if set, is the oldest valid cursor. */
export function compacted(selfId: ReplicaId, next: string | undefined): Failure {
  const message =
    `${selfId} does not have all changes after this cursor; read the current state, and watch ` +
    "from a new cursor";
  return { code: "compacted", message, ...(next === undefined ? {} : { next }) };
}

/** The replica is stopping, or restarting with a new configuration. */
export function stopping(selfId: ReplicaId): Failure {
  return {
    code: "unavailable",
    message: `${selfId} is stopping or restarting; watch again`,
    elsewhere: true,
  };
}

/** The replica is recovering, and may lack writes. */
export function recovering(selfId: ReplicaId): Failure {
  const message = `${selfId} is recovering its data, and cannot report all changes; use another replica`;
  return { code: "unavailable", message, elsewhere: true };
}

/** This replica has no usable copy of a strong keyspace, and no other member can answer the watch. */
export function noState(selfId: ReplicaId, { name }: Keyspace): Failure {
  const message =
    `${selfId} has no usable copy of "${name}", and no other replica can report its changes now; status shows what its group needs`;
  return { code: "unavailable", message };
}

/** The replicas that store the remaining keys did not answer in time. */
export function notFollowing(selfId: ReplicaId, { name }: Keyspace): Failure {
  const message =
    `${selfId} does not store all keys of "${name}", and the other replicas did not answer in time; try again`;
  return { code: "unavailable", message };
}
