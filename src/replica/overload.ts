/** Limits the requests that a replica has in flight. @module */
import type { Failure } from "../protocol/failure.ts";
import { REQUESTS_IN_FLIGHT_MAX, SMALL_VALUE_BYTES, TRACES_MAX } from "../protocol/limits.ts";
import type { Core } from "./core/core.ts";
import * as failures from "./core/failures.ts";
import type { Forwards } from "./eventual/forwards.ts";
import type { Reads } from "./eventual/reads.ts";
import type { Writes } from "./eventual/writes.ts";
import type { StrongRequests } from "./strong/requests/requests.ts";

interface LoadedParts {
  readonly core: Core;
  readonly writes: Writes;
  readonly reads: Reads;
  readonly forwards: Forwards;
  readonly strong: StrongRequests;
}

/** The refusal of a further request with a value of this size; undefined if the replica has room for it. */
export function overloadOf(parts: LoadedParts, valueBytes: number): Failure | undefined {
  const writes = parts.writes.load;
  const forwards = parts.forwards.load;
  const strong = parts.strong.load;
  const count = writes.count + parts.reads.load + forwards.count + strong.count;
  // One limit applies to the total. Why: replicated writes and forwarded requests share the same send
  // queues, which have a size limit.
  const bytes = writes.bytes + forwards.bytes + strong.bytes;
  const { selfId } = parts.core;
  if (count >= REQUESTS_IN_FLIGHT_MAX) {
    return failures.overloaded(selfId, `${count} requests`, REQUESTS_IN_FLIGHT_MAX);
  }
  const isLarge = valueBytes > SMALL_VALUE_BYTES;
  if (isLarge && bytes > 0 && bytes + valueBytes > writes.bytesMax) {
    return failures.overloaded(selfId, `${bytes} bytes of values`, writes.bytesMax);
  }
  if (parts.core.queue.traces.count > TRACES_MAX) {
    return failures.overloaded(selfId, `${TRACES_MAX} traced requests`, TRACES_MAX);
  }
  return undefined;
}
