/** The fast path for the gets of an HTTP batch, which need their receipts, and may continue a session. @module */
import type { ByteString } from "../../base/bytes.ts";
import type { Result } from "../../base/failure.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Failure } from "../../protocol/failure.ts";
import { requiredCount } from "../../protocol/level.ts";
import { READ_MANY_MAX } from "../../protocol/limits.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { GetManyRequest } from "../../protocol/request.ts";
import type { Versions } from "../../versions/resolve.ts";
import { JoinedReads, type JoinedReadsOptions } from "./joined_reads.ts";
import type { RecentWrites } from "./recent_writes.ts";

type WholeGetsOptions = Omit<JoinedReadsOptions, "onAgreed"> & { readonly recentWrites: RecentWrites };

/**
 * Starts the gets that this replica can coordinate together, each of which ends with `onAnswer`. Returns the indexes of
 * the other keys. Requires: the keyspace has no siblings, and is not moving.
 */
export function startWholeGets(options: WholeGetsOptions, request: GetManyRequest): number[] {
  const { core: { queue, counters, selfId }, reads, recentWrites, keyspace, level, causal } = options;
  const { keys, answer_chars_max: charsMax = Infinity } = request;
  // Leave the gets to `Reads` if the local copies may lack a write of the session, because it can wait for that write.
  if (!reads.coversSession(keyspace, causal)) return [...keys.keys()];
  const measure = queue.meter.measure("get", level, queue.now.monotonicMs, keyspace.name);
  const required = requiredCount(level, keyspace.copies);
  const parsedKeys: ByteString[] = new Array(keys.length);
  const onAnswer = (at: number, answer: Result<Reply, Failure>): void => {
    queue.meter.endOne(measure, answer, queue.now.monotonicMs);
    options.onAnswer(at, answer);
  };
  const onAgreed = (at: number, versions: Versions, answered: readonly ReplicaId[]): void => {
    const get = { keyspace, key: parsedKeys[at]!, level, causal };
    onAnswer(at, reads.answerOf(get, { versions, required, answered, repaired: [] }));
  };
  const self = [selfId];
  const start = (at: number, joined: JoinedReads): boolean => {
    const parsed = keyspace.parseKey(keys[at]!);
    if (!parsed.ok) return false;
    const key = parsed.value;
    if (!keyspace.replicasOf(key).includes(selfId)) return false;
    if (recentWrites.missableBy(keyspace, key, level) !== undefined) return false;
    parsedKeys[at] = key;
    const versions = reads.readLocal(keyspace, key, level);
    if (versions === undefined) return joined.add(at, key, charsMax);
    if (versions.some(({ value = "" }) => value.length > charsMax)) return false;
    onAgreed(at, versions, self);
    return true;
  };
  const others: number[] = [];
  for (let begin = 0; begin < keys.length; begin += READ_MANY_MAX) {
    const joined = new JoinedReads({ ...options, onAgreed, onAnswer });
    const end = Math.min(begin + READ_MANY_MAX, keys.length);
    for (let at = begin; at < end; at++) if (!start(at, joined)) others.push(at);
    joined.send();
  }
  const count = keys.length - others.length;
  queue.meter.onBegun(count);
  counters.add("gets", count);
  counters.add("coordinated", count);
  reads.countFresh(causal, count);
  return others;
}
