/**
 * Groups the single gets of one *turn* (the events that arrive together and are handled in one go), so that they share
 * one message to each peer, like the gets of a `get_many`. Messages are sent only at the end of a turn anyway, so no
 * get is delayed.
 * @module
 */
import { mark } from "../../base/mark.ts";
import { isMoving } from "../../config/keyspace.ts";
import { requiredCount } from "../../protocol/level.ts";
import { READ_MANY_MAX, SMALL_VALUE_BYTES } from "../../protocol/limits.ts";
import type { Core } from "../core/core.ts";
import type { Leaves } from "../merkle/leaves.ts";
import { WITHOUT_TOKENS } from "../sessions/tokens.ts";
import { JoinedReads } from "./joined_reads.ts";
import type { ReadRequest } from "./pending_read.ts";
import type { Reads } from "./reads.ts";

interface TurnGetsOptions {
  readonly core: Core;
  readonly reads: Reads;
  readonly leaves: Leaves;
}

export class TurnGets {
  readonly #options: TurnGetsOptions;
  /** The gets that wait for `send`, grouped by keyspace and level. They count towards the load of `Reads`. */
  readonly #groups: ReadRequest[][] = [];

  constructor(options: TurnGetsOptions) {
    this.#options = options;
  }

  /** Starts a get at once, or queues it until `send` if it can share messages with other gets. */
  start(request: ReadRequest): void {
    const { reads } = this.#options;
    if (!this.#mayJoin(request)) return reads.start(request);
    reads.addLoad(1, 0);
    const group = this.#groups.findLast(([first]) =>
      first!.keyspace === request.keyspace && first!.level === request.level
    );
    if (group !== undefined && group.length < READ_MANY_MAX) group.push(request);
    else this.#groups.push([request]);
  }

  /**
   * Starts the queued gets. Call this method at the end of each turn, and before the configuration changes.
   * Also call it before write batches are closed, so that no write overtakes an earlier get.
   */
  send(): void {
    if (this.#groups.length === 0) return;
    const { reads } = this.#options;
    for (const group of this.#groups.splice(0)) {
      reads.addLoad(-group.length, 0);
      // Join even a lone get if its value is large, so that the peers compare a digest instead of sending the value.
      if (group.length > 1 || this.#isLarge(group[0]!)) this.#join(group);
      else reads.start(group[0]!);
    }
  }

  #isLarge({ keyspace, key }: ReadRequest): boolean {
    const record = this.#options.core.store.get(keyspace.storeKey(key));
    return record !== undefined && record.length > SMALL_VALUE_BYTES;
  }

  #mayJoin({ keyspace, key, level, trace, causal, after }: ReadRequest): boolean {
    const isPlain = trace === undefined && causal === WITHOUT_TOKENS && after === undefined;
    if (!isPlain || requiredCount(level, keyspace.copies) === 1) return false;
    const { config } = keyspace;
    // Join only gets of keys that this replica stores. Without a local copy the size of the value is unknown,
    // and a large value would need a second round trip.
    return !config.siblings && !isMoving(config) &&
      keyspace.replicasOf(key).includes(this.#options.core.selfId);
  }

  #join(group: readonly ReadRequest[]): void {
    mark("turn gets: gets sent together");
    const { core, core: { queue }, reads, leaves } = this.#options;
    const { keyspace, level } = group[0]!;
    const required = requiredCount(level, keyspace.copies);
    // `JoinedReads` counts each key once towards the load, so further gets of a key are counted here.
    const repeats = new Set<number>();
    const end = (at: number): ReadRequest => {
      if (repeats.has(at)) reads.addLoad(-1, 0);
      return group[at]!;
    };
    const joined = new JoinedReads({
      core,
      reads,
      leaves,
      keyspace,
      level,
      causal: WITHOUT_TOKENS,
      onAgreed: (at, versions, answered) =>
        reads.sendReply(end(at), { versions, required, answered, repaired: [] }),
      onAnswer: (at, answer) => {
        const { id } = end(at);
        if (answer.ok) queue.reply(id, answer.value);
        else queue.refuse(id, answer.failure);
      },
    });
    group.forEach((request, at) => {
      const isRepeat = joined.has(request.key);
      if (!joined.add(at, request.key, request.charsMax)) reads.start(request);
      else if (isRepeat) repeats.add(at);
    });
    reads.addLoad(repeats.size, 0);
    joined.send();
  }
}
