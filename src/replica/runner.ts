/**
 * Connects one `Replica` to its store and to the host: feeds it events, performs its effects, and flushes
 * once per turn of the event loop.
 * @module
 */
import { assert } from "../base/assert.ts";
import type { Result } from "../base/failure.ts";
import type { Now, Store, StoreResult } from "../ports.ts";
import type { Failure } from "../protocol/failure.ts";
import type { Reply } from "../protocol/reply.ts";
import type { Envelope } from "../messages/envelope.ts";
import type { RequestId } from "../protocol/request.ts";
import type { Effect, Event, HostNews } from "./core/event.ts";

/** The services that the host provides to a runner. */
export interface RunnerPorts {
  now(): Now;
  /** Sends a message. Best effort: messages may be lost, repeated, delayed and reordered. Never throws. */
  send(envelope: Envelope): void;
  /** Answers a client, which may have disconnected. Never throws. */
  reply(id: RequestId, result: Result<Reply, Failure>): void;
  /**
   * Sends the messages and answers that `send` and `reply` queued, usually with one write per connection.
   * Never throws.
   */
  flush(): void;
  /** Requests one call of `Runner.flush` at the end of this turn, when all waiting events have been fed. */
  wake(): void;
  /** Replaces `configuration.json` durably. `done` gets false if the disk is full. */
  keep?(bytes: Uint8Array, done: (isKept: boolean) => void): void;
  onNews?(news: HostNews): void;
}

/** The part of a replica that the runner uses. */
export interface Machine {
  step(now: Now, event: Event): readonly Effect[];
}

const TURN: Event = { kind: "turn" };

/** Runs one replica. */
export class Runner {
  readonly #machine: Machine;
  readonly #store: Store;
  readonly #ports: RunnerPorts;
  readonly #inbox: Event[] = [];
  /** Whether new events go to the inbox: another event is being handled, or the replica is paused. */
  #isBusy = false;
  /** Whether `flush` has been requested for this turn. */
  #isAwake = false;

  constructor(machine: Machine, store: Store, ports: RunnerPorts) {
    this.#machine = machine;
    this.#store = store;
    this.#ports = ports;
  }

  /** Handles an event, or queues it while another event is being handled or the replica is paused. */
  feed(event: Event): void {
    if (!this.#isAwake) {
      this.#isAwake = true;
      this.#ports.wake();
    }
    if (this.#isBusy) {
      this.#inbox.push(event);
      return;
    }
    this.#isBusy = true;
    // Events that were queued before `resume` are handled first.
    if (this.#inbox.length > 0) this.#drain();
    this.#handle(event);
    if (this.#inbox.length > 0) this.#drain();
    this.#isBusy = false;
  }

  /** Whether the replica is paused, or has thrown while handling an event. */
  get isBusy(): boolean {
    return this.#isBusy;
  }

  /** Pauses the replica: from now on events are only queued. */
  pause(): void {
    assert(!this.#isBusy, "cannot pause a replica that is already paused or is handling an event");
    this.#isBusy = true;
  }

  /** Resumes the replica and handles the queued events. Requires: the replica is paused. */
  resume(): void {
    this.#isBusy = false;
    this.feed({ kind: "tick" });
  }

  /**
   * Ends a turn of the event loop. Messages are sent first, so that peers work while the local disk syncs.
   */
  flush(): void {
    this.#endTurn();
    this.#isAwake = false;
    this.#ports.flush();
    this.#store.flush();
  }

  /**
   * Feeds the event `turn` without calling `feed`, unless the replica is paused. Why: this event must not
   * request another turn.
   */
  #endTurn(): void {
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.#handle(TURN);
    if (this.#inbox.length > 0) this.#drain();
    this.#isBusy = false;
  }

  #drain(): void {
    // Performing an effect may feed more events, which this loop also handles.
    for (let i = 0; i < this.#inbox.length; i++) this.#handle(this.#inbox[i]!);
    this.#inbox.length = 0;
  }

  #handle(event: Event): void {
    for (const effect of this.#machine.step(this.#ports.now(), event)) this.#perform(effect);
  }

  #perform(effect: Effect): void {
    switch (effect.kind) {
      case "send":
        return this.#ports.send(effect.envelope);
      case "reply":
        return this.#ports.reply(effect.id, effect.result);
      case "store":
        return this.#store.apply(effect.writes, (result: StoreResult) => {
          this.feed({ kind: "stored", ticket: effect.ticket, result });
        });
      case "keep":
        return this.#ports.keep?.(effect.bytes, (isKept) => this.feed({ kind: "kept", isKept }));
      case "host":
        return this.#ports.onNews?.(effect.news);
      case "compact":
        return this.#store.compact((result) =>
          this.feed({ kind: "compacted", ticket: effect.ticket, result })
        );
    }
  }
}
