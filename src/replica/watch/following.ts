/**
 * Receives the changes to keys that this replica does not store. Picks a few other replicas that together
 * have all these keys, and watches each of them.
 *
 * Invariant: only one replica reports the changes to a key. Why: a second replica may still have an older
 * version, and if that replica reported last, the watchers would keep that version.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import { mark } from "../../base/mark.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Core } from "../core/core.ts";
import type { ForwardedMessage } from "../../messages/reads_and_writes.ts";
import type { ChangedState } from "./kept_change.ts";

/** The longest time for which a followed replica waits for changes before answering. */
const WAIT_MS = 2000;

/** A followed replica. */
interface Followed {
  readonly replica: ReplicaId;
  /** The cursor from the replica's last answer; undefined before the first answer. */
  next: string | undefined;
  /** The number that identifies the pending request. */
  round: number;
}

/** The replicas that this replica follows in one keyspace. */
export class Following {
  readonly #core: Core;
  readonly #keyspace: Keyspace;
  readonly #onChange: (storeKey: ByteString, state: ChangedState) => void;
  readonly #onReady: () => void;
  readonly #onLost: () => void;
  /** For each list of replicas that store the same keys: the one replica that reports the changes to those keys. */
  readonly #reporters = new Map<readonly ReplicaId[], ReplicaId>();
  readonly #followed: Followed[] = [];
  #problem: Failure | undefined;

  constructor(core: Core, keyspace: Keyspace, options: {
    readonly onChange: (storeKey: ByteString, state: ChangedState) => void;
    /** Called when every followed replica has sent its first answer, or when a first answer times out. */
    readonly onReady: () => void;
    /** Called when changes may have been missed. Following has then stopped. */
    readonly onLost: () => void;
  }) {
    this.#core = core;
    this.#keyspace = keyspace;
    this.#onChange = options.onChange;
    this.#onReady = options.onReady;
    this.#onLost = options.onLost;
  }

  /** Whether changes are being received for all keys. */
  get isReady(): boolean {
    return this.#problem === undefined && this.#followed.every(({ next }) => next !== undefined);
  }

  /** The reason why the changes of some keys cannot be followed. */
  get problem(): Failure | undefined {
    return this.#problem;
  }

  get replicas(): readonly ReplicaId[] {
    return this.#followed.map(({ replica }) => replica);
  }

  /** Picks the replicas and sends the first requests, or sets `problem`. */
  begin(): void {
    const { selfId, config, counted } = this.#core;
    const open = new Set(this.#keyspace.replicasAfter(undefined).filter((list) => !list.includes(selfId)));
    const live = counted(config.members.map(({ id }) => id));
    while (open.size > 0) {
      const countOf = (id: ReplicaId): number => [...open].filter((list) => list.includes(id)).length;
      const best = live.reduce((a, b) => countOf(b) > countOf(a) ? b : a, live[0] ?? selfId);
      const lists = [...open].filter((list) => list.includes(best));
      if (lists.length === 0) {
        const ids = [...open][0]!;
        return this.#fail(`the replicas of some keys are not live or are recovering (${ids.join(" ")})`);
      }
      for (const list of lists) {
        open.delete(list);
        this.#reporters.set(list, best);
      }
      this.#followed.push({ replica: best, next: undefined, round: 0 });
    }
    for (const followed of this.#followed) this.#ask(followed);
  }

  /** Stops following. */
  end(): void {
    for (const { round } of this.#followed) this.#core.questions.close(round);
  }

  #ask(followed: Followed): void {
    const { questions, queue, config } = this.#core;
    const { replica, next } = followed;
    const after = next === undefined ? {} : { after: next };
    const request = { op: "watch", keyspace: this.#keyspace.name, ...after, wait_ms: WAIT_MS } as const;
    followed.round = questions.ask(
      [replica],
      { type: "forward", life: 0, request },
      {
        deadlineMs: queue.now.monotonicMs + WAIT_MS + config.settings.requestTimeoutMs,
        onAnswer: (_from, { reply }) => this.#onReply(followed, reply),
        onFailure: (_from, why) => {
          if (why.kind !== "late") return this.#lose();
          // After a timeout, ask again from the same cursor. A message may have been lost, and the followed replica
          // usually still has the changes.
          if (followed.next !== undefined) return this.#ask(followed);
          this.#fail(`${replica} does not answer`);
          this.#onReady();
        },
      },
    );
  }

  #onReply(followed: Followed, reply: ForwardedMessage["reply"]): void {
    if (!reply.ok || reply.value.kind !== "changes") return this.#lose();
    const { changes, next } = reply.value.changes;
    const isFirst = followed.next === undefined;
    followed.next = next;
    for (const { key: wireKey, ...state } of changes) {
      const key = this.#keyspace.parseKey(wireKey);
      if (!key.ok || this.#reporters.get(this.#keyspace.replicasOf(key.value)) !== followed.replica) continue;
      this.#onChange(this.#keyspace.storeKey(key.value), state);
    }
    this.#ask(followed);
    if (isFirst && this.isReady) this.#onReady();
  }

  #lose(): void {
    mark("watch: a followed replica was lost");
    this.end();
    this.#onLost();
  }

  #fail(reason: string): void {
    const message = `${this.#core.selfId} cannot watch "${this.#keyspace.name}": ${reason}`;
    this.#problem = { code: "unavailable", message };
  }
}
