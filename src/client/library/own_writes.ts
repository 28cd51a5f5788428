/**
 * Keeps for a client what it gains from meeting one coordinator, when it leaves that one of its own accord: its reads
 * show its writes at any level, and its writes keep their order whatever the clocks say.
 *
 * The next coordinator may lack the last writes. Until they have spread, reads get a level that overlaps with them, and
 * writes carry a session that has only the greatest stamp.
 * @module
 */
import { type Level, requiredCount } from "../../protocol/level.ts";
import type { Receipt, Reply } from "../../protocol/reply.ts";
import type { KeyRequest, Request } from "../../protocol/request.ts";
import { encodeSession } from "../../protocol/tokens.ts";

/** More than the defaults of `staleness_bound_ms` and `clock_skew_max_ms`. */
const SPREAD_MS = 12_000;

type Where = Pick<KeyRequest, "keyspace" | "level">;

/** What the receipts of a keyspace have shown. */
interface Known {
  copies: number;
  isStrong: boolean;
  defaultLevel: Level | undefined;
  writtenMs: number;
}

export class OwnWrites {
  /** `undefined` is the default keyspace. */
  readonly #keyspaces = new Map<string | undefined, Known>();
  #lastWritten: Known | undefined;
  /** The greatest stamp of an eventual write. */
  #stamp = 0;
  /** When a write was last acknowledged by no more than half of its replicas. */
  #weakMs = -Infinity;
  /** The last moment at which the client had writes of a coordinator that it has left. */
  #leftMs = -Infinity;
  /** The stamp that new writes must exceed, and the replicas whose clocks are known to be beyond it. */
  #floor: { readonly stamp: number; readonly beyond: Set<string> } | undefined;
  readonly #memberCount: () => number;

  constructor(memberCount: () => number) {
    this.#memberCount = memberCount;
  }

  /** If not, only the present coordinator may have a write, and no level would find it elsewhere. */
  mayLeave(nowMs: number): boolean {
    return nowMs - this.#weakMs >= SPREAD_MS;
  }

  /** Called while the coordinator misses a peer, to which writes cannot spread. */
  onPeerDown(nowMs: number): void {
    if (!this.mayLeave(nowMs)) this.#weakMs = nowMs;
    for (const known of this.#keyspaces.values()) {
      if (nowMs - known.writtenMs < SPREAD_MS) known.writtenMs = nowMs;
    }
  }

  /** Whether an eventual write may be acknowledged by no more than half of its replicas. */
  mayBeWeak(request: Request): boolean {
    const { keyspace, level: given } = request as Where;
    const known = this.#keyspaces.get(keyspace);
    const level = given ?? known?.defaultLevel;
    if (level === "QUORUM" || level === "ALL" || level === "LINEARIZABLE") return false;
    return level === undefined || known === undefined ||
      2 * requiredCount(level, known.copies) <= known.copies;
  }

  /** Called when the client leaves a coordinator, and again when a write ends there. */
  onLeft(nowMs: number): void {
    this.#leftMs = nowMs;
    if (this.#stamp > 0) this.#floor = { stamp: this.#stamp, beyond: new Set() };
  }

  hasLeftSince(ms: number): boolean {
    return this.#leftMs >= ms;
  }

  hasLeftLately(nowMs: number): boolean {
    return nowMs - this.#leftMs < SPREAD_MS;
  }

  onRead(request: Request, reply: Reply): void {
    if ("receipt" in reply) this.#learn(request, reply.receipt);
    else if (reply.kind === "page") this.#learn(request, reply.page);
  }

  onWritten(nowMs: number, request: Request, reply: Reply): void {
    if ("receipt" in reply) return this.#onReceipt(nowMs, request, reply.receipt);
    if (reply.kind !== "answers") return;
    for (const answer of reply.answers) {
      if (typeof answer === "number") this.#stamp = Math.max(this.#stamp, answer);
      else if (answer.ok) this.onWritten(nowMs, request, answer.value);
    }
  }

  /** The session for an eventual write; undefined if it needs none. */
  sessionAt(nowMs: number): string | undefined {
    if (this.#floor === undefined || !this.hasLeftLately(nowMs)) return undefined;
    return encodeSession({ stamp: this.#floor.stamp, vector: {} });
  }

  /** A read that shows the client's writes through any replica. */
  overlapping(nowMs: number, request: Request): Request {
    if (request.op !== "get" && request.op !== "get_many" && request.op !== "scan") return request;
    const named = this.#keyspaces.get(request.keyspace);
    // The default keyspace may be one that was written under its name.
    const known = request.keyspace === undefined ? named ?? this.#lastWritten : named;
    const level = request.level ?? named?.defaultLevel;
    if (known === undefined || nowMs - known.writtenMs >= SPREAD_MS || level === "LINEARIZABLE") {
      return request;
    }
    if (known.isStrong) return { ...request, level: "LINEARIZABLE" };
    // No other level is sure to be as high as an unknown default.
    if (level === undefined) return { ...request, level: "ALL" };
    return 2 * requiredCount(level, known.copies) > known.copies ? request : { ...request, level: "QUORUM" };
  }

  #onReceipt(nowMs: number, request: Request, receipt: Receipt): void {
    const known = this.#lastWritten = this.#learn(request, receipt);
    known.writtenMs = nowMs;
    if (known.isStrong) return;
    const { acked, copies, coordinator, version } = receipt;
    if (2 * acked.length <= copies) this.#weakMs = nowMs;
    this.#stamp = Math.max(this.#stamp, version?.stamp ?? 0);
    const floor = this.#floor;
    if (floor === undefined || (version?.stamp ?? 0) <= floor.stamp) return;
    // A replica that stores a write moves its clock beyond it.
    for (const id of [coordinator, ...acked]) floor.beyond.add(id);
    const count = this.#memberCount();
    const isForwarding = [...this.#keyspaces.values()].some((each) => !each.isStrong && each.copies < count);
    if (!isForwarding || floor.beyond.size >= count) this.#floor = undefined;
  }

  #learn(
    request: Request,
    { keyspace, copies, level }: Pick<Receipt, "keyspace" | "copies" | "level">,
  ): Known {
    const given = request as Where;
    let known = this.#keyspaces.get(keyspace);
    if (known === undefined) {
      known = { copies, isStrong: false, defaultLevel: undefined, writtenMs: -Infinity };
      this.#keyspaces.set(keyspace, known);
    }
    if (given.keyspace === undefined) this.#keyspaces.set(undefined, known);
    known.copies = copies;
    if (level !== "ONE") known.isStrong = level === "LINEARIZABLE";
    // Writes to a strong keyspace ignore its default.
    if (given.level === undefined && !known.isStrong) known.defaultLevel = level;
    return known;
  }
}
