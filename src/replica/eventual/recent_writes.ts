/**
 * Lets a client that keeps to one replica read its own writes, although different replicas coordinate its requests.
 *
 * The replica remembers the writes that it has just acknowledged, unless it coordinates every request for their key
 * itself. The next request for such a key carries the write's stamp as `after_stamp`. A write then gets a greater
 * stamp. A get keeps its coordinator, which asks the other replicas only if its own copy is older.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import type { Result } from "../../base/failure.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { Failure } from "../../protocol/failure.ts";
import { type Level, requiredCount } from "../../protocol/level.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { KeyRequest } from "../../protocol/request.ts";
import type { Stamp } from "../../versions/stamp.ts";
import { compareVersions } from "../../versions/version.ts";
import type { Core } from "../core/core.ts";

/** A write is remembered for one to two generations. A generation ends after this time, or with this many keys. */
const GENERATION_MS = 5000;
const GENERATION_KEYS_MAX = 8192;

interface RecentWrite {
  readonly stamp: Stamp;
  readonly origin: string;
  readonly acked: readonly ReplicaId[];
}

export class RecentWrites {
  readonly #core: Core;
  /** By store key. */
  #young = new Map<ByteString, RecentWrite>();
  #old = new Map<ByteString, RecentWrite>();
  #begunMs = 0;

  constructor(core: Core) {
    this.#core = core;
  }

  tick(): void {
    if (this.#isEmpty || this.#core.queue.now.monotonicMs - this.#begunMs < GENERATION_MS) return;
    this.#beginGeneration();
  }

  /** Notes the answer to a client's put or delete. */
  onAnswer(keyspace: Keyspace, key: ByteString, answer: Result<Reply, Failure>): void {
    if (!answer.ok || answer.value.kind !== "written") return;
    const { version, acked } = answer.value.receipt;
    if (version === undefined || acked.length >= keyspace.copies) return;
    if (this.#isEmpty || this.#young.size >= GENERATION_KEYS_MAX) this.#beginGeneration();
    const storeKey = keyspace.storeKey(key);
    // The answers to concurrent writes arrive in any order.
    const known = this.#find(storeKey);
    if (known !== undefined && compareVersions(version, known) < 0) return;
    this.#young.set(storeKey, { stamp: version.stamp, origin: version.origin, acked });
  }

  /** The request, with an `after_stamp` if it could otherwise miss a recent write of its key. */
  addStamp(request: KeyRequest, keyspace: Keyspace, key: ByteString, level: Level): KeyRequest {
    if (this.#isEmpty) return request;
    const isGet = request.op === "get";
    const write = isGet ? this.missableBy(keyspace, key, level) : this.#find(keyspace.storeKey(key));
    if (write === undefined || write.stamp <= (request.after_stamp ?? 0)) return request;
    return { ...request, after_stamp: write.stamp, ...(isGet && { after_origin: write.origin }) };
  }

  /** The write that a get must wait for. It does not wait for one that only silent replicas may have. */
  missableBy(keyspace: Keyspace, key: ByteString, level: Level): RecentWrite | undefined {
    const write = this.#isEmpty ? undefined : this.#find(keyspace.storeKey(key));
    if (write === undefined) return undefined;
    const { selfId, peers } = this.#core;
    const overlaps = write.acked.length + requiredCount(level, keyspace.copies) > keyspace.copies;
    const isInReach = write.acked.some((id) => id === selfId || (peers.isAlive(id) && !peers.isSilent(id)));
    return !overlaps && isInReach ? write : undefined;
  }

  get #isEmpty(): boolean {
    return this.#young.size === 0 && this.#old.size === 0;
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
