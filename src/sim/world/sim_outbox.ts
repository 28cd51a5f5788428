/** Buffers the messages that a simulated replica sends while handling one batch of events. @module */
import type { Random } from "../../base/random.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Envelope, Message } from "../../messages/envelope.ts";
import type { Release } from "./release.ts";
import type { SimNetwork } from "./sim_network.ts";

/** The buffered messages for one peer and connection, in encoded form. */
interface Unsent {
  readonly to: ReplicaId;
  readonly needsLink: boolean;
  readonly encoded: string[];
}

/** The messages that wait for the next `flush`, by receiver and connection. */
export class SimOutbox {
  readonly #selfId: ReplicaId;
  readonly #network: SimNetwork;
  readonly #random: Random;
  readonly #onSent: (message: Message, to: ReplicaId, chars: number) => void;
  readonly #unsent: Unsent[] = [];

  constructor(options: {
    readonly selfId: ReplicaId;
    readonly network: SimNetwork;
    readonly random: Random;
    /** Called for each sent message, once for each receiver. */
    readonly onSent: (message: Message, to: ReplicaId, chars: number) => void;
  }) {
    this.#selfId = options.selfId;
    this.#network = options.network;
    this.#random = options.random;
    this.#onSent = options.onSent;
  }

  /** Adds a message, as the release of its sender encodes it. */
  add({ to, message, heartbeat }: Envelope, release: Release): void {
    const { encodeCarrying, encodeMessage } = release;
    const parts = heartbeat === undefined ? [encodeMessage(message)] : encodeCarrying(message, heartbeat);
    if (parts.length > 1) this.#add(to, heartbeat!, parts[0]!, release);
    this.#add(to, message, parts.at(-1)!, release);
  }

  #add(to: readonly ReplicaId[], message: Message, encoded: string, release: Release): void {
    const needsLink = !release.isAnswer(message);
    for (const id of to) {
      // Report only the messages that will really leave: without its own open connection, a replica can send
      // only answers.
      if (!needsLink || this.#network.isLinked(this.#selfId, id)) this.#onSent(message, id, encoded.length);
      const waiting = this.#unsent.find((unsent) => unsent.to === id && unsent.needsLink === needsLink);
      if (waiting) waiting.encoded.push(encoded);
      else this.#unsent.push({ to: id, needsLink, encoded: [encoded] });
    }
  }

  /** Sends each peer's messages, randomly either together or one by one, to simulate smaller batches. */
  flush(): void {
    if (this.#unsent.length === 0) return;
    for (const { to, needsLink, encoded } of this.#unsent) {
      const lines = this.#random.chance(500) ? [encoded] : encoded.map((message) => [message]);
      for (const line of lines) this.#network.send(this.#selfId, to, line, { needsLink });
    }
    this.clear();
  }

  /** Drops all messages that have not been sent yet. */
  clear(): void {
    this.#unsent.length = 0;
  }
}
