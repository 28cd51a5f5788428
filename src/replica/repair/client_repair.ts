/**
 * A client's `repair` request: runs an anti-entropy pass with each peer in turn, and then replies.
 * @module
 */
import { mark } from "../../base/mark.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { REPAIR_MS_MAX, REPAIR_NAMED_MAX } from "../../protocol/limits.ts";
import type { RepairedPeer, Reply } from "../../protocol/reply.ts";
import type { BegunPass, PassResult } from "./pass.ts";

/** The minimum time between attempts if a pass ends `busy`, and the maximum number of retries for a peer. */
const BUSY_RETRY_MS = 200;
const BUSY_RETRIES_MAX = 50;

/** A peer, and the shared keyspaces to compare. */
export interface RepairTarget {
  readonly peer: ReplicaId;
  readonly keyspaces: readonly Keyspace[];
}

/** The parameters of a repair request. */
export interface RepairRunOptions {
  readonly selfId: ReplicaId;
  readonly isDryRun: boolean;
  /** Whether a dry run stops once the reply lists the maximum number of keys, and skips busy peers. */
  readonly isBrief: boolean;
  /** Whether the request covers all keyspaces. */
  readonly isWhole: boolean;
  readonly nowMs: number;
  readonly peers: readonly RepairTarget[];
  /** The reason why no pass with a peer is possible; undefined if a pass is possible. */
  readonly obstacleTo: (peer: ReplicaId) => string | undefined;
  readonly begin: (pass: BegunPass) => void;
  readonly onOver: (reply: Reply) => void;
}

/** A running or queued repair request. Requires: `tick` is called only while no pass is running. */
export class RepairRun {
  readonly #options: RepairRunOptions;
  readonly #left: RepairTarget[];
  readonly #done: RepairedPeer[] = [];
  #nextMs = 0;
  #busyCount = 0;
  #isOver = false;

  constructor(options: RepairRunOptions) {
    this.#options = options;
    this.#left = [...options.peers];
  }

  /** Whether the request has been answered. If its deadline has passed, answers the request first. */
  isOver(nowMs: number): boolean {
    if (!this.#isOver && nowMs - this.#options.nowMs > REPAIR_MS_MAX) {
      mark("repairs: request timed out before all passes");
      for (const { peer } of this.#left.splice(0)) {
        this.#done.push(ended(peer, "failed", `the repair timed out after ${REPAIR_MS_MAX / 1000} s`));
      }
      this.#answer();
    }
    return this.#isOver;
  }

  /** Starts the pass with the next peer when that pass is due. Replies to the client if no peer is left. */
  tick(nowMs: number): void {
    if (nowMs < this.#nextMs) return;
    const [target] = this.#left;
    if (target === undefined) return this.#answer();
    const { peer, keyspaces } = target;
    const obstacle = this.#options.obstacleTo(peer);
    if (obstacle !== undefined) {
      this.#left.shift();
      this.#done.push(ended(peer, "failed", obstacle));
      return;
    }
    const keys: RepairedPeer["keys"][number][] = [];
    const cells: NonNullable<RepairedPeer["cells"]>[number][] = [];
    const { isDryRun, isBrief, isWhole } = this.#options;
    this.#options.begin({
      peer,
      keyspaces,
      isDryRun,
      hasAllKeyspaces: isWhole,
      differingMax: isBrief ? REPAIR_NAMED_MAX : undefined,
      onFound: ({ name }, spans) => {
        const named = spans.slice(0, REPAIR_NAMED_MAX - cells.length);
        cells.push(...named.map(({ begin, end }) => ({ keyspace: name, begin, end })));
      },
      onDiffers: (keyspace, key) => {
        if (keys.length < REPAIR_NAMED_MAX) keys.push({ keyspace: keyspace.name, key });
      },
      onEnded: (result) =>
        this.#onEnded(peer, { keys, ...(isDryRun && cells.length > 0 && { cells }) }, result, nowMs),
    });
  }

  #onEnded(
    peer: ReplicaId,
    named: Pick<RepairedPeer, "keys" | "cells">,
    result: PassResult,
    nowMs: number,
  ): void {
    const { end, differing, sent, received, bytes, reason } = result;
    if (end === "busy" && !this.#options.isBrief && this.#busyCount++ < BUSY_RETRIES_MAX) {
      this.#nextMs = nowMs + BUSY_RETRY_MS;
      return;
    }
    this.#busyCount = 0;
    this.#left.shift();
    this.#done.push({
      id: peer,
      end: end === "agreed" && this.#options.isDryRun ? "compared" : end,
      ...(reason === "" ? {} : { reason }),
      differing,
      ...named,
      sent,
      received,
      bytes,
    });
  }

  #answer(): void {
    this.#isOver = true;
    const { selfId, isDryRun } = this.#options;
    this.#options.onOver({ kind: "repaired", replica: selfId, dry_run: isDryRun, peers: this.#done });
  }
}

function ended(id: ReplicaId, end: RepairedPeer["end"], reason: string): RepairedPeer {
  return { id, end, reason, differing: 0, keys: [], sent: 0, received: 0, bytes: 0 };
}
