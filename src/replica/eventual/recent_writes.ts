/**
 * Lets a client that always talks to the same replica read its own writes, even if different replicas
 * coordinate its requests.
 *
 * That replica remembers the writes that it has just acknowledged, unless it coordinates every request for
 * their key itself. It adds the stamp of the remembered write to the next request for the key, as
 * `after_stamp`. A write with an `after_stamp` gets a greater stamp. A get goes to its usual coordinator,
 * which waits for the other replicas only if its own copy is older than the stamp.
 *
 * While keys move, the replica also remembers the writes that it coordinates itself, because it may lose the
 * key, and the next get may then ask other replicas. Writes from before the move need not be remembered: they
 * reach all new replicas before reads rely on the new replicas alone (`configuration/mover.ts`).
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import type { Result } from "../../base/failure.ts";
import { isMoving } from "../../config/keyspace.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { Failure } from "../../protocol/failure.ts";
import { type Level, requiredCount } from "../../protocol/level.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { KeyRequest } from "../../protocol/request.ts";
import { decodeRecord } from "../../versions/record.ts";
import type { Stamp } from "../../versions/stamp.ts";
import { compareVersions } from "../../versions/version.ts";
import type { Core } from "../core/core.ts";

/**
 * Writes are remembered in two generations, `#young` and `#old`. When `#young` reaches this age or this
 * number of keys, it replaces `#old`, whose writes are forgotten.
 */
const GENERATION_MS = 5000;
const GENERATION_KEYS_MAX = 8192;

interface RecentWrite {
  readonly stamp: Stamp;
  readonly origin: string;
  readonly acked: readonly ReplicaId[];
  /**
   * How many replicas of the key are known to have the write. It is 0 during a move, because `acked` then
   * mixes former and new replicas.
   */
  readonly sureCount: number;
}

/**
 * Whether a get that arrives at this replica may be answered without the local copy, even if this replica has
 * just coordinated a write of the key. If so, that write must be remembered too.
 */
export function mayBeReadElsewhere({ config }: Keyspace): boolean {
  return config.coordination === "spread" || isMoving(config);
}

export class RecentWrites {
  readonly #core: Core;
  /** The remembered writes, by store key. */
  #young = new Map<ByteString, RecentWrite>();
  #old = new Map<ByteString, RecentWrite>();
  #begunMs = 0;
  #askedNames: readonly string[];
  /**
   * The time at which each keyspace changed its `coordination` to `spread`. Writes that this replica coordinated before
   * the change were not remembered. So for `GENERATION_MS` after the change, the local copy of a key counts as a recent
   * write.
   */
  readonly #spreadSinceMs = new Map<string, number>();

  constructor(core: Core) {
    this.#core = core;
    this.#askedNames = askedNamesOf(core);
  }

  /** Applies a new configuration: notes the keyspaces that have changed to `spread`. */
  configure(): void {
    const { config: { keyspaces }, queue: { now } } = this.#core;
    for (const name of this.#askedNames) {
      if (keyspaces.get(name)?.coordination === "spread") this.#spreadSinceMs.set(name, now.monotonicMs);
    }
    this.#askedNames = askedNamesOf(this.#core);
  }

  tick(): void {
    if (this.#isEmpty) return;
    const nowMs = this.#core.queue.now.monotonicMs;
    for (const [name, sinceMs] of this.#spreadSinceMs) {
      if (nowMs - sinceMs >= GENERATION_MS) this.#spreadSinceMs.delete(name);
    }
    if (nowMs - this.#begunMs < GENERATION_MS) return;
    this.#beginGeneration();
  }

  /** Remembers a client's put or delete if it succeeded and some replica of the key may still lack it. */
  onAnswer(keyspace: Keyspace, key: ByteString, answer: Result<Reply, Failure>): void {
    if (!answer.ok || answer.value.kind !== "written") return;
    const { version, acked } = answer.value.receipt;
    const sureCount = this.#hasMetMove(keyspace) ? 0 : acked.length;
    if (version === undefined || sureCount >= keyspace.copies) return;
    if (this.#isEmpty || this.#young.size >= GENERATION_KEYS_MAX) this.#beginGeneration();
    const storeKey = keyspace.storeKey(key);
    // Keep the later of two writes, because the answers to concurrent writes arrive in any order.
    const known = this.#find(storeKey);
    if (known !== undefined && compareVersions(version, known) < 0) return;
    this.#young.set(storeKey, { stamp: version.stamp, origin: version.origin, acked, sureCount });
  }

  /** The request, with an `after_stamp` if it could otherwise miss a recent write of its key. */
  addStamp(request: KeyRequest, keyspace: Keyspace, key: ByteString, level: Level): KeyRequest {
    if (this.#isEmpty) return request;
    const isGet = request.op === "get";
    const write = isGet ? this.missableBy(keyspace, key, level) : this.#latest(keyspace, key);
    if (write === undefined || write.stamp <= (request.after_stamp ?? 0)) return request;
    return { ...request, after_stamp: write.stamp, ...(isGet && { after_origin: write.origin }) };
  }

  /**
   * The recent write that a get at this level could miss, and so must wait for. Undefined if the get's quorum
   * must overlap the replicas that have the write, or if all those replicas are dead or silent.
   */
  missableBy(keyspace: Keyspace, key: ByteString, level: Level): RecentWrite | undefined {
    const write = this.#isEmpty ? undefined : this.#latest(keyspace, key);
    if (write === undefined) return undefined;
    const { selfId, peers } = this.#core;
    const overlaps = write.sureCount + requiredCount(level, keyspace.copies) > keyspace.copies;
    const isInReach = write.acked.some((id) => id === selfId || (peers.isAlive(id) && !peers.isSilent(id)));
    return !overlaps && isInReach ? write : undefined;
  }

  /** Whether keys were moving when a write began with `keyspace`, or are moving now. */
  #hasMetMove({ name, config }: Keyspace): boolean {
    const present = this.#core.config.keyspaces.get(name);
    return isMoving(config) || (present !== undefined && isMoving(present));
  }

  get #isEmpty(): boolean {
    return this.#young.size === 0 && this.#old.size === 0 && this.#spreadSinceMs.size === 0;
  }

  #latest(keyspace: Keyspace, key: ByteString): RecentWrite | undefined {
    const storeKey = keyspace.storeKey(key);
    const known = this.#find(storeKey);
    const record = this.#spreadSinceMs.has(keyspace.name) ? this.#core.store.get(storeKey) : undefined;
    const local = record && decodeRecord(record).toSorted(compareVersions).at(-1);
    if (local === undefined) return known;
    if (known !== undefined && compareVersions(known, local) >= 0) return known;
    return { stamp: local.stamp, origin: local.origin, acked: [this.#core.selfId], sureCount: 0 };
  }

  #find(storeKey: ByteString): RecentWrite | undefined {
    return this.#young.get(storeKey) ?? this.#old.get(storeKey);
  }

  #beginGeneration(): void {
    this.#old = this.#young;
    this.#young = new Map();
    this.#begunMs = this.#core.queue.now.monotonicMs;
  }
}

function askedNamesOf({ config }: Core): string[] {
  return [...config.keyspaces.values()].filter(({ coordination }) => coordination === "asked").map((
    { name },
  ) => name);
}
